#include <assert.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"

/* Nothing announces the end of an aborted move, so writes retry after 1/BACKOFF_PART of an election timeout. */
#define BACKOFF_PART 8u

/* exec_history.awaited is AWAITS_SLOT plus a slot, or AWAITS_SHARD plus a shard. */
enum { AWAITS_SLOT = 1, AWAITS_SHARD = AWAITS_SLOT + STORE_NO_SLOT + 1 };

bool blocked_writes_is_unreachable(const struct executor *ex, unsigned shard)
{
    return (ex->transactions->blocked_writes.silent & txn_bit(shard)) != 0 || txn_leader(ex, shard) == 0;
}

bool blocked_writes_is_throttled(const struct executor *ex)
{
    return ex->transactions->blocked_writes.rests_until_us != 0;
}

static enum exec_outcome check_slot(const struct executor *ex, const struct exec_request *request, unsigned slot)
{
    const struct blocked_writes *o = &ex->transactions->blocked_writes;
    const struct store *store = ex->config.store;

    if (slot == STORE_NO_SLOT) {
        return o->closed_until_us != 0 ? EXEC_SLOT_MOVES : EXEC_UNDECIDED;
    }
    const enum store_slot_state state = store_slot_state(store, slot);
    const bool is_one_shot = request->reach == EXEC_REACH_ONE_SHOT;
    if (state == STORE_SLOT_FROZEN || state == STORE_SLOT_READY || slot_set_has(&o->closed, slot)) {
        return EXEC_SLOT_MOVES;
    }
    if (slot_set_has(&o->stuck, slot)) {
        return EXEC_SLOT_LOCKED;
    }
    if (state == STORE_SLOT_OPEN || (store_shard(store) != 0 && !is_one_shot)) {
        /* A locked slot does not park a one-shot request: its batch queues for the slot (one_shot/claims.h). */
        return store_slot_is_locked(store, slot) && !is_one_shot ? EXEC_SLOT_LOCKED : EXEC_UNDECIDED;
    }
    const unsigned owner = lanes_owner(ex, slot);
    return owner == store_shard(store)                ? EXEC_SLOT_MOVES
           : blocked_writes_is_unreachable(ex, owner) ? EXEC_SHARD_SILENT
                                                      : EXEC_UNDECIDED;
}

static enum exec_outcome check_awaited(const struct executor *ex, const struct exec_request *request)
{
    const struct transaction_links *links = &ex->transactions->links;
    const unsigned awaited = request->history.awaited;

    if (awaited < AWAITS_SHARD) {
        return awaited != 0 ? check_slot(ex, request, awaited - AWAITS_SLOT) : EXEC_UNDECIDED;
    }
    const unsigned shard = awaited - AWAITS_SHARD;
    if (shard == store_shard(ex->config.store)) {
        return blocked_writes_is_throttled(ex) ? EXEC_SLOT_LOCKED : EXEC_UNDECIDED;
    }
    if ((links->shards(links->ctx) & txn_bit(shard)) == 0) {
        return check_slot(ex, request, STORE_NO_SLOT);
    }
    return blocked_writes_is_unreachable(ex, shard) ? EXEC_SHARD_SILENT : EXEC_UNDECIDED;
}

struct slot_check {
    const struct executor *executor;
    const struct exec_request *request;
    enum exec_outcome outcome;
};

static void check_slot_cb(void *ctx, unsigned slot)
{
    struct slot_check *v = ctx;

    if (v->outcome == EXEC_UNDECIDED) {
        v->outcome = check_slot(v->executor, v->request, slot);
    }
}

/* True if the write would hit a lock of this shard. */
static bool meets_lock(const struct executor *ex, const struct exec_request *request, const struct store_request *in)
{
    /* The session's waiting reads would be piggybacked on the write. */
    const bool has_reads = !list_empty(&request->session->reads);

    return participant_blocks_write(ex, request, in) || claims_block_write(ex, in) ||
           (has_reads && ex->transactions->claims.has_closed) ||
           (request->reach == EXEC_REACH_CLUSTER && store_request_meets_lock(ex->config.store, in));
}

enum exec_outcome blocked_writes_check(struct executor *ex, const struct exec_request *request,
                                       const struct store_request *in)
{
    /* Commands of nodes, such as SCRIPT LOAD for all shards, can't be parked. They queue behind the speculation. */
    const bool is_of_node = exec_is_of_node(request);

    if (!is_of_node && request->reach != EXEC_REACH_ONE_SHOT && meets_lock(ex, request, in)) {
        claims_want(ex, in);
        return EXEC_SLOT_LOCKED;
    }
    struct slot_check v = {ex, request, check_awaited(ex, request)};
    if (!exec_reach_crosses(request->reach)) {
        return v.outcome;
    }
    if (request->reach == EXEC_REACH_CLUSTER &&
        (store_shard(ex->config.store) != 0 || replica_feature_level(ex->replica) < LEVEL_PREPARED)) {
        return EXEC_SEVERAL_SLOTS;
    }
    if (blocked_writes_is_throttled(ex) && !is_of_node && store_request_has_script(in)) {
        return EXEC_SLOT_LOCKED;
    }
    store_request_each_slot(ex->config.store, in, check_slot_cb, &v);
    return v.outcome;
}

