#include "cmd/lockstepd/executor/reads/read.h"

#include <assert.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/reads/indexes.h"

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

void read_wait(struct executor *ex, struct exec_request *request, enum exec_state state, uint64_t ready_at)
{
    struct exec_session *s = request->session;

    assert(list_empty(&s->reads) || exec_first(&s->reads)->state == state);
    if (list_empty(&s->reads)) {
        list_push(&ex->reads.sessions, &s->reads_link);
        s->cold_us = s->cold_events = 0;
    }
    queue_hand_out(request, state);
    request->read.ready_at = ready_at;
    list_push(&s->reads, &request->link);
}

/* Remove the oldest waiting read from the session's list, and return it. */
static struct exec_request *take_oldest(struct exec_session *s)
{
    struct exec_request *read = exec_first(&s->reads);

    list_remove(&read->link);
    if (list_empty(&s->reads)) {
        list_remove(&s->reads_link);
    }
    return read;
}

void reads_piggyback(struct exec_request *write)
{
    struct exec_session *s = write->session;

    while (!list_empty(&s->reads)) {
        struct exec_request *read = take_oldest(s);
        queue_hand_out(read, EXEC_PIGGYBACKED);
        s->executor->stats.reads_riding++;
        list_push(&write->link, &read->link);
    }
}

void reads_give_back(struct executor *ex, enum exec_state state, enum exec_outcome outcome)
{
    for (struct list *l = ex->reads.sessions.next, *next; l != &ex->reads.sessions; l = next) {
        struct exec_session *s = LIST_OWNER(l, struct exec_session, reads_link);
        const struct exec_request *newest = LIST_OWNER(s->reads.prev, struct exec_request, link);
        const bool stays =
            state == EXEC_READ && newest->read.ready_at <= ex->reads.confirmed && !s->is_proxy && !ex->stopping;
        next = l->next;
        while (!stays && !list_empty(&s->reads) && exec_first(&s->reads)->state == state) {
            queue_report(take_oldest(s), outcome);
        }
    }
}

/* --- Confirmation ------------------------------------------------------------------------------------------------- */

struct round {
    struct replica_read read; /* must be the first member */
    uint64_t number;
};

void read_submit(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    if (exec_keep_record(request, in)) {
        read_wait(ex, request, EXEC_READ, ex->reads.rounds + 1);
        scheduler_estimate_read(&ex->scheduler, request);
        if (ex->cold.is_on) {
            cold_prefetch(ex, request, in);
        }
        ex->reads.needs_round = true;
    } else {
        queue_refuse(request, ERROR_NO_MEMORY);
    }
}

/* The replica confirms rounds in their order. It may refuse one while an earlier one still waits. */
static void round_ended_cb(struct replica_read *read, enum replica_status status)
{
    struct executor *ex = read->data;
    const uint64_t number = ((struct round *)read)->number;

    free(read);
    if (status == REPLICA_OK) {
        ex->reads.confirmed = number;
        reads_answer(ex);
    } else {
        reads_give_back(ex, EXEC_READ, status == REPLICA_DISPUTED ? EXEC_DISPUTED : EXEC_NOT_LEADER);
    }
}

void reads_confirm(struct executor *ex)
{
    if (!ex->reads.needs_round || list_empty(&ex->reads.sessions)) { /* all waiting reads may have been piggybacked */
        return;
    }
    struct round *round = malloc(sizeof *round);
    ex->reads.needs_round = false;
    if (round == NULL) {
        reads_give_back(ex, EXEC_READ, EXEC_REFUSED);
        return;
    }
    *round = (struct round){.read = {.data = ex, .cb = round_ended_cb}, .number = ++ex->reads.rounds};
    const enum replica_status status = replica_read_start(ex->replica, &round->read);
    if (status != REPLICA_OK) {
        round_ended_cb(&round->read, status);
    }
}

/* --- Answering ---------------------------------------------------------------------------------------------------- */

/* True if the session's client has so many unread replies that its reads should be deferred. Reads are never deferred
 * while a write waits for them: the client may read nothing until it has sent its whole pipeline, and once it has hung
 * up, other clients may wait for that write. */
static bool is_full(const struct exec_session *s)
{
    return s->backlog != NULL && !s->detached && s->backlog(s) > EXEC_BACKLOG_BYTES &&
           !(s->awaits_reads && s->parked > 0) && list_empty(&s->holder.waiters);
}

enum read_action { ACTION_WAIT, ACTION_ANSWER, ACTION_PARK, ACTION_ASK_LEADER, ACTION_TIME_OUT, ACTION_REFUSE };

/* Decides what to do with a read that can be answered once its cold values are loaded. The reads of a pipeline share
 * one timeout. */
