#include "cmd/lockstepd/executor/queue.h"

#include <assert.h>
#include <string.h>

#include "base/number.h"
#include "base/swappable.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/conversion.h"
#include "store/idmp.h"
#include "store/reply_record.h"
#include "store/search.h"

/* A write fails after this many leaders have lost it, since it may be what crashes them. */
#define LOSSES_MAX 5u

/* A request waits this many times longer for a slot move than for a leader: both shards may have to elect one. */
#define MOVE_TIMEOUTS 3u

/* The buffered reply of a request that is done before earlier requests of its session, in one of two forms. */
struct exec_kept {
    struct reply_record record;
    struct resp_buffer rendered;
};

const char exec_ok[] = "OK", exec_watch_failed[] = "";

void queues_init(struct queues *queues)
{
    *queues = (struct queues){.wake_us = UINT64_MAX};
    list_init(&queues->due);
    list_init(&queues->waiting);
}

void queues_wake(struct queues *queues)
{
    while (!list_empty(&queues->waiting)) {
        queue_make_due(LIST_OWNER(queues->waiting.next, struct exec_session, link));
    }
    queues->wake_us = UINT64_MAX;
}

void queue_make_due(struct exec_session *s)
{
    list_move(&s->executor->queues.due, &s->link);
}

void queue_keep_requests(struct exec_session *s)
{
    /* A detached session may have dropped requests already, so keeping later ones could leave a gap. */
    if (!s->detached) {
        s->kept_until = s->executor->scheduler.failovers + 1;
    }
}

bool queue_is_abandoned(const struct exec_session *s)
{
    return s->detached && s->kept_until <= s->executor->scheduler.failovers;
}

struct exec_request *queue_unfinished_before(const struct exec_request *request)
{
    struct exec_request *before = queue_before(request);

    while (before != NULL && before->state == EXEC_DONE) {
        before = queue_before(before);
    }
    return before;
}

/* --- States ------------------------------------------------------------------------------------------------------- */

#define TO(state) (1u << (state))
#define ROUTED (TO(EXEC_WRITE) | TO(EXEC_PIGGYBACKED) | TO(EXEC_READ) | TO(EXEC_LOCAL) | TO(EXEC_REMOTE))
#define REPORTED (TO(EXEC_PARKED) | TO(EXEC_DONE))

static const uint8_t transitions[EXEC_STATES] = {
    [EXEC_NEW] = ROUTED | REPORTED,
    [EXEC_PARKED] = ROUTED | REPORTED,
    [EXEC_DONE] = TO(EXEC_PARKED),                              /* a read overtook a parked request, and runs again */
    [EXEC_WRITE] = REPORTED | TO(EXEC_WRITE) | TO(EXEC_REMOTE), /* its batch is split, or leadership lost */
    [EXEC_PIGGYBACKED] = REPORTED,
    [EXEC_READ] = REPORTED | TO(EXEC_PIGGYBACKED),
    [EXEC_LOCAL] = REPORTED,
    [EXEC_REMOTE] = REPORTED | TO(EXEC_WRITE) | TO(EXEC_PIGGYBACKED), /* found in this node's log */
};

/* Updates the counters for the request's state. `sign` is 1 for the state that a request enters, and -1 for the one
 * that it leaves. */
static inline void count(const struct exec_request *request, uint64_t sign)
{
    struct exec_session *s = request->session;

    assert(request->record != NULL || (request->state != EXEC_PARKED && request->state != EXEC_REMOTE));
    if (request->state == EXEC_PARKED) {
        if (s->queued == request) {
            scheduler_leave(s);
        }
        s->parked += sign;
    } else if (request->state == EXEC_REMOTE) {
        s->executor->queues.remote_bytes += sign * request->record->len;
        if (request->record->len > BUDGET_SMALL_BYTES) {
            s->executor->queues.large_remote_bytes += sign * request->record->len;
        }
        if (request->budget_bytes != 0) {
            s->share->forwarded_bytes += sign * request->budget_bytes;
        }
    }
    s->away += request->state >= EXEC_WRITE ? sign : 0;
}

