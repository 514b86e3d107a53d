/* Brings back the ids that must not pay: the archived refusals, and the watermark. It does not depend on where the
 * ledger's journal ends, so an interrupted replay can be repeated. */
#include "base/number.h"
#include "cmd/lockstep/ledger/archive/refusals.h"

#include <stdlib.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/ledger/replay/replay.h"

#define BATCH_REFUSALS 200u
#define FIRST_ARGS 3u
/* How long before the time in its id a payment can be refused. */
#define AHEAD_MS (TIMED_ID_LAG_MS_MAX + 60000)

struct refuser {
    struct ledger_client *client;
    bool has_timed_ids;
    uint64_t watermark_ms; /* the highest watermark seen in the archive so far */
    struct lines words;
    struct iovec argv[FIRST_ARGS + BATCH_REFUSALS * REFUSAL_FIELDS];
    unsigned argc;
};

/* Sends the batch. The watermark is capped at a minute from now, in case a file was edited. */
static bool flush(struct refuser *f, uint64_t watermark_ms)
{
    const uint64_t latest_ms = wall_ms() + 60000;
    char digits[RECORD_DIGITS_MAX], *at = f->words.data;
    const unsigned argc = f->argc;
    f->argv[0] = request_arg("LEDGER.REFUSE");
    f->argv[1] = f->client->key;
    f->argv[2] = record_digits(digits, watermark_ms < latest_ms ? watermark_ms : latest_ms);
    for (unsigned i = FIRST_ARGS; i < argc; at += f->argv[i++].iov_len) {
        f->argv[i].iov_base = at;
    }
    f->argc = FIRST_ARGS;
    f->words.len = 0;
    return ledger_client_request(f->client, f->argv, argc);
}

/* Turns TIMEDIDS on. It can't be turned off, so a ledger that lacks it was restored from an earlier backup. */
static bool require_timed_ids(struct refuser *f)
{
    f->has_timed_ids = f->has_timed_ids ||
                       ledger_client_call(f->client, LEDGER_ARGS("LEDGER.CONFIG", ledger_key_arg, "TIMEDIDS"), NULL);
    return f->has_timed_ids;
}

static bool line_cb(void *ctx, const struct record *line)
{
    struct refuser *f = ctx;
    if (record_has(line, "type", "refusals")) {
        const uint64_t watermark_ms = record_number(line, "watermark");
        f->watermark_ms = watermark_ms > f->watermark_ms ? watermark_ms : f->watermark_ms;
        return !record_has(line, "timedids", "1") || require_timed_ids(f);
    }
    for (unsigned i = 0; i < REFUSAL_FIELDS && record_has(line, "type", "refusal"); i++) {
        f->argv[f->argc] = record_get(line, refusal_fields[i]);
        lines_add(&f->words, f->argv[f->argc].iov_base, f->argv[f->argc].iov_len);
        f->argc++;
    }
    return f->argc < sizeof f->argv / sizeof f->argv[0] || flush(f, 0);
}

/* Sends the archived refusals that still matter at `forgotten_ms`. Those in older files have expired: the watermark has
 * passed their ids, or, without TIMEDIDS, ten minutes have passed. */
static bool send_refusals(struct refuser *f, const struct replay_ledger *l, uint64_t forgotten_ms)
{
    struct segments segments;
    const struct refusals_reader reader = {.from_ms = forgotten_ms > AHEAD_MS ? forgotten_ms - AHEAD_MS : 0,
                                           .newest = l->fork.refusals,
                                           .each = line_cb,
                                           .ctx = f};
    const bool ok = segments_init(&segments, f->client, l->place) && refusals_read(&segments, &reader);
    segments_fini(&segments);
    return ok;
}

bool replay_refusals(struct replay *r, struct replay_ledger *l)
{
    struct refuser f = {.client = &l->client, .watermark_ms = l->fork.watermark_ms, .argc = FIRST_ARGS};
    struct journal_info info;
    if (!journal_info(&l->client, "", &info)) {
        return replay_fail(r, l);
    }
    f.has_timed_ids = info.has_timed_ids;
    const uint64_t expire_ms = r->options->expire_ids ? wall_ms() : 0;
    bool ok = (f.watermark_ms == 0 || require_timed_ids(&f)) &&
              send_refusals(
                  &f, l, f.has_timed_ids ? max_u64(max_u64(f.watermark_ms, info.watermark_ms), expire_ms) : wall_ms());
    ok = ok || (f.has_timed_ids && expire_ms > 0); /* the watermark stands for refusals that can't be read */
    char error[LEDGER_CLIENT_ERROR_MAX];
    snprintf(error, sizeof error, "%s", l->client.error);
    const uint64_t watermark_ms = f.has_timed_ids ? max_u64(f.watermark_ms, expire_ms) : 0;
    if ((f.argc > FIRST_ARGS || watermark_ms > info.watermark_ms) && !flush(&f, watermark_ms)) {
        snprintf(error, sizeof error, "%s", l->client.error);
        ok = false;
    }
    if (!ok) {
        replay_note(r, l,
                    "ids that were refused or had expired could pay again: %s. When that is resolved, run the same "
                    "command again. With TIMEDIDS, --expire-ids needs no refusals",
                    error);
    } else if (r->options->expire_ids && !f.has_timed_ids) {
        replay_note(r, l, "note: --expire-ids does nothing without TIMEDIDS");
    }
    r->is_incomplete = r->is_incomplete || !ok;
    free(f.words.data);
    return true;
}