/* --- Blocking writes ---------------------------------------------------------------------------------------------- */

static void back_off(struct executor *ex)
{
    struct blocked_writes *o = &ex->transactions->blocked_writes;

    if (o->closed_until_us == 0) {
        o->closed_until_us = exec_now_us(ex) + txn_timeout_us(ex) / BACKOFF_PART;
    }
}

enum exec_outcome blocked_writes_await_slot(struct executor *ex, struct exec_request *request, unsigned slot)
{
    assert(slot <= STORE_NO_SLOT);
    request->history.awaited = (uint16_t)(AWAITS_SLOT + slot);
    if (request->reach != EXEC_REACH_ONE_SHOT) {
        claims_reserve(ex, slot);
    }
    if (check_slot(ex, request, slot) == EXEC_UNDECIDED) {
        back_off(ex);
        if (slot != STORE_NO_SLOT) {
            slot_set_add(&ex->transactions->blocked_writes.closed, slot);
        }
    }
    return check_slot(ex, request, slot);
}

enum exec_outcome blocked_writes_await_shard(struct executor *ex, struct exec_request *request, unsigned shard)
{
    const bool is_own = shard == store_shard(ex->config.store);

    if (is_own && blocked_writes_is_throttled(ex)) {
        request->history.awaited = (uint16_t)(AWAITS_SHARD + shard);
        return EXEC_SLOT_LOCKED;
    }
    if (is_own || shard >= STORE_SHARDS_MAX) {
        return blocked_writes_await_slot(ex, request, STORE_NO_SLOT);
    }
    request->history.awaited = (uint16_t)(AWAITS_SHARD + shard);
    blocked_writes_add_unreachable(ex, txn_bit(shard));
    back_off(ex); /* in case the shard is not in the list of shards */
    return EXEC_SHARD_SILENT;
}

void blocked_writes_add_unreachable(struct executor *ex, uint64_t shards)
{
    ex->transactions->blocked_writes.silent |= shards;
}

void blocked_writes_add_stuck(struct executor *ex, unsigned slot)
{
    back_off(ex);
    slot_set_add(&ex->transactions->blocked_writes.stuck, slot);
}

void blocked_writes_throttle(struct executor *ex, uint64_t duration_us)
{
    struct transactions *t = ex->transactions;

    if (!PLANT(PLANT_NO_REST)) {
        t->blocked_writes.rests_until_us = t->busy_us = exec_now_us(ex) + duration_us;
    }
}

/* --- Unblocking writes -------------------------------------------------------------------------------------------- */

void blocked_writes_end_backoff(struct executor *ex)
{
    struct blocked_writes *o = &ex->transactions->blocked_writes;

    o->closed = o->stuck = (struct slot_set){{0}};
    o->closed_until_us = 0;
    queues_wake(&ex->queues);
}

void blocked_writes_shard_is_ready(struct executor *ex, unsigned shard)
{
    ex->transactions->blocked_writes.silent &= ~txn_bit(shard);
    queues_wake(&ex->queues);
}

void blocked_writes_directory_changed(struct executor *ex)
{
    struct transactions *t = ex->transactions;

    t->blocked_writes.silent &= t->links.shards(t->links.ctx);
    t->blocked_writes.probe_us = 0;
    blocked_writes_end_backoff(ex);
}

void blocked_writes_poll(struct executor *ex)
{
    struct blocked_writes *o = &ex->transactions->blocked_writes;

    if (o->closed_until_us != 0 && exec_now_us(ex) >= o->closed_until_us) {
        blocked_writes_end_backoff(ex);
    } else if (o->closed_until_us != 0) {
        executor_schedule_at(ex, o->closed_until_us);
    }
    if (o->rests_until_us != 0 && exec_now_us(ex) >= o->rests_until_us) {
        o->rests_until_us = 0;
        queues_wake(&ex->queues);
    } else if (o->rests_until_us != 0) {
        executor_schedule_at(ex, o->rests_until_us);
    }
    if (o->silent != 0 && replica_is_leader(ex->replica) && txn_repeat_is_due(ex, &o->probe_us)) {
        for (uint64_t left = o->silent; left != 0; left &= left - 1) {
            (store_shard(ex->config.store) == 0 ? coordinator_probe : attempt_probe)(ex, txn_first(left));
        }
    }
}