static enum read_action cold_action(struct executor *ex, struct exec_request *read)
{
    const enum exec_outcome outcome = cold_check_read(ex, read);

    if (outcome != EXEC_COLD) {
        return outcome == EXEC_UNDECIDED ? ACTION_ANSWER : ACTION_REFUSE;
    }
    const uint64_t waited_us = exec_now_us(ex) - read->session->cold_us, leader = replica_leader(ex->replica);
    if (ex->stopping ||
        (leader != 0 && leader != ex->config.id && waited_us >= (uint64_t)ex->config.election_timeout_ms * 500)) {
        return ACTION_ASK_LEADER;
    }
    return waited_us >= route_timeout_us(ex) ? ACTION_TIME_OUT : ACTION_WAIT;
}

/* Decide what to do with the session's oldest waiting read. */
static enum read_action next_action(struct executor *ex, const struct exec_session *s)
{
    struct exec_request *read = exec_first(&s->reads);
    const struct exec_request *before = queue_unfinished_before(read);
    const bool is_local = read->state == EXEC_LOCAL, is_paused = work_is_paused(&ex->work);
    const bool is_refused = is_local && replica_reads_refused(ex->replica);
    const bool is_ready =
        !is_refused && read->read.ready_at <= (is_local ? replica_applied(ex->replica) : ex->reads.confirmed);

    if (before != NULL) {
        return before->state == EXEC_PARKED ? ACTION_PARK : ACTION_WAIT;
    }
    if (is_ready && is_full(s)) {
        return ACTION_WAIT;
    }
    if (is_ready && !is_paused) {
        return ex->cold.is_on ? cold_action(ex, read) : ACTION_ANSWER;
    }
    /* A paused replica will be readable again soon, so the read gives up only if another node can answer it. */
    const uint64_t leader = replica_leader(ex->replica);
    const bool may_give_up = is_local && (!is_paused || (leader != 0 && leader != ex->config.id));
    return may_give_up && (is_refused || exec_now_us(ex) >= read->read.deadline_us) ? ACTION_ASK_LEADER : ACTION_WAIT;
}

/* Serves the session's waiting reads. Returns true if some were served and others still wait. May free the session. */
static bool advance(struct executor *ex, struct exec_session *s)
{
    enum read_action step;
    bool has_advanced = false;

    while ((step = next_action(ex, s)) != ACTION_WAIT) {
        struct exec_request *read = take_oldest(s);
        const bool is_last = list_empty(&s->reads);
        s->cold_events = 0;
        if (step == ACTION_ANSWER) {
            ex->stats.reads_confirmed += read->state == EXEC_READ;
            read_answer(ex, read);
        } else if (step == ACTION_TIME_OUT || step == ACTION_REFUSE) {
            queue_refuse(read, step == ACTION_TIME_OUT ? ERROR_COLD : ERROR_TOO_COLD);
        } else {
            read->history.asks_leader = step == ACTION_ASK_LEADER;
            queue_report(read, step == ACTION_PARK ? EXEC_BEHIND : EXEC_NOT_LEADER);
        }
        if (is_last || list_empty(&s->reads)) {
            return false;
        }
        has_advanced = true;
    }
    return has_advanced;
}

static bool is_at_query(const struct exec_session *s)
{
    const struct store_command *command = exec_first(&s->reads)->command;

    return command != NULL && (command->categories & CATEGORY_SEARCH) != 0;
}

/* Serve the sessions round-robin, so that the first does not fill a link to another node. */
static void answer_sessions(struct executor *ex, bool skips_queries)
{
    struct list *sessions = &ex->reads.sessions, unvisited, served;

    list_take(&unvisited, sessions);
    list_init(&served);
    while (!list_empty(&unvisited)) {
        struct exec_session *s = LIST_OWNER(unvisited.next, struct exec_session, reads_link);
        list_move(sessions, &s->reads_link);
        if (!(skips_queries && is_at_query(s)) && advance(ex, s)) {
            list_move(&served, &s->reads_link);
        }
    }
    while (!list_empty(&served)) {
        list_move(sessions, served.next);
    }
}

/* A query may hold the store for long, so other reads wait for at most one of them. */
void reads_answer(struct executor *ex)
{
    if (ex->reads.has_indexes) {
        answer_sessions(ex, true);
    }
    answer_sessions(ex, false);
}

bool reads_are_due(struct executor *ex)
{
    const struct list *sessions = &ex->reads.sessions;
    bool is_due = false;

    for (struct list *l = sessions->next; l != sessions && !is_due; l = l->next) {
        is_due = next_action(ex, LIST_OWNER(l, struct exec_session, reads_link)) != ACTION_WAIT;
    }
    return is_due;
}

