/* Runs a request without scripts on the overlay, to learn what it adds. The log gets the request as it is, so its reply
 * comes from the apply. Only if much work gives a small result, the log gets that result instead. */
#include <assert.h>

#include "base/number.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/commands/growth.h"
#include "store/cross/value.h"
#include "store/guards/guarded.h"
#include "store/keyspace/state.h"
#include "store/reply_discard.h"
#include "store/speculation/overlay_indexes.h"
#include "store/speculation/speculation.h"

/* A result is logged if it took WORK_NS_PER_BYTE of work for each of its bytes, and at least WORK_NS_MIN in all. */
#define WORK_NS_PER_BYTE 100u
#define WORK_NS_MIN 100000u
#define RESULT_BYTES_MAX 16384u
/* A transaction frees its keys as it goes once the overlay has this much memory. */
#define OVERLAY_BYTES_KEPT ((size_t)8 * 1024 * 1024)

/* True for commands like SINTERSTORE, which replace one key by what they compute from others. */
static bool stores_result(const struct store_command *command)
{
    return command != NULL && command->cross == CROSS_COPY &&
           (command->categories & (CATEGORY_KEYSPACE | CATEGORY_HYPERLOGLOG)) == 0;
}

static void run_command(struct store_scripts *s, const struct store_request *r, bool has_idmp,
                        struct store_reply *reply)
{
    const struct store_queued words = {r->argv, r->argc, r->database};
    if (has_idmp && guard_changes_nothing(r->command, r->argv, r->argc)) {
        struct reply_record record;
        idmp_read_begin(s->overlay.store, &record);
        speculation_command(s, store_command_as_read(r->command, r->argv, r->argc), &words, &record.reply);
        idmp_read_end(s->overlay.store, &record, reply);
    } else if ((r->command->flags & COMMAND_READ) == 0 ||
               (s->store->local.tier != NULL && growth_reads_many(s->store, r))) {
        speculation_command(s, r->command, &words,
                            reply != NULL ? reply : &(struct store_reply){.ops = &reply_discard_ops});
    } else {
        return;
    }
    speculation_check_database(s, r);
    s->state.spoiled = s->state.spoiled || speculation_may_differ(s, r);
}

/* A measured request's reply is not sent, so the order of its parts does not matter. */
struct ahead {
    struct store_scripts *scripts;
    bool has_idmp;
    struct store_reply *reply;
};

/* Runs command `at` ahead of its position in the transaction. Memory that it frees is not credited, since the commands
 * before it will need their memory earlier. Its working memory stays counted, since it must fit beside what they
 * add. */
static void run_ahead_cb(void *ctx, unsigned at)
{
    const struct ahead *ahead = ctx;
    struct store_scripts *s = ahead->scripts;
    struct overlay *o = &s->overlay;
    const struct store_request r = store_request_at(s->running.caller.request, at);
    const uint64_t bytes = store_memory(o->store), resident = store_resident_memory(o->store, o->is_tiered);
    const struct store_added copied = {o->state.copied, o->state.copied_resident};
    const int64_t indexed = overlay_indexes_change(o);

    if (s->ended == NULL) {
        run_command(s, &r, ahead->has_idmp, ahead->reply);
    }
    const uint64_t freed = saturating_sub(bytes + o->state.copied, store_memory(o->store) + copied.bytes);
    o->state.elsewhere.bytes += freed;
    o->state.forgotten_in[o->origins[r.database]] += freed;
    o->state.elsewhere.resident_bytes += saturating_sub(
        resident + o->state.copied_resident, store_resident_memory(o->store, o->is_tiered) + copied.resident_bytes);
    o->state.elsewhere.resident_bytes += saturating_sub(s->budget.peak, s->budget.peak_ahead);
    s->budget.peak_ahead = max_u64(s->budget.peak, s->budget.peak_ahead);
    o->indexes.document_bytes += indexed > overlay_indexes_change(o) ? indexed - overlay_indexes_change(o) : 0;
}

