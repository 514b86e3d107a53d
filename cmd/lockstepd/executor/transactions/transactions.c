#include <assert.h>

#include "cmd/lockstepd/executor/transactions/state.h"

/* The assumed throughput of a slow link or disk, for deadlines. */
#define BYTES_PER_US 4u

uint64_t txn_deadline_us(const struct executor *ex, size_t bytes)
{
    return exec_now_us(ex) + txn_timeout_us(ex) + bytes / BYTES_PER_US;
}

bool txn_repeat_is_due(struct executor *ex, uint64_t *next_us)
{
    const uint64_t now_us = exec_now_us(ex);
    const bool is_due = now_us >= *next_us;

    if (is_due) {
        *next_us = now_us + txn_timeout_us(ex) / TXN_REPEATS;
    }
    executor_schedule_at(ex, *next_us);
    return is_due;
}

/* True if another session has a write in the batch. Cross-shard scripts don't count: they'd be throttled too. */
static bool has_other_writer(const struct exec_batch *batch, const struct exec_session *served)
{
    for (const struct exec_request *write = NULL; batch != NULL && (write = batch_next_write(batch, write)) != NULL;) {
        const bool would_rest = write->reach == EXEC_REACH_CLUSTER && write->command != NULL &&
                                (write->command->flags & COMMAND_SCRIPT) != 0;
        if (!would_rest && write->session != served) {
            return true;
        }
    }
    return false;
}

bool txn_blocks_work(const struct executor *ex)
{
    const struct store *store = ex->config.store;
    const struct writes *w = &ex->writes;
    bool holds_up = store_move(store)->stage != STORE_MOVE_NONE || has_other_writer(w->open, ex->scripts.session) ||
                    (store_shard(store) != 0 && !list_empty(&ex->queues.waiting));

    for (struct list *l = w->queue.next; l != &w->queue && !holds_up; l = l->next) {
        holds_up = has_other_writer(LIST_OWNER(l, struct exec_batch, link), ex->scripts.session);
    }
    return holds_up;
}

uint64_t txn_leader(const struct executor *ex, unsigned shard)
{
    const struct transactions *t = ex->transactions;

    return t->is_stopped ? 0 : t->links.leader(t->links.ctx, shard);
}

bool txn_send(struct executor *ex, unsigned shard, uint64_t node, struct txn_head head, struct txn_body body)
{
    const struct transactions *t = ex->transactions;
    struct iovec pieces[3] = {{&head, sizeof head}, {&body.times, sizeof body.times}};
    const unsigned n = head.has_times != 0 ? 2 : 1;

    assert(body.bytes.iov_len <= TXN_BODY_BYTES_MAX);
    pieces[n] = body.bytes;
    head.channel = TRANSACTIONS_CHANNEL;
    return node != 0 && !t->is_stopped &&
           t->links.send(t->links.ctx, shard, node, pieces, n + (body.bytes.iov_len > 0));
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

bool transactions_receive(struct executor *ex, unsigned shard, uint64_t node, struct iovec frame)
{
    struct txn_head head;
    struct iovec body;

    assert(shard < STORE_SHARDS_MAX);
    if (!txn_frame_read(frame, &head, &body) || txn_is_from_coordinator(&head) != (shard == 0)) {
        return false;
    }
    if (transactions_are_on(ex) && shard == 0) {
        participant_receive(ex, node, &head, body);
    } else if (transactions_are_on(ex)) {
        coordinator_receive(ex, shard, node, &head, body);
    }
    return true;
}

void transactions_link_lost(struct executor *ex, unsigned shard, uint64_t node)
{
    if (shard == 0) {
        participant_link_lost(ex, node);
    } else {
        coordinator_link_lost(ex, shard, node);
    }
}

void transactions_directory_changed(struct executor *ex)
{
    if (transactions_are_on(ex)) {
        ex->transactions->participant.ask_us = 0;
        blocked_writes_directory_changed(ex);
    }
}

bool transactions_accept_merges(struct executor *ex)
{
    return !transactions_are_on(ex) || participant_accepts_merges(ex);
}

void transactions_poll(struct executor *ex)
{
    if (store_shard(ex->config.store) == 0) {
        coordinator_poll(ex);
    } else {
        participant_poll(ex);
    }
    blocked_writes_poll(ex);
}

void transactions_batch_ends(struct exec_batch *batch)
{
    struct executor *ex = batch->executor;

    assert(batch->is_shared);
    if (batch == ex->transactions->participant.batch) {
        participant_batch_ends(ex);
    } else {
        assert(batch == ex->transactions->coordinator.batch);
        coordinator_batch_ends(ex);
    }
    batch->is_shared = false;
    executor_schedule(ex);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

bool transactions_open(struct executor *ex, const struct transaction_links *links)
{
    assert(ex->transactions == NULL);
    ex->transactions = calloc(1, sizeof *ex->transactions);
    if (ex->transactions != NULL) {
        ex->transactions->links = *links;
        reply_record_init(&ex->transactions->participant.reply);
    }
    return ex->transactions != NULL;
}

void transactions_stop(struct executor *ex)
{
    scripts_abort(ex);
    ex->transactions->is_stopped = true;
}

void transactions_free(struct executor *ex)
{
    struct transactions *t = ex->transactions;

    if (t == NULL) {
        return;
    }
    assert(t->coordinator.batch == NULL);
    assert(t->participant.batch == NULL);
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        resp_buffer_fini(&t->coordinator.parts[shard].reply);
    }
    resp_buffer_fini(&t->participant.frame);
    reply_record_fini(&t->participant.reply);
    free(t);
}