/* The one function that changes the state. With a constant `state`, most of it folds away. */
__attribute__((always_inline)) static inline void set_state(struct exec_request *request, enum exec_state state)
{
    struct exec_session *s = request->session;
    const bool was_away = request->state >= EXEC_WRITE, was_parked = request->state == EXEC_PARKED;

    assert((transitions[request->state] & TO(state)) != 0);
    if (__builtin_expect(request->trace != NULL, 0)) {
        timing_set_state(request, state);
    }
    count(request, (uint64_t)-1);
    request->state = (uint8_t)state;
    count(request, 1);
    if (was_away && s->away == 0 && s->parked > 0) {
        queue_make_due(s);
    }
    if (state == EXEC_PARKED && !was_parked && s->holder.hung_up_at != 0 && exec_is_logged(request)) {
        closed_hold(request);
    } else if (was_parked && s->parked == 0 && s->holder.holds != NULL) {
        closed_release(s);
    }
}

void queue_add(struct exec_session *s, struct exec_request *request, const struct store_command *command)
{
    request->clears = 0;
    request->state = EXEC_NEW;
    request->outcome = EXEC_UNDECIDED;
    request->is_counted = false;
    request->budget_bytes = 0;
    request->record = NULL;
    request->kept = NULL;
    request->error = NULL;
    request->written = request->number = request->remote.deadline_us = 0;
    request->write = (struct exec_write){0};
    request->history = (struct exec_history){0};
    request->session = s;
    request->command = command;
    request->arrival = ++s->executor->queues.arrivals;
    request->user = s->user;
    request->cost = (struct exec_cost){.slot = EXEC_NO_COST_SLOT};
    request->stale_max_us = s->stale_max_us;
    request->mode = (uint8_t)s->mode;
    list_push(&s->queue, &request->queue_link);
    s->submitted++;
    s->executor->queues.outstanding++;
}