void measure_command(struct store_scripts *s, const struct store_command *command, const struct store_queued *words,
                     bool has_idmp, struct reply_record *reply)
{
    const struct store_request r = {
        .command = command, .argv = words->argv, .argc = words->argc, .database = words->database};
    const struct store_request *whole = s->running.caller.request;
    const unsigned at = whole->command == NULL ? (unsigned)(words - whole->commands) : 0;
    struct ahead ahead = {s, has_idmp, has_idmp || stores_result(whole->command) ? &reply->reply : NULL};
    s->has_run = true;
    if (!last_uses_ran_ahead(&s->last_uses, at)) {
        run_command(s, &r, has_idmp, ahead.reply);
    }
    if (whole->command == NULL && memory_bytes(s->overlay.store->memory) > OVERLAY_BYTES_KEPT) {
        s->state.spoiled = true;
        last_uses_forget(&s->last_uses, &s->overlay, whole, at, &(struct run_ahead){run_ahead_cb, &ahead});
    }
}

static void note_target_cb(void *target, struct iovec name, unsigned use)
{
    *(struct iovec *)target = (use & KEY_RO) == 0 ? name : *(struct iovec *)target;
}

/* Logs the result of a request that took `work_ns` and made `changes`, if that is worthwhile. Returns true if the
 * effects now hold the result. */
static bool log_result(struct store_scripts *s, const struct store_request *r, uint64_t work_ns, uint64_t changes)
{
    struct iovec argv[4] = {arg_of(CROSS_PUT_COMMAND)};
    const struct store_command *put = store_command_find(argv[0].iov_base, argv[0].iov_len);
    if (!stores_result(r->command) || work_ns < WORK_NS_MIN || put->level > s->speculation.level ||
        s->store->merge != NULL) {
        return false;
    }
    (void)store_command_keys(r->command, r->argv, r->argc, note_target_cb, &argv[1]);
    const struct key *key =
        changes == 1 && argv[1].iov_base != NULL ? keyspace_find_in(s->overlay.store, r->database, argv[1]) : NULL;
    if (key == NULL || key_value_bytes(key) > min_u64(work_ns / WORK_NS_PER_BYTE, RESULT_BYTES_MAX)) {
        return changes == 0;
    }
    struct reply_element value;
    reply_record_clear(&s->reply);
    cross_value_write(s->overlay.store, key, &s->reply.reply);
    if (!s->reply.failed) {
        reply_next(&(struct reply_reader){s->reply.data, s->reply.len}, &value);
        argv[2] = arg_of(store_event_name(s->overlay.event));
        argv[3] = value.text;
        effects_log_ok(s, &(struct store_request){.command = put, .argv = argv, .argc = 4, .database = r->database});
    }
    s->state.writes = true;
    return !s->reply.failed;
}

static enum store_speculation_result log_request(struct store_scripts *s, const struct store_request *request,
                                                 struct store_batch *to)
{
    s->state.writes = true;
    return store_batch_add_request(to, request) == STORE_OK ? STORE_SPECULATION_LOGGED : STORE_SPECULATION_LATER;
}

/* True if the request has added to a database that now needs evictions. The host logs those before a second run. */
static bool outruns_eviction(const struct store_scripts *s)
{
    bool outruns = false;
    for (unsigned left = s->limited; left != 0 && !outruns; left &= left - 1) {
        const unsigned database = (unsigned)__builtin_ctz(left);
        const uint64_t limit = s->store->local.rules.limit_bytes[database];
        outruns = overlay_database_bytes(&s->overlay, database) >
                  max_u64(s->bytes_before[database], limit + store_database_grace(limit));
    }
    return outruns;
}

/* True if the first request fits by an upper bound that is computed without running it. This is needed because the
 * overlay may lack the memory to copy strings that the store edits in place. */
static bool fits_unmeasured(struct store_scripts *s, const struct store_request *request, uint64_t *needed,
                            uint64_t allowed)
{
    const struct store_speculation *limits = &s->speculation;
    struct store_growth g = {.store = s->store, .is_tiered = limits->is_tiered, .is_next = true};
    store_growth_bound(&g, request);
    const struct store_added added = {g.bytes + g.loose_bytes, g.bytes + g.loose_bytes + g.resident_bytes};
    if (g.is_unbounded || budget_exceeds(added.resident_bytes, limits->resident_max) ||
        budget_exceeds(added.resident_bytes, limits->peak_max) ||
        (s->limited != 0 && (!g.is_next || added.bytes > store_database_grace(0)))) {
        return false;
    }
    s->budget.before = added;
    *needed = added.bytes;
    return added.bytes <= allowed;
}

