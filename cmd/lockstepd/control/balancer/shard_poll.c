#include "cmd/lockstepd/control/balancer/shard_poll.h"

#include <assert.h>

#include "cmd/lockstepd/control/balancer/reporter.h"

static void take_report(struct shard_poll *shard_poll, unsigned number, struct iovec bytes)
{
    struct balance_input *input = &shard_poll->input;
    struct polled_shard *s = &shard_poll->shards[number];
    struct report_reader reader = {.rest = bytes};
    struct report_row row;

    if (!report_read_head(&reader, &s->report) || !report_check_rows(reader)) {
        return;
    }
    s->answered_in = shard_poll->round;
    s->slots = (struct slot_set){0};
    s->bytes = s->load = 0;
    while (report_read_row(&reader, &row)) {
        slot_set_add(&s->slots, row.slot);
        s->bytes += row.bytes;
        s->load += row.load;
        input->owner[row.slot] = (uint8_t)number;
        input->bytes[row.slot] = row.bytes;
        input->load[row.slot] = row.load;
    }
    input->shards[number].maxmemory = s->report.numbers[REPORT_MAXMEMORY];
    input->shards[number].evicts = s->report.numbers[REPORT_EVICTS] != 0;
}

static void report_cb(void *ctx, const struct fanout_result *result)
{
    struct shard_poll *shard_poll = ctx;

    if (shard_poll->is_open && result->first.kind == REPLY_BULK) {
        take_report(shard_poll, result->shard, result->first.text);
    }
    shard_poll->call_ended(shard_poll->ctx);
}

void shard_poll_init(struct shard_poll *shard_poll, struct shards *shards, void (*call_ended)(void *ctx), void *ctx)
{
    shard_poll->directory = shards;
    shard_poll->calls = (struct fanout){.ended = report_cb, .ctx = shard_poll};
    shard_poll->call_ended = call_ended;
    shard_poll->ctx = ctx;
}

void shard_poll_begin(struct shard_poll *shard_poll, uint64_t now_ms)
{
    const struct iovec word = arg_of(REPORT_SERVICE);
    struct shards *via = shard_poll->directory;

    assert(!shard_poll->is_open);
    shard_poll->calls.round = ++shard_poll->round;
    shard_poll->is_open = true;
    shard_poll->begun_ms = now_ms;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        shard_poll->input.shards[number].is_present = shards_get(via, number) != NULL;
    }
    (void)fanout_send(&shard_poll->calls, via, fanout_led(via) & ~fanout_busy(&shard_poll->calls, via), &word, 1);
}

bool shard_poll_end(struct shard_poll *shard_poll, bool is_late)
{
    assert(shard_poll->is_open);
    shard_poll->is_open = !is_late && !fanout_is_done(&shard_poll->calls);
    return !shard_poll->is_open;
}

const struct polled_shard *shard_poll_of(const struct shard_poll *shard_poll, unsigned shard)
{
    return shard_poll->round != 0 && shard_poll->shards[shard].answered_in == shard_poll->round
               ? &shard_poll->shards[shard]
               : NULL;
}

bool shard_poll_is_up(const struct shard_poll *shard_poll, unsigned shard)
{
    return shard_poll_of(shard_poll, shard) != NULL && shard_poll->shards[shard].report.numbers[REPORT_IS_JOINED] != 0;
}

bool shard_poll_is_complete(const struct shard_poll *shard_poll)
{
    struct slot_set all = {0};
    unsigned n = 0;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct polled_shard *s = shard_poll_of(shard_poll, number);
        for (unsigned i = 0; s != NULL && i < KEY_SLOTS / 64; i++) {
            all.words[i] |= s->slots.words[i];
        }
        n += s != NULL ? slot_set_count(&s->slots) : 0;
    }
    return n == KEY_SLOTS && slot_set_count(&all) == KEY_SLOTS;
}

bool shard_poll_is_quiet(const struct shard_poll *shard_poll)
{
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct polled_shard *s = shard_poll_of(shard_poll, number);
        if (s != NULL &&
            (s->report.numbers[REPORT_MOVE_STAGE] != STORE_MOVE_NONE || s->report.numbers[REPORT_LEFTOVER_KEYS] != 0)) {
            return false;
        }
    }
    return true;
}
