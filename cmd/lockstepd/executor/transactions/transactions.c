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
    bool holds_up = store_move(store)->stage != STORE_MOVE_NONE ||
                    has_other_writer(w->open, ex->scripts.speculation.session) ||
                    (store_shard(store) != 0 && !list_empty(&ex->queues.waiting));

    for (struct list *l = w->queue.next; l != &w->queue && !holds_up; l = l->next) {
        holds_up = has_other_writer(LIST_OWNER(l, struct exec_batch, link), ex->scripts.speculation.session);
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
    const struct iovec all[] = {
        {&head, sizeof head}, {&body.times, head.has_times != 0 ? sizeof body.times : 0}, body.slots, body.bytes};
    struct iovec pieces[sizeof all / sizeof *all];
    unsigned n = 0;

    assert(body.slots.iov_len + body.bytes.iov_len <= TXN_BODY_BYTES_MAX);
    head.channel = TRANSACTIONS_CHANNEL;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        pieces[n] = all[i];
        n += all[i].iov_len > 0;
    }
    return node != 0 && !t->is_stopped && t->links.send(t->links.ctx, shard, node, pieces, n);
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

bool transactions_receive(struct executor *ex, unsigned shard, uint64_t node, struct iovec frame)
{
    struct txn_head head;
    struct iovec body;

    assert(shard < STORE_SHARDS_MAX);
    if (!txn_frame_read(frame, &head, &body) ||
        txn_is_from_coordinator(&head) != (shard == store_batch_coordinator(head.id))) {
        return false;
    }
    if (!transactions_are_on(ex)) {
        return true;
    }
    const bool is_one_shot = store_batch_source(head.id) != 0;
    if (is_one_shot && txn_is_from_coordinator(&head)) {
        return shard != store_shard(ex->config.store) && branches_receive(ex, node, &head, body);
    }
    if (is_one_shot) {
        attempt_receive(ex, shard, node, &head, body);
    } else if (shard == 0) {
        participant_receive(ex, node, &head, body);
    } else {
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
    attempt_link_lost(ex, shard, node);
    branches_link_lost(ex, shard, node);
}

void transactions_directory_changed(struct executor *ex)
{
    if (transactions_are_on(ex)) {
        ex->transactions->participant.ask_us = 0;
        branches_directory_changed(ex);
        blocked_writes_directory_changed(ex);
    }
}

void transactions_dataset_changed(struct executor *ex)
{
    participant_dataset_changed(ex);
    branches_dataset_changed(ex);
}

uint64_t transactions_oldest_ms(const struct executor *ex)
{
    return transactions_are_on(ex) ? branches_oldest_ms(ex) : 0;
}

bool transactions_accept_merges(struct executor *ex)
{
    return !transactions_are_on(ex) || participant_accepts_merges(ex);
}

void transactions_poll(struct executor *ex)
{
    if (transactions_are_on(ex)) {
        (store_shard(ex->config.store) == 0 ? coordinator_poll : participant_poll)(ex);
        blocked_writes_poll(ex);
        (void)claims_poll(ex);
    }
    do {
        branches_poll(ex);
        lanes_poll(ex);
    } while (transactions_are_on(ex) && claims_poll(ex));
    rounds_poll(ex);
    if (transactions_are_on(ex) && claims_are_due(ex)) {
        executor_schedule(ex);
    }
}

void transactions_batch_applied(struct exec_batch *batch)
{
    struct executor *ex = batch->executor;

    if (batch == ex->transactions->participant.batch) {
        participant_vote(ex);
    } else {
        branches_vote(ex, batch);
    }
}

void transactions_batch_ends(struct exec_batch *batch, bool is_freed)
{
    struct executor *ex = batch->executor;
    const struct transactions *t = ex->transactions;

    assert(batch->is_shared);
    if (batch == t->participant.batch || batch == t->coordinator.batch) {
        (batch == t->participant.batch ? participant_batch_ends : coordinator_batch_ends)(ex);
        batch->is_shared = false;
    } else {
        rounds_batch_ends(batch, is_freed);
    }
    if (batch->lane != NULL) {
        lanes_batch_ends(batch, is_freed);
    }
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
        lanes_init(&ex->transactions->lanes);
        claims_init(&ex->transactions->claims);
        branches_init(&ex->transactions->branches);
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
    assert(!lanes_are_busy(&t->lanes));
    branches_free(ex);
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        resp_buffer_fini(&t->coordinator.parts[shard].reply);
    }
    resp_buffer_fini(&t->participant.frame);
    reply_record_fini(&t->participant.reply);
    free(t);
}