/* Ends the first request, which lacks memory after it has added `needed` bytes, or was aborted. */
static enum store_speculation_result fail(struct store_scripts *s, const struct store_request *request,
                                          const struct store_measure *m, uint64_t needed, struct store_batch *to)
{
    const char *error = s->ended != NULL ? s->ended : s->speculation.no_memory;
    if (s->budget.is_host_full && fits_unmeasured(s, request, &needed, m->free_bytes)) {
        return log_request(s, request, to);
    }
    const bool may_pass = s->ended == NULL || (error == s->speculation.no_memory && needed > m->free_bytes);
    speculation_fail_with(s, &(struct store_failure){STORE_FAILURE_REFUSED, .error = error,
                                                     .needed_bytes = may_pass ? max_u64(needed, 1) : 0});
    return STORE_SPECULATION_FAILED;
}

static bool execute(struct store_scripts *s, const struct store_request *request, const struct store_measure *m,
                    struct reply_record *replies)
{
    const uint64_t memory_max = s->speculation.memory_max;
    s->speculation.memory_max = s->speculation.is_early || m->is_admitted ? memory_max
                                : s->state.request > 0                    ? m->free_bytes
                                                                          : m->most_bytes;
    s->measure = m;
    s->overlay.only_measures = true;
    s->has_run = false;
    const bool has_begun = speculation_execute(s, request, replies);
    s->measure = NULL;
    s->overlay.only_measures = false;
    last_uses_clear(&s->last_uses);
    s->speculation.memory_max = memory_max;
    return has_begun;
}

/* True if the overlay has run out of memory for a transaction. */
static bool may_fit_by_key(const struct store_scripts *s, const struct store_request *request,
                           const struct store_measure *m)
{
    return s->budget.is_host_full && request->command == NULL && s->state.request == 0 && !m->is_admitted &&
           !s->speculation.is_early && s->failure.kind == STORE_FAILURE_NONE;
}

enum store_speculation_result store_speculation_measure(struct store_scripts *s, const struct store_request *request,
                                                        const struct store_measure *m, struct store_batch *to,
                                                        struct reply_record *replies)
{
    const uint64_t work_ns = store_work_ns(s->overlay.store), changes = s->overlay.state.changes;
    const size_t begin = replies->len;
    assert(s->state.reach != STORE_REACH_CLUSTER);
    if (!speculation_next(s, request)) {
        return STORE_SPECULATION_LATER;
    }
    if (!execute(s, request, m, replies)) {
        s->state.spoiled = true;
        return m->is_admitted ? log_request(s, request, to) : STORE_SPECULATION_LATER;
    }
    if (may_fit_by_key(s, request, m)) {
        speculation_restart(s);
        replies->len = begin;
        s->last_uses.is_by_key = true;
        (void)execute(s, request, m, replies);
    }
    if (s->failure.kind != STORE_FAILURE_NONE) {
        return STORE_SPECULATION_FAILED;
    }
    const uint64_t needed = max_u64(store_speculation_growth(s).bytes, s->budget.needed);
    const bool fits = s->ended == NULL && !s->overlay.state.ahead &&
                      (m->is_admitted || (needed <= max_u64(m->free_bytes, s->budget.before.bytes) &&
                                          (m->reserved_bytes > 0 || !outruns_eviction(s))));
    if (fits && (!s->has_run || log_result(s, request, saturating_sub(store_work_ns(s->overlay.store), work_ns),
                                           s->overlay.state.changes - changes))) {
        return speculation_answer(s, to, replies, begin);
    }
    replies->len = begin;
    replies->failed = replies->lacks_memory = false;
    struct store_request unwatched = *request; /* the apply must not check the watched keys again */
    unwatched.n_watches = 0;
    if (fits && log_request(s, &unwatched, to) == STORE_SPECULATION_LOGGED) {
        /* The apply expires overdue parts in its own way, and finds the keys that were deleted without a copy. */
        s->state.spoiled = s->state.spoiled || s->n_incidental > 0 || s->overlay.state.has_hidden;
        return STORE_SPECULATION_LOGGED;
    }
    budget_discard(s);
    if (m->is_admitted) {
        return log_request(s, request, to);
    }
    if (s->speculation.is_early) {
        s->ended = store_speculation_postponed;
    }
    return s->speculation.is_early || s->state.request > 0 ? STORE_SPECULATION_LATER : fail(s, request, m, needed, to);
}
