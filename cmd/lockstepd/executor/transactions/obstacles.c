#include <assert.h>

#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"

/* An aborted move changes no owner, so nothing announces its end. The backoff is this part of an election timeout. */
#define BACKOFF_PART 8u

/* Of exec_request.awaited: the slot or the shard is added. */
enum { AWAITS_SLOT = 1, AWAITS_SHARD = AWAITS_SLOT + STORE_NO_SLOT + 1 };

bool obstacles_is_silent(const struct executor *ex, unsigned shard)
{
    return (ex->transactions->obstacles.silent & txn_bit(shard)) != 0 || txn_leader(ex, shard) == 0;
}

bool obstacles_is_resting(const struct executor *ex)
{
    return ex->transactions->obstacles.rests_until_us != 0;
}

static enum exec_outcome judge_slot(const struct executor *ex, unsigned slot)
{
    const struct transactions *t = ex->transactions;
    const struct store *store = ex->config.store;

    if (slot == STORE_NO_SLOT) {
        return t->obstacles.closed_until_us != 0 ? EXEC_SLOT_MOVES : EXEC_UNDECIDED;
    }
    const enum store_slot_state state = store_slot_state(store, slot);
    if (state == STORE_SLOT_FROZEN || state == STORE_SLOT_READY || slot_set_has(&t->obstacles.closed, slot)) {
        return EXEC_SLOT_MOVES;
    }
    if (state == STORE_SLOT_OPEN || store_shard(store) != 0) {
        return store_slot_is_locked(store, slot) ? EXEC_SLOT_LOCKED : EXEC_UNDECIDED;
    }
    const unsigned owner = t->links.owner(t->links.ctx, slot);
    return owner == 0 ? EXEC_SLOT_MOVES : obstacles_is_silent(ex, owner) ? EXEC_SHARD_SILENT : EXEC_UNDECIDED;
}

static enum exec_outcome judge_awaited(const struct executor *ex, unsigned awaited)
{
    const struct transaction_links *links = &ex->transactions->links;

    if (awaited < AWAITS_SHARD) {
        return judge_slot(ex, awaited - AWAITS_SLOT);
    }
    const unsigned shard = awaited - AWAITS_SHARD;
    if (shard == 0) {
        return obstacles_is_resting(ex) ? EXEC_SLOT_LOCKED : EXEC_UNDECIDED;
    }
    if ((links->shards(links->ctx) & txn_bit(shard)) == 0) {
        return judge_slot(ex, STORE_NO_SLOT);
    }
    return obstacles_is_silent(ex, shard) ? EXEC_SHARD_SILENT : EXEC_UNDECIDED;
}

struct verdict {
    const struct executor *executor;
    enum exec_outcome outcome;
};

static void judge_slot_cb(void *ctx, unsigned slot)
{
    struct verdict *v = ctx;

    if (v->outcome == EXEC_UNDECIDED) {
        v->outcome = judge_slot(v->executor, slot);
    }
}

enum exec_outcome obstacles_judge(const struct executor *ex, const struct exec_request *request,
                                  const struct store_request *in)
{
    /* Commands of nodes, such as SCRIPT LOAD for all shards, can't be parked. They queue behind the speculation. */
    const bool is_of_node = request->session->is_internal || request->only_here;

    if (!is_of_node && participant_holds_back(ex, request, in)) {
        return EXEC_SLOT_LOCKED;
    }
    struct verdict v = {ex, request->awaited != 0 ? judge_awaited(ex, request->awaited) : EXEC_UNDECIDED};
    if (request->reach != EXEC_REACH_CLUSTER) {
        return v.outcome;
    }
    if (store_shard(ex->config.store) != 0 || replica_feature_level(ex->replica) < STORE_LEVEL_PREPARED) {
        return EXEC_SEVERAL_SLOTS;
    }
    if (obstacles_is_resting(ex) && !is_of_node && store_request_has_script(in)) {
        return EXEC_SLOT_LOCKED;
    }
    store_request_each_slot(ex->config.store, in, judge_slot_cb, &v);
    return v.outcome;
}

/* --- They come ---------------------------------------------------------------------------------------------------- */

static void back_off(struct executor *ex)
{
    struct obstacles *o = &ex->transactions->obstacles;

    if (o->closed_until_us == 0) {
        o->closed_until_us = exec_now_us(ex) + txn_timeout_us(ex) / BACKOFF_PART;
    }
}

enum exec_outcome obstacles_await_slot(struct executor *ex, struct exec_request *request, unsigned slot)
{
    assert(slot <= STORE_NO_SLOT);
    request->awaited = (uint16_t)(AWAITS_SLOT + slot);
    if (judge_slot(ex, slot) == EXEC_UNDECIDED) {
        back_off(ex);
        if (slot != STORE_NO_SLOT) {
            slot_set_add(&ex->transactions->obstacles.closed, slot);
        }
    }
    return judge_slot(ex, slot);
}

enum exec_outcome obstacles_await_shard(struct executor *ex, struct exec_request *request, unsigned shard)
{
    if (shard == 0 && obstacles_is_resting(ex)) {
        request->awaited = AWAITS_SHARD;
        return EXEC_SLOT_LOCKED;
    }
    if (shard == 0 || shard >= STORE_SHARDS_MAX) {
        return obstacles_await_slot(ex, request, STORE_NO_SLOT);
    }
    request->awaited = (uint16_t)(AWAITS_SHARD + shard);
    obstacles_add_silent(ex, txn_bit(shard));
    back_off(ex); /* for a shard that is not listed */
    return EXEC_SHARD_SILENT;
}

void obstacles_add_silent(struct executor *ex, uint64_t shards)
{
    ex->transactions->obstacles.silent |= shards;
}

void obstacles_rest(struct executor *ex, uint64_t duration_us)
{
    struct transactions *t = ex->transactions;

    if (!PLANT(PLANT_NO_REST)) {
        t->obstacles.rests_until_us = t->busy_us = exec_now_us(ex) + duration_us;
    }
}

/* --- They pass ---------------------------------------------------------------------------------------------------- */

static void end_backoff(struct executor *ex)
{
    struct obstacles *o = &ex->transactions->obstacles;

    o->closed = (struct slot_set){{0}};
    o->closed_until_us = 0;
    queues_wake(&ex->queues);
}

void obstacles_shard_is_ready(struct executor *ex, unsigned shard)
{
    ex->transactions->obstacles.silent &= ~txn_bit(shard);
    queues_wake(&ex->queues);
}

void obstacles_directory_changed(struct executor *ex)
{
    struct transactions *t = ex->transactions;

    t->obstacles.silent &= t->links.shards(t->links.ctx);
    t->obstacles.probe_us = 0;
    end_backoff(ex);
}

void obstacles_turn(struct executor *ex)
{
    struct obstacles *o = &ex->transactions->obstacles;

    if (o->closed_until_us != 0 && exec_now_us(ex) >= o->closed_until_us) {
        end_backoff(ex);
    } else if (o->closed_until_us != 0) {
        executor_turn_at(ex, o->closed_until_us);
    }
    if (o->rests_until_us != 0 && exec_now_us(ex) >= o->rests_until_us) {
        o->rests_until_us = 0;
        queues_wake(&ex->queues);
    } else if (o->rests_until_us != 0) {
        executor_turn_at(ex, o->rests_until_us);
    }
    if (o->silent != 0 && replica_is_leader(ex->replica) && txn_repeat_is_due(ex, &o->probe_us)) {
        for (uint64_t left = o->silent; left != 0; left &= left - 1) {
            coordinator_probe(ex, txn_first(left));
        }
    }
}