void queue_hand_out(struct exec_request *request, enum exec_state state)
{
    assert(state >= EXEC_WRITE);
    set_state(request, state);
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static size_t kept_bytes(const struct exec_kept *kept)
{
    return kept->record.len + kept->rendered.len;
}

static inline void drop_kept(struct exec_request *request)
{
    if (request->kept != NULL) {
        request->session->executor->queues.kept_bytes -= request->state == EXEC_DONE ? kept_bytes(request->kept) : 0;
        reply_record_fini(&request->kept->record);
        resp_buffer_fini(&request->kept->rendered);
        free(request->kept);
        request->kept = NULL;
    }
}

const char *queue_reply_lost(const struct exec_request *request)
{
    return exec_may_change(request->command) ? ERROR_UNKNOWN : ERROR_NO_MEMORY;
}

struct store_reply *queue_keep_reply(struct exec_request *request)
{
    const struct executor *ex = request->session->executor;

    assert(request->kept == NULL);
    request->kept =
        account_reserve(ex->config.account, ex->queues.kept_bytes, 0) ? calloc(1, sizeof *request->kept) : NULL;
    if (request->kept == NULL) {
        request->error = queue_reply_lost(request);
        return NULL;
    }
    reply_record_init(&request->kept->record);
    resp_buffer_init(&request->kept->rendered);
    return &request->kept->record.reply;
}

/* Ends the earlier requests that are done. True if `request` is then the head of its session's queue. */
static inline bool becomes_head(struct exec_request *request)
{
    return queue_before(request) == NULL || (queue_deliver(request->session) && queue_before(request) == NULL);
}

struct store_reply *queue_reply(struct exec_request *request)
{
    const bool is_head = becomes_head(request);

    trace_enter(request->trace, PHASE_EXECUTION);
    if (request->session->detached) {
        return NULL;
    }
    return is_head ? request->ops->begin(request) : queue_keep_reply(request);
}

void queue_reply_rendered(struct exec_request *request, const void *bytes, size_t len)
{
    const bool is_head = becomes_head(request);

    if (request->session->detached) {
        return;
    }
    if (is_head) {
        request->ops->raw(request, bytes, len);
    } else if (queue_keep_reply(request) != NULL) {
        resp_buffer_append(&request->kept->rendered, bytes, len);
    }
}

static void give_kept(struct exec_request *request)
{
    const struct exec_kept *kept = request->kept;
    struct store_reply *reply = kept->rendered.len == 0 ? request->ops->begin(request) : NULL;

    if (kept->rendered.len > 0) {
        request->ops->raw(request, kept->rendered.data, kept->rendered.len);
    } else if (reply != NULL && kept->record.len > 0) {
        reply_play_bytes(kept->record.data, kept->record.len, reply);
    }
}

/* A request that is declined or reported to another node is counted by that node. */
static void count_rejected(struct executor *ex, const struct exec_request *request)
{
    struct meter *meter = ex->config.meter;
    const bool goes_on = request->session->reports ||
                         (request->session->is_proxy && exec_outcome_declines((enum exec_outcome)request->outcome));

    if (exec_is_metered(ex, request) && request->command != NULL && !goes_on) {
        meter->rows[meter_row_of(meter, request->command)].rejected++;
    }
}

static void give_error(struct exec_request *request)
{
    struct executor *ex = request->session->executor;
    const char *error = request->error;
    const bool is_error = error != exec_ok && error != exec_watch_failed;
    const bool is_unknown = is_error && error_is_unknown(error);

    if (is_error && !is_unknown && request->outcome != EXEC_EXECUTED) {
        count_rejected(ex, request);
        request->clears = 0;
    }
    struct store_reply *reply = request->session->detached ? NULL : request->ops->begin(request);
    if (reply == NULL) {
        return;
    }
    if (is_error) {
        reply->ops->error(reply, error, strlen(error));
        ex->stats.unknown += is_unknown;
        ex->stats.tryagain += strncmp(error, "TRYAGAIN", 8) == 0;
    } else if (error == exec_ok) {
        reply->ops->status(reply, error);
    } else {
        reply->ops->null_array(reply);
    }
}

/* Gives a declined request back to its owner. Returns false if it was not declined, or the owner refuses it. */
static bool give_back(struct exec_request *request)
{
    const struct exec_session *s = request->session;
    struct store_request_reader reader = {0};

    if (!s->has_declined || s->detached || request->ops->declined == NULL || request->record == NULL ||
        (request->outcome != EXEC_OTHER_GROUP && request->outcome != EXEC_OTHER_SHARD &&
         request->outcome != EXEC_SEVERAL_SHARDS)) {
        return false;
    }
    const bool is_read = store_request_read(&reader, request->record->bytes);
    if (is_read) {
        request->ops->declined(request, &reader.request);
    }
    store_request_reader_fini(&reader);
    return is_read;
}

static inline void leave(struct exec_session *s, struct exec_request *request)
{
    list_remove(&request->queue_link);
    budget_release(request);
    if (list_empty(&s->queue)) {
        list_remove(&s->link);
        s->kept_until = 0;
    }
    s->ended++;
    s->executor->queues.outstanding--;
    if (s->answered != NULL) {
        s->answered(s, request->written);
    }
}

bool queue_deliver(struct exec_session *s)
{
    struct exec_request *head = queue_head(s);

    while (head != NULL && head->state == EXEC_DONE) {
        if (head->error != NULL) {
            if (!give_back(head)) {
                give_error(head);
            }
        } else if (head->kept != NULL && !s->detached) {
            give_kept(head);
        }
        drop_kept(head);
        if (s->executor->cold.is_on) {
            cold_request_ended(s->executor, head);
        }
        exec_drop_record(head);
        leave(s, head);
        s->executor->stats.commands += s != &s->executor->own;
        const bool is_last = list_empty(&s->queue);
        head->ops->end(head);
        head = is_last ? NULL : queue_head(s);
    }
    return head != NULL;
}

static inline void set_done(struct exec_request *request, enum exec_outcome outcome)
{
    const struct exec_kept *kept = request->kept;

    if (kept != NULL && (kept->record.failed || kept->rendered.failed)) {
        drop_kept(request);
        request->error = queue_reply_lost(request);
    } else if (kept != NULL) {
        request->session->executor->queues.kept_bytes += kept_bytes(kept);
    }
    request->outcome = (uint8_t)outcome;
    set_state(request, EXEC_DONE);
}

void queue_answered(struct exec_request *request, enum exec_outcome outcome)
{
    set_done(request, outcome);
    (void)queue_deliver(request->session);
}

void queue_replace_reply(struct exec_request *request, const char *error)
{
    drop_kept(request);
    request->error = error;
}

void queue_answered_immediately(struct exec_request *request)
{
    set_done(request, EXEC_REFUSED); /* the request will not be logged */
    if (queue_before(request) == NULL) {
        queue_make_due(request->session);
    }
}

/* --- Requests that were not executed ------------------------------------------------------------------------------ */

static void fail(struct exec_request *request, enum exec_outcome outcome, const char *error)
{
    assert(error != NULL);
    drop_kept(request);
    request->outcome = (uint8_t)(request->history.may_be_executed ? EXEC_NOT_KNOWN : outcome);
    request->error = request->history.may_be_executed ? ERROR_UNKNOWN : error;
    set_state(request, EXEC_DONE);
    if (queue_before(request) == NULL) {
        queue_make_due(request->session);
    }
}

/* True if the request waits for the conversion of a prefix. Converting a prefix that has keys freezes it until all
 * regions have them, which may take as long as a slot move. */
static bool awaits_conversion(const struct executor *ex, enum exec_outcome outcome)
{
    return (outcome == EXEC_FROZEN || outcome == EXEC_OTHER_PREFIXES) &&
           store_marker_next(ex->config.store, &(unsigned){0}, &(struct store_marker){0});
}

static void fail_for(struct exec_request *request, enum exec_outcome reason)
{
    const bool is_slot = reason == EXEC_OTHER_PREFIXES && request->session->executor->ownership.is_sharded;

    fail(request, reason, exec_outcome_error(is_slot ? EXEC_SLOT_MOVES : reason));
}

void queue_refuse(struct exec_request *request, const char *error)
{
    fail(request, EXEC_REFUSED, error);
}

void queue_redirect(struct exec_request *request, const char *error)
{
    if (request->history.may_be_executed) {
        queue_refuse(request, ERROR_UNKNOWN);
        return;
    }
    struct store_reply *reply = queue_keep_reply(request);
    if (reply == NULL) {
        queue_refuse(request, ERROR_NO_MEMORY);
        return;
    }
    reply->ops->error(reply, error, strlen(error));
    queue_answered_immediately(request);
    request->outcome = EXEC_OTHER_SHARD;
    count_rejected(request->session->executor, request);
}

static bool awaits_shard(enum exec_outcome outcome)
{
    return outcome == EXEC_SLOT_LOCKED || outcome == EXEC_SHARD_SILENT;
}

/* When the request began to wait for another shard. The requests of a pipeline share one timeout. */
static uint64_t shard_wait_began_us(struct exec_request *request, uint64_t now_us)
{
    const struct exec_session *s = request->session;
    const uint64_t timeout_us = (uint64_t)s->executor->config.election_timeout_ms * 1000;

    if (s->is_proxy) {
        return proxy_arrival_us(request);
    }
    const struct exec_request *before = queue_before(request);
    if (before != NULL && before->state == EXEC_DONE && awaits_shard((enum exec_outcome)before->outcome)) {
        request->history.parked_until_us = before->history.parked_until_us;
    } else if (request->history.parked_until_us == 0) {
        request->history.parked_until_us = now_us + timeout_us;
    }
    return request->history.parked_until_us > timeout_us ? request->history.parked_until_us - timeout_us : 0;
}

/* The deadline of a request that waits for another shard. Time in an open cross-shard speculation does not count. */
static uint64_t deadline_for_shard(struct exec_request *request, uint64_t now_us)
{
    const struct executor *ex = request->session->executor;
    const uint64_t first_us = shard_wait_began_us(request, now_us), ran_us = request->session->progress_us;
    /* Time that the session has spent on queries and turns does not count either. */
    const uint64_t began_us = first_us > ran_us ? first_us : ran_us;
    const uint64_t open_us = ex->transactions != NULL ? ex->transactions->busy_us : 0;

    return (began_us > open_us ? began_us : open_us) +
           (request->is_impatient ? txn_timeout_us(ex) / 2 : route_timeout_us(ex));
}

/* The time until which the request may be parked. One that waits for a slot move is also routed again after an election
 * timeout, since the slots may have changed and changed back. */
static uint64_t deadline_of(const struct executor *ex, struct exec_request *request, enum exec_outcome outcome,
                            uint64_t now_us)
{
    const enum exec_timeout timeout = exec_outcome_timeout(outcome);

    switch (timeout) {
    case EXEC_UNTIL_LEADERLESS_TIMEOUT:
        if (outcome == EXEC_BACKLOG) {
            return ex->reclaims.progress_us + route_timeout_us(ex);
        }
        return outcome == EXEC_NO_LEADER ? route_leaderless_deadline_us(ex) : deadline_for_shard(request, now_us);
    case EXEC_ONE_ELECTION_TIMEOUT:
    case EXEC_UNTIL_MOVE_TIMEOUT:
        if (request->history.parked_until_us == 0) {
            request->history.parked_until_us = now_us + (uint64_t)ex->config.election_timeout_ms * 1000;
        }
        if (now_us >= request->history.parked_until_us &&
            ((timeout == EXEC_UNTIL_MOVE_TIMEOUT && ownership_is_by_slots(ex)) || awaits_conversion(ex, outcome))) {
            return request->history.parked_until_us + (uint64_t)ex->config.forward_timeout_ms * 1000 * MOVE_TIMEOUTS;
        }
        return request->history.parked_until_us;
    case EXEC_NO_DEADLINE:
        break;
    }
    return UINT64_MAX;
}

/* Arranges that the session is advanced when the reason to park its request may have passed. */
static void schedule_retry(struct exec_request *request, enum exec_outcome outcome, uint64_t now_us, uint64_t wake_us)
{
    struct exec_session *s = request->session;
    struct queues *queues = &s->executor->queues;

    if (outcome == EXEC_QUEUED) {
        scheduler_enter(request, now_us);
    } else if (outcome == EXEC_QUERY_RUNS) {
        s->progress_us = now_us;
        wake_us = now_us + STORE_SEARCH_RENEWAL_MS * UINT64_C(1000);
    }
    if (s->away == 0 && s->queued == NULL && list_empty(&s->link)) {
        list_push(&queues->waiting, &s->link);
    }
    if (s->is_proxy && exec_outcome_has(outcome, EXEC_DEFERS | EXEC_LASTS)) {
        const uint64_t again_us = proxy_keep_waiting(request, now_us);
        wake_us = exec_outcome_has(outcome, EXEC_LASTS) ? min_u64(wake_us, again_us) : wake_us;
    }
    queues->wake_us = min_u64(wake_us, queues->wake_us);
}

void queue_report(struct exec_request *request, enum exec_outcome outcome)
{
    struct exec_session *s = request->session;
    struct executor *ex = s->executor;
    const uint64_t now_us = exec_now_us(ex), deadline_us = deadline_of(ex, request, outcome, now_us);

    if (outcome == EXEC_NOT_LEADER && exec_is_logged(request) && request->history.lost_term != (uint8_t)s->route.term) {
        request->history.lost_term = (uint8_t)s->route.term;
        request->history.losses++;
    }
    if (exec_outcome_has(outcome, EXEC_DEFERS)) {
        queue_keep_requests(s);
    }
    if (s->queued != NULL && request->state != EXEC_NEW) { /* an earlier request has come back, and goes first */
        scheduler_leave(s);
        queue_make_due(s);
    }
    const struct exec_attempt facts = {.is_forwarded = s->is_proxy,
                                       .only_here = request->only_here,
                                       .is_abandoned = queue_is_abandoned(s) || ex->stopping,
                                       .is_late = request->history.losses >= LOSSES_MAX || now_us >= deadline_us};

    if (!exec_outcome_parks(outcome, &facts)) {
        /* A closed connection's later requests are no longer kept, since they must not run after a gap. */
        s->kept_until = s->detached ? 0 : s->kept_until;
        fail_for(request, outcome);
        return;
    }
    if (request->record == NULL) {
        queue_refuse(request, ERROR_NO_MEMORY);
        return;
    }
    s->awaits_reads = outcome == EXEC_AFTER_READS || (outcome == EXEC_BEHIND && s->awaits_reads && s->parked > 0);
    drop_kept(request);
    request->error = NULL;
    request->outcome = (uint8_t)outcome;
    set_state(request, EXEC_PARKED);
    schedule_retry(request, outcome, now_us, deadline_us);
}

bool exec_session_can_take_back(const struct exec_session *s)
{
    bool can = !list_empty(&s->queue);

    for (const struct list *l = s->queue.next; l != &s->queue && can; l = l->next) {
        const struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        can = request->state <= EXEC_PARKED && !request->history.may_be_executed && request->user.id == s->user.id &&
              (request->command == NULL || (request->command->flags & COMMAND_INTERNAL) == 0 ||
               (request->history.has_slot && request->history.slot < KEY_SLOTS));
    }
    return can;
}

bool exec_session_take_back(struct exec_session *s, struct exec_taken *taken)
{
    struct exec_request *request = queue_head(s);
    const struct store_request *in = &taken->reader.request;
    const size_t bytes = sizeof *request->record + request->record->len;

    assert(request->state == EXEC_PARKED);
    free(taken->record);
    taken->record = swappable_malloc(bytes);
    if (taken->record == NULL) {
        return false;
    }
    memcpy(taken->record, request->record, bytes);
    if (!store_request_read(&taken->reader, taken->record->bytes)) {
        return false;
    }
    const struct exec_session plain = {.wants_all_shards = true};
    taken->request = request;
    taken->slot = sharding_is_partial(s->executor, &plain, in) ? STORE_NO_SLOT : sharding_find_slot(s->executor, in);
    taken->since_us = request->history.expires_us != 0
                          ? request->history.expires_us - store_request_keep_ms(in) * 1000 / 2
                          : exec_now_us(s->executor);
    set_state(request, EXEC_DONE);
    exec_drop_record(request);
    leave(s, request);
    if (!list_empty(&s->queue)) {
        queue_make_due(s);
    }
    return true;
}

void exec_taken_fini(struct exec_taken *taken)
{
    store_request_reader_fini(&taken->reader);
    free(taken->record);
}

/* --- Order -------------------------------------------------------------------------------------------------------- */

static bool has_taken_effect(const struct exec_request *request)
{
    return request->state == EXEC_DONE && exec_may_change(request->command) &&
           (request->outcome == EXEC_EXECUTED || request->outcome == EXEC_NOT_KNOWN);
}

void queue_restore_order(struct exec_session *s)
{
    bool write_behind = false, doubt_behind = false;
    uint64_t parked = 0;

    assert(s->away == 0);
    for (struct list *l = s->queue.prev; l != &s->queue && !PLANT(PLANT_OVERTAKEN_RETRY); l = l->prev) {
        struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        const enum exec_outcome reason = (enum exec_outcome)request->outcome;
        if (request->state == EXEC_PARKED && (write_behind || (doubt_behind && !exec_is_logged(request)))) {
            fail_for(request, reason);
        }
        write_behind = write_behind || has_taken_effect(request);
        doubt_behind = doubt_behind || request->history.may_be_executed;
    }
    for (struct list *l = s->queue.next; l != &s->queue; l = l->next) {
        struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        if (parked > 0 && request->state == EXEC_DONE && request->outcome == EXEC_EXECUTED &&
            !exec_may_change(request->command)) {
            drop_kept(request);
            request->error = request->record == NULL || s->detached ? ERROR_TRYAGAIN : NULL;
            if (request->error == NULL) {
                request->outcome = EXEC_BEHIND;
                set_state(request, EXEC_PARKED);
            }
        }
        assert(request->session == s && request->state < EXEC_WRITE);
        parked += request->state == EXEC_PARKED;
    }
    assert(parked == s->parked);
}
