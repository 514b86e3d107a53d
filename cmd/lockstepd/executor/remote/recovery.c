#include "cmd/lockstepd/executor/remote/recovery.h"

#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"
#include "consensus/plant.h"
#include "store/reply_record.h"
#include "store/request_ids.h"

void recovery_init(struct executor *ex)
{
    struct env *env = ex->config.env;
    struct recovery *r = &ex->recovery;

    r->session = env->ops->random(env) | 1;
    /* Start at random, so that a reply to an earlier process of this node is never taken for one to this process. */
    r->next = r->floor = RECOVERY_NUMBERED | env->ops->random(env) >> 2;
}

void recovery_fini(struct executor *ex)
{
    ring_fini(&ex->recovery.open);
}

static uint64_t doubt_deadline_us(const struct executor *ex)
{
    return exec_now_us(ex) + (uint64_t)ex->config.election_timeout_ms * 1000 * RECOVERY_TIMEOUTS;
}

bool recovery_open(struct executor *ex, struct exec_request *write)
{
    struct recovery *r = &ex->recovery;
    const uint64_t term = write->session->route.term;

    assert((write->number & RECOVERY_NUMBERED) != 0);
    if (!ring_put(&r->open, write)) {
        return false;
    }
    if (write->number < r->floor) { /* this node proposed it, and has just lost earlier proposals */
        write->remote.deadline_us = doubt_deadline_us(ex);
    }
    r->newest_term = term > r->newest_term ? term : r->newest_term;
    queue_hand_out(write, EXEC_REMOTE);
    return true;
}

/* --- Writes in doubt ---------------------------------------------------------------------------------------------- */

/* Resolves the writes in doubt. Call it when no write below the floor can be executed any more, and this node has
 * applied all that were executed. */
static void end_doubts(struct executor *ex)
{
    struct recovery *r = &ex->recovery;

    while (recovery_has_doubts(r)) {
        struct exec_request *write = ring_get(&r->open, r->open.first);
        ring_remove(&r->open, write);
        ex->stats.writes_retried += !write->history.may_be_executed;
        write->session->kept_until = 0; /* a client that gives up during a failover retries by itself */
        queue_report(write, write->history.may_be_executed ? EXEC_NOT_KNOWN : EXEC_NOT_LEADER);
    }
    forward_take_back_reads(ex);
}

void recovery_doubt(struct executor *ex)
{
    struct recovery *r = &ex->recovery;
    const uint64_t deadline_us = doubt_deadline_us(ex);

    for (uint64_t number = r->open.first > r->floor ? r->open.first : r->floor; number < r->open.end; number++) {
        struct exec_request *write = ring_get(&r->open, number);
        if (write != NULL) {
            write->remote.deadline_us = deadline_us;
        }
    }
    r->floor = r->next;
    r->barrier_us = 0;
    if (!recovery_has_doubts(r) || PLANT(PLANT_RETRY_UNFENCED)) {
        end_doubts(ex);
    }
}

/* A leader that takes proposals has applied all that was logged in earlier terms. */
static bool has_applied_all(const struct executor *ex)
{
    return replica_is_leader(ex->replica) && replica_term(ex->replica) > ex->recovery.newest_term;
}

void recovery_iteration_end(struct executor *ex)
{
    struct recovery *r = &ex->recovery;

    if (!recovery_has_doubts(r)) {
        return;
    }
    const uint64_t leader = route_leader(ex), now_us = exec_now_us(ex);
    /* A barrier may be refused, so it is sent again after an election timeout. */
    const uint64_t again_us = r->barrier_us + (uint64_t)ex->config.election_timeout_ms * 1000;
    if (has_applied_all(ex)) {
        end_doubts(ex);
    } else if (leader != 0 && leader != ex->config.id && (r->barrier_us == 0 || now_us >= again_us)) {
        r->barrier_us = now_us;
        forward_barrier(ex, leader);
    }
}

/* --- The log ------------------------------------------------------------------------------------------------------ */

/* True if the request may have made a change other than those that this node has just applied. */
static bool hides_earlier_state(const struct exec_request *request)
{
    if (!exec_may_change(request->command) || request->history.may_be_executed) {
        return request->history.may_be_executed;
    }
    return request->state == EXEC_DONE ? request->outcome == EXEC_EXECUTED || request->outcome == EXEC_NOT_KNOWN
                                       : request->state == EXEC_WRITE || (request->number & RECOVERY_NUMBERED) == 0;
}

