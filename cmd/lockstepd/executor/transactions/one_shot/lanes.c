#include <assert.h>
#include <limits.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/idmp.h"
#include "store/prefixes.h"

/* The most that first requests of sessions add to a full batch. */
#define EXEMPT_BYTES_MAX ((size_t)1024 * 1024)

/* Work that was slow is tried in the fast lane again after the slow lane has been idle for this many election
 * timeouts. */
#define SLOW_TIMEOUTS 8u

static_assert(LANES < STORE_BATCH_LANES, "lane 0 is for interactive batches");

void lanes_init(struct lanes *lanes)
{
    for (unsigned i = 0; i < LANES; i++) {
        lanes->at[i].number = i;
    }
}

bool lanes_are_busy(const struct lanes *lanes)
{
    bool are_busy = false;

    for (const struct txn_lane *lane = lanes->at; lane < lanes->at + LANES; lane++) {
        are_busy = are_busy || lane->open.batch != NULL || lane->running.batch != NULL;
    }
    return are_busy;
}

uint64_t lanes_rules(const struct executor *ex, const struct txn_lane *lane)
{
    return store_prefixes_digest(ex->config.store) + ex->writes.rule_changes +
           (lane->number == LANE_FAST ? ex->transactions->lanes.n_marks : 0);
}

unsigned lanes_owner(const struct executor *ex, unsigned slot)
{
    const struct transaction_links *links = &ex->transactions->links;
    const enum store_slot_state state = store_slot_state(ex->config.store, slot);

    return state == STORE_SLOT_AWAY || state == STORE_SLOT_ARRIVING ? links->owner(links->ctx, slot)
                                                                    : store_shard(ex->config.store);
}

/* --- Slow shards and slots ---------------------------------------------------------------------------------------- */

bool lanes_has_several_sessions(const struct exec_batch *batch, unsigned n)
{
    const struct list *requests = &batch->requests;
    bool has_several = false;

    for (const struct list *l = requests->next; n-- > 1 && l != requests && l->next != requests && !has_several;
         l = l->next) {
        has_several = LIST_OWNER(l, const struct exec_request, link)->session !=
                      LIST_OWNER(l->next, const struct exec_request, link)->session;
    }
    return has_several;
}

void lanes_mark_slow(struct executor *ex, const struct txn_lane *lane, unsigned shard, unsigned slot)
{
    struct lanes *lanes = &ex->transactions->lanes;

    if (slot < KEY_SLOTS) {
        slot_set_add(&lanes->slow_slots[0], slot);
    } else if (lane->number == LANE_FAST) {
        lanes->is_slow[shard] = true;
    }
    lanes->slow_until_us = exec_now_us(ex) + SLOW_TIMEOUTS * txn_timeout_us(ex);
    lanes->n_marks += lane->number == LANE_FAST &&
                      (lane->open.batch != NULL || lanes_has_several_sessions(lane->running.batch, UINT_MAX));
}

/* A slot is slow only for as long as it keeps a batch waiting, or shares a request with a slow shard. */
static void age_slots(struct lanes *lanes)
{
    if (!PLANT(PLANT_SLOW_SLOTS_STAY)) {
        lanes->slow_slots[1] = lanes->slow_slots[0];
        lanes->slow_slots[0] = (struct slot_set){{0}};
    }
}

static void forget_marks(const struct executor *ex, struct lanes *lanes)
{
    if (lanes->at[LANE_SLOW].running.batch != NULL) {
        lanes->slow_until_us = exec_now_us(ex) + SLOW_TIMEOUTS * txn_timeout_us(ex);
    } else if (exec_now_us(ex) >= lanes->slow_until_us) {
        memset(lanes->is_slow, 0, sizeof lanes->is_slow);
        memset(lanes->slow_slots, 0, sizeof lanes->slow_slots);
        lanes->slow_until_us = 0;
    }
}

struct slowness {
    const struct executor *executor;
    bool has_shard, has_slot;
};

static void slowness_cb(void *ctx, unsigned slot)
{
    struct slowness *s = ctx;
    const struct lanes *lanes = &s->executor->transactions->lanes;

    s->has_shard = s->has_shard || lanes->is_slow[lanes_owner(s->executor, slot) % STORE_SHARDS_MAX];
    s->has_slot = s->has_slot || slot_set_has(&lanes->slow_slots[0], slot) || slot_set_has(&lanes->slow_slots[1], slot);
}

static struct slowness slowness_of(const struct executor *ex, const struct store_request *in)
{
    struct slowness s = {.executor = ex};