/* --- Executing ---------------------------------------------------------------------------------------------------- */

/* Execute a read whose reply depends on the current time, such as a remaining TTL. */
__attribute__((noinline)) static void execute_with_clock(struct executor *ex, const struct store_request *in,
                                                         struct store_reply *reply)
{
    struct store *store = ex->config.store;

    store_set_read_time(store, replica_time_left_from(ex->replica));
    store_read(store, in->command, in->argv, in->argc, reply);
    store_set_read_time(store, 0);
}

bool read_execute(struct executor *ex, struct exec_session *s, const struct store_request *in,
                  struct store_reply *reply, bool is_internal_read)
{
    struct store *store = ex->config.store;
    struct meter *meter = is_internal_read ? NULL : ex->config.meter;

    if (meter != NULL) {
        exec_meter_begin(ex, s, in->command, reply);
    }
    if (in->database != 0) {
        store_select(store, in->database);
    }
    if ((in->command->flags & COMMAND_CLOCK) != 0) {
        execute_with_clock(ex, in, reply);
    } else {
        store_read(store, in->command, in->argv, in->argc, reply);
    }
    if (in->database != 0) {
        store_select(store, 0);
    }
    const bool gave_up = ex->work.gave_up;
    if (meter != NULL && gave_up) {
        meter_undo(meter);
    } else if (meter != NULL) {
        const struct meter_call call = {.session = s, .command = in->command, .argv = in->argv, .argc = in->argc};
        exec_meter_end(ex, s->is_proxy ? ex->work.request : NULL, call, reply);
    }
    exec_session_saw(s, store_revision(store));
    if (gave_up) {
        store_read_aborted(store);
        ex->work.gave_up = false;
    }
    return !gave_up;
}

void read_answer(struct executor *ex, struct exec_request *request)
{
    if (replica_reads_refused(ex->replica)) {
        queue_report(request, replica_lacks_dataset(ex->replica) ? EXEC_NOT_LEADER : EXEC_DISPUTED);
    } else if (request->session->detached) {
        queue_answered(request, EXEC_EXECUTED);
    } else if (ex->work.kind == WORK_ENTRY) { /* a piggybacked read: the entry is being applied right now */
        read_answer_now(ex, request);
    } else {
        work_read(ex, request);
    }
}

void read_answer_now(struct executor *ex, struct exec_request *request)
{
    const struct store_request *in = &ex->reader.request;

    if (!store_request_read(&ex->reader, request->record->bytes)) {
        queue_refuse(request, ERROR_NO_MEMORY);
        return;
    }
    if (!exec_is_permitted(request, in)) {
        return;
    }
    if (ex->ownership.needs_check && !ownership_allow_read(ex, in)) {
        queue_refuse(request, ERROR_GIVING);
        return;
    }
    if (ex->ownership.needs_check && !sharding_allow_read(ex, in, sharding_slot_of(ex, request, in))) {
        ownership_slot_closed(request);
        return;
    }
    if (ex->ownership.is_sharded && sharding_is_locked(ex, request->session, in, (enum exec_read_mode)request->mode)) {
        queue_report(request, EXEC_SLOT_LOCKED);
        return;
    }
    if (request->mode == EXEC_STALE && lock_age_exceeds(ex, in, request->stale_max_us)) {
        ex->stats.reads_too_stale++;
        queue_refuse(request, ERROR_TOO_STALE);
        return;
    }
    enum exec_outcome obstacle = indexes_concern(in) ? indexes_check_answer(ex, request, in) : EXEC_UNDECIDED;
    if (obstacle == EXEC_UNDECIDED && ex->reclaims.is_needed) {
        obstacle = reclaims_check_answer(ex, request, in);
    }
    if (obstacle != EXEC_UNDECIDED) {
        queue_report(request, obstacle);
        return;
    }
    if (ex->ownership.needs_check && sharding_is_partial(ex, request->session, in)) {
        queue_refuse(request, ERROR_TRYAGAIN);
        return;
    }
    struct store_reply *reply = queue_reply(request);
    ex->work.request = request;
    ex->work.shed.sink = reply;
    store_search_set_since(ex->config.store, request->history.since);
    const bool has_cost = request->cost.slot != EXEC_NO_COST_SLOT;
    const struct cost_probe probe = has_cost ? scheduler_probe(ex, request) : (struct cost_probe){0};
    (void)read_execute(ex, request->session, in, reply,
                       request->is_internal_read); /* false only if the reply is unwanted */
    if (has_cost) {
        scheduler_measure(ex, request, probe);
    }
    store_search_set_since(ex->config.store, 0);
    shed_end(ex, &ex->work.shed, request);
    ex->work.request = NULL;
    queue_answered(request, EXEC_EXECUTED);
}