/* Earlier reads of the session must not see the write, so they can't be resent. They run right before it. */
static void claim_reads(struct executor *ex, const struct exec_request *write, uint32_t record, struct list *claimed)
{
    struct list *before = claimed;

    for (struct exec_request *read = queue_before(write); read != NULL && !hides_earlier_state(read);
         read = queue_before(read)) {
        const bool is_lost = read->state == EXEC_PARKED && read->outcome != EXEC_STALE_USER;
        if (exec_is_logged(read) || !(is_lost || read->state == EXEC_REMOTE)) {
            continue;
        }
        if (read->state == EXEC_REMOTE) {
            forward_remove(ex, read);
        }
        queue_hand_out(read, EXEC_PIGGYBACKED);
        read->is_internal_read = read->is_internal_read || read->is_counted;
        read->claimed.record = record;
        list_push(before, &read->link);
        before = &read->link;
    }
}

static void claim(struct executor *ex, struct exec_request *write, const struct store_request_id *stamp,
                  struct list *claimed)
{
    const uint32_t record = stamp->record + (uint32_t)(write->number - stamp->number);

    write->clears = stamp->notes;
    if (stamp->kind == STORE_REQUEST_ID_REPLY_LOST || replica_reads_refused(ex->replica)) {
        write->history.may_be_executed = true; /* only the leader has a reply that can be trusted */
        return;
    }
    claim_reads(ex, write, record, claimed);
    ring_remove(&ex->recovery.open, write);
    queue_hand_out(write, EXEC_WRITE);
    write->history.may_be_executed = false;
    write->claimed.record = record;
    write->write.is_answered = stamp->kind == STORE_REQUEST_ID_REPLY;
    if (write->write.is_answered) { /* other writes are counted when they are applied */
        const struct iovec reply = stamp->reply;
        calls_answered(
            ex, write,
            &(struct wire_reply){
                .outcome = EXEC_EXECUTED, .recorded = true, .bytes = reply.iov_base, .len = (uint32_t)reply.iov_len});
    }
    struct store_reply *kept = write->write.is_answered ? queue_keep_reply(write) : NULL;
    if (kept != NULL) {
        reply_play_bytes(stamp->reply.iov_base, stamp->reply.iov_len, kept);
    }
    list_push(claimed, &write->link);
}

void recovery_claim(struct executor *ex, const void *data, size_t len, struct list *claimed)
{
    const struct recovery *r = &ex->recovery;
    struct store_request_id_reader reader;
    struct store_request_id stamp;

    store_request_id_reader_init(&reader, data, len);
    while (!ring_is_empty(&r->open) && store_request_id_next(&reader, &stamp) && !PLANT(PLANT_TAKEN_TWICE)) {
        for (uint32_t i = 0; stamp.session == r->session && i < stamp.count; i++) {
            struct exec_request *write = ring_get(&r->open, stamp.number + i);
            if (write != NULL) {
                claim(ex, write, &stamp, claimed);
            }
        }
    }
}

void recovery_applied(struct executor *ex, const void *data, size_t len)
{
    struct recovery *r = &ex->recovery;
    struct store_request_id_reader reader;
    struct store_request_id stamp;

    r->applied_ms = store_time_ms(ex->config.store);
    store_request_id_reader_init(&reader, data, len);
    while (recovery_has_doubts(r) && store_request_id_next(&reader, &stamp)) {
        if (stamp.session == r->session && stamp.number + stamp.count > r->floor) {
            end_doubts(ex);
        }
    }
}

void recovery_installed(struct executor *ex)
{
    struct recovery *r = &ex->recovery;

    for (uint64_t number = r->open.first; number != r->open.end && !PLANT(PLANT_SNAPSHOT_HIDES_WRITES); number++) {
        struct exec_request *write = ring_get(&r->open, number);
        if (write != NULL && store_may_have_applied(ex->config.store, r->session, number, r->applied_ms)) {
            write->history.may_be_executed = true;
        }
    }
    r->applied_ms = store_time_ms(ex->config.store);
    r->barrier_us = 0; /* send a new barrier: the snapshot may have covered the last one */
}
