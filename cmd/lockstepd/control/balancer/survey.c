#include "cmd/lockstepd/control/balancer/survey.h"

#include <assert.h>

#include "cmd/lockstepd/control/balancer/reporter.h"

static void take_report(struct survey *survey, unsigned number, struct iovec bytes)
{
    struct plan_facts *facts = &survey->facts;
    struct surveyed *s = &survey->shards[number];
    struct report_reader reader = {.rest = bytes};
    struct report_row row;

    if (!report_read_head(&reader, &s->report) || !report_check_rows(reader)) {
        return;
    }
    s->answered_in = survey->round;
    s->slots = (struct slot_set){0};
    s->bytes = s->load = 0;
    while (report_read_row(&reader, &row)) {
        slot_set_add(&s->slots, row.slot);
        s->bytes += row.bytes;
        s->load += row.load;
        facts->owner[row.slot] = (uint8_t)number;
        facts->bytes[row.slot] = row.bytes;
        facts->load[row.slot] = row.load;
    }
    facts->shards[number].maxmemory = s->report.numbers[REPORT_MAXMEMORY];
    facts->shards[number].evicts = s->report.numbers[REPORT_EVICTS] != 0;
}

static void report_cb(void *ctx, const struct fanout_result *result)
{
    struct survey *survey = ctx;

    if (survey->is_open && result->first.kind == REPLY_BULK) {
        take_report(survey, result->shard, result->first.text);
    }
    survey->heard(survey->ctx);
}

void survey_init(struct survey *survey, struct shards *shards, void (*heard)(void *ctx), void *ctx)
{
    survey->directory = shards;
    survey->calls = (struct fanout){.ended = report_cb, .ctx = survey};
    survey->heard = heard;
    survey->ctx = ctx;
}

void survey_begin(struct survey *survey, uint64_t now_ms)
{
    const struct iovec word = arg_of(REPORT_SERVICE);
    struct shards *via = survey->directory;

    assert(!survey->is_open);
    survey->calls.round = ++survey->round;
    survey->is_open = true;
    survey->begun_ms = now_ms;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        survey->facts.shards[number].is_present = shards_get(via, number) != NULL;
    }
    (void)fanout_send(&survey->calls, via, fanout_led(via) & ~fanout_busy(&survey->calls, via), &word, 1);
}

bool survey_end(struct survey *survey, bool is_late)
{
    assert(survey->is_open);
    survey->is_open = !is_late && !fanout_is_done(&survey->calls);
    return !survey->is_open;
}

const struct surveyed *survey_of(const struct survey *survey, unsigned shard)
{
    return survey->round != 0 && survey->shards[shard].answered_in == survey->round ? &survey->shards[shard] : NULL;
}

bool survey_is_up(const struct survey *survey, unsigned shard)
{
    return survey_of(survey, shard) != NULL && survey->shards[shard].report.numbers[REPORT_IS_JOINED] != 0;
}

bool survey_is_complete(const struct survey *survey)
{
    struct slot_set all = {0};
    unsigned n = 0;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct surveyed *s = survey_of(survey, number);
        for (unsigned i = 0; s != NULL && i < KEY_SLOTS / 64; i++) {
            all.words[i] |= s->slots.words[i];
        }
        n += s != NULL ? slot_set_count(&s->slots) : 0;
    }
    return n == KEY_SLOTS && slot_set_count(&all) == KEY_SLOTS;
}

bool survey_is_quiet(const struct survey *survey)
{
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct surveyed *s = survey_of(survey, number);
        if (s != NULL &&
            (s->report.numbers[REPORT_MOVE_STAGE] != STORE_MOVE_NONE || s->report.numbers[REPORT_LEFTOVER_KEYS] != 0)) {
            return false;
        }
    }
    return true;
}