    if (ex->transactions->lanes.slow_until_us != 0) {
        store_request_each_slot(ex->config.store, in, slowness_cb, &s);
    }
    return s;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static bool has_session(const struct txn_lane *lane, const struct exec_session *session)
{
    return lane->open.batch != NULL && session->away > 0 && session->lane_batch == lane->open.batch->number;
}

static struct txn_lane *lane_for(const struct executor *ex, const struct exec_request *request,
                                 const struct store_request *in)
{
    struct lanes *lanes = &ex->transactions->lanes;
    const struct slowness s = slowness_of(ex, in);
    const bool is_slow = s.has_shard || s.has_slot || has_session(&lanes->at[LANE_SLOW], request->session);

    return &lanes->at[is_slow && !PLANT(PLANT_ONE_LANE) ? LANE_SLOW : LANE_FAST];
}

/* True if the batch has no room for the request. A session's first request is exempt from the limits on bytes and work,
 * so that other sessions' pipelines can't keep it out. But large requests don't share a batch: a small shard could hold
 * each of them, and not their sum. */
static bool is_full(const struct executor *ex, const struct exec_batch *batch, const struct exec_request *request)
{
    return batch->commands.count + batch->tags + 1 >= STORE_REQUEST_IDS_RECORDS_MAX ||
           batch->commands.len >= (size_t)ex->config.batch_bytes_max + EXEMPT_BYTES_MAX ||
           (request->session->away > 0 && (batch->commands.len >= ex->config.batch_bytes_max ||
                                           batch->work_ns + request->cost.ns > scheduler_batch_ns(&ex->scheduler)));
}

void lanes_decline_for_a_while(struct executor *ex)
{
    ex->transactions->lanes.declines_until_us = exec_now_us(ex) + txn_timeout_us(ex);
}

enum exec_outcome lanes_check(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct exec_session *s = request->session;
    const struct txn_lane *lane = lane_for(ex, request, in);

    if (s->away > 0 && ((!has_session(lane, s) && !PLANT(PLANT_BATCH_OVERTAKES)) ||
                        (lane->open.batch != NULL && is_full(ex, lane->open.batch, request)))) {
        return EXEC_LANE_BUSY;
    }
    if (exec_now_us(ex) < ex->transactions->lanes.declines_until_us || ex->origin != 0 ||
        replica_feature_level(ex->replica) < LEVEL_ONE_SHOT) {
        if (s->is_proxy) {
            proxy_decline_later(s);
        } else {
            queue_make_due(s);
        }
        return EXEC_FOREIGN_KEY;
    }
    return lane->open.batch != NULL && is_full(ex, lane->open.batch, request) ? EXEC_LANE_BUSY : EXEC_UNDECIDED;
}

static void add_slot_cb(void *slots, unsigned slot)
{
    slot_set_add(slots, slot);
}

enum store_status lanes_add(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct txn_lane *lane = lane_for(ex, request, in);
    struct lane_batch *open = &lane->open;

    if (open->batch == NULL) {
        *open = (struct lane_batch){.batch = batch_new(ex), .rules = lanes_rules(ex, lane)};
        if (open->batch == NULL) {
            return STORE_NO_MEMORY;
        }
        open->batch->lane = lane;
        open->batch->is_shared = true;
    }
    request->cost.ns = lane->number == LANE_SLOW ? 0 : request->cost.ns; /* its wait must not fill the window */
    const enum store_status status = batch_add(open->batch, request, in);
    if (status != STORE_OK && list_empty(&open->batch->requests)) {
        batch_free(open->batch);
    }
    if (status != STORE_OK) {
        return status;
    }
    request->session->lane_batch = open->batch->number;
    store_request_each_slot(ex->config.store, in, add_slot_cb, &open->slots);
    if (lane->number == LANE_SLOW && slowness_of(ex, in).has_shard) {
        store_request_each_slot(ex->config.store, in, add_slot_cb, &ex->transactions->lanes.slow_slots[0]);
    }
    if (in->n_watches > 0 && store_request_has_idmp(in)) {
        slot_set_add(&open->slots, 0); /* a transaction that only watches keys has a record there, too */
    }
    return STORE_OK;
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

static void advance(struct executor *ex, struct txn_lane *lane)
{
    if (lane->running.batch != NULL) {
        attempt_advance(ex, lane);
    }
    if (lane->running.batch == NULL && lane->open.batch != NULL) {
        lane->running = lane->open;
        lane->open.batch = NULL;
        queues_wake(&ex->queues);
        attempt_advance(ex, lane);
    }
}

void lanes_poll(struct executor *ex)
{
    struct lanes *lanes = &ex->transactions->lanes;

    for (struct txn_lane *lane = lanes->at; lane < lanes->at + LANES; lane++) {
        advance(ex, lane);
    }
    if (lanes->slow_until_us != 0) {
        forget_marks(ex, lanes);
    }
}

void lanes_batch_ends(struct exec_batch *batch, bool is_freed)
{
    struct txn_lane *lane = batch->lane;

    if (batch == lane->open.batch) {
        lane->open.batch = is_freed ? NULL : batch;
    } else {
        assert(batch == lane->running.batch);
        attempt_batch_ends(batch->executor, lane, is_freed);
        if (lane->number == LANE_SLOW && is_freed && batch->is_applied) {
            age_slots(&batch->executor->transactions->lanes);
        }
        lane->running.batch = is_freed ? NULL : batch;
    }
}

void lanes_route_again(struct executor *ex)
{
    for (struct txn_lane *lane = ex->transactions->lanes.at; lane < ex->transactions->lanes.at + LANES; lane++) {
        if (lane->running.batch != NULL && !lane->running.batch->proposed) {
            batch_route_again(lane->running.batch);
        }
        if (lane->open.batch != NULL) {
            batch_route_again(lane->open.batch);
        }
    }
}
