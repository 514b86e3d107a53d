/* Chooses the shard that coordinates a request (docs/internals/TRANSACTIONS.md). Every choice is correct, so these
 * rules only avoid conflicts and guesses.
 *
 * The coordinator is, in this order, the shard of
 *
 * 1. the connection's requests in flight, which keeps their order;
 * 2. the first key, with IDMP: the idempotency record is there, and its reply needs no guess;
 * 3. the lowest slot that this node's requests have used twice lately: requests with one hot key then share batches,
 *    and never lock it;
 * 4. the lowest shard of a pipeline, or for a wide request that of the connection's last four requests: batches of
 *    hundreds of slots would conflict with all others;
 * 5. the request's lowest shard: two shards then have one coordinator, not two. */
#include "base/levels.h"
#include "cmd/lockstepd/router/internal.h"

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/util/work_limits.h"
#include "consensus/plant.h"
#include "store/idmp.h"
#include "store/transcript.h"

#define RECENT_CREDIT 4u
/* A connection's requests keep going to a coordinator after the last one that names its shard. PIPELINE_CREDIT more may
 * follow within one pipeline, and WIDE_CREDIT more if they are wide and are sent one at a time. */
#define PIPELINE_CREDIT 32u
#define WIDE_CREDIT 3u
/* A request with at least this many shards is *wide*. */
#define WIDE_SHARDS 4

struct named {
    struct router_map *map;
    unsigned first, last, hot, lowest; /* each is a slot, or STORE_NO_SLOT */
    unsigned n_shards;
    bool has_shard[STORE_SHARDS_MAX + 1];
};

/* True if requests have used the slot twice lately. A recurring slot keeps its entry despite a few collisions. */
static bool is_hot(const struct router_map *map, unsigned slot)
{
    return map->recent[slot % ROUTER_RECENT_SLOTS].slot == slot && map->recent[slot % ROUTER_RECENT_SLOTS].credit > 1;
}

static void count_use(struct router_map *map, unsigned slot)
{
    struct recent_slot *recent = &map->recent[slot % ROUTER_RECENT_SLOTS];

    if (recent->credit > 0 && recent->slot == slot) {
        recent->credit = RECENT_CREDIT;
    } else if (recent->credit > 1) {
        recent->credit--;
    } else {
        *recent = (struct recent_slot){(uint16_t)slot, 1};
    }
}

/* Returns the slot whose shard has the lower number. `a` may be STORE_NO_SLOT. */
static unsigned lower(const struct router_map *map, unsigned a, unsigned b)
{
    return a == STORE_NO_SLOT || map->owners[b] < map->owners[a] ? b : a;
}

static void slot_cb(void *ctx, unsigned slot)
{
    struct named *n = ctx;
    const unsigned shard = n->map->owners[slot] < STORE_SHARDS_MAX ? n->map->owners[slot] : STORE_SHARDS_MAX;

    n->first = n->first == STORE_NO_SLOT ? slot : n->first;
    n->hot = slot != n->last && is_hot(n->map, slot) ? lower(n->map, n->hot, slot) : n->hot;
    if (slot != n->last) {
        count_use(n->map, slot);
    }
    n->last = slot;
    n->lowest = lower(n->map, n->lowest, slot);
    n->n_shards += !n->has_shard[shard];
    n->has_shard[shard] = true;
}

static const struct shard *shard_of(const struct routed *r, unsigned number)
{
    return number < STORE_SHARDS_MAX ? shards_get(shards_of(r->queue->router->shards, r->input.to.group), number)
                                     : NULL;
}

/* Pipelines and wide requests make batches that conflict with nearly all others. Requests within one batch can't
 * conflict, so these go to the lowest shard that they or their neighbours name. */
static void update_affinity(const struct routed *r, unsigned lowest, bool is_wide)
{
    struct affinity *a = &r->queue->affinity;
    const bool is_first = r->queue->n_requests == 1;

    a->credit = !is_first || a->credit <= WIDE_CREDIT * is_wide ? a->credit : (uint8_t)(WIDE_CREDIT * is_wide);
    if (a->credit > 0 && a->shard < lowest) {
        a->credit--;
    } else {
        *a = (struct affinity){(uint8_t)lowest, PIPELINE_CREDIT};
    }
}

/* With IDMP, the first key's shard coordinates: it stores the idempotency record, and any other coordinator would have
 * to guess the reply. Otherwise a hot slot's shard is preferred, since a coordinator locks none of its own keys. */
void coordinators_note(struct routed *r, const struct store_request *in)
{
    const struct router *router = r->queue->router;
    struct named n = {router_map_of(router, r->input.to.group),
                      STORE_NO_SLOT,
                      STORE_NO_SLOT,
                      STORE_NO_SLOT,
                      STORE_NO_SLOT,
                      .n_shards = 0};

    store_request_each_slot(group_store(router->modules[0].group), in, slot_cb, &n);
    const unsigned bound = store_request_has_idmp(in) || work_limits()->first_key_coordinates ? n.first : n.hot;
    r->choice = (struct choice){true, bound != STORE_NO_SLOT, (uint16_t)(bound != STORE_NO_SLOT ? bound : n.lowest)};
    if (n.lowest != STORE_NO_SLOT) {
        update_affinity(r, n.map->owners[n.lowest], n.n_shards >= WIDE_SHARDS);
    }
}

static bool has_one_shots(const struct shard *shard)
{
    return shard != NULL && shard->level >= LEVEL_ONE_SHOT && !PLANT(PLANT_FIRST_COORDINATES);
}

/* Returns the coordinator's shard, or ROUTER_SEVERAL_SHARDS if the request is for an interactive batch. */
static unsigned choose(struct routed *r, const struct store_request *in)
{
    const struct router_queue *q = r->queue;
    struct group *group = r->input.to.group;
    const enum store_shots shots = store_request_shots(in);

    if (shots == STORE_SHOTS_UNKNOWN || store_request_bytes(in) > work_limits()->one_shot_bytes ||
        group_merges(group) || (shots == STORE_SHOTS_SEVERAL && router_has_coordinator(q->router, group))) {
        return ROUTER_SEVERAL_SHARDS;
    }
    if (!r->choice.is_made) {
        coordinators_note(r, in);
    }
    if (q->n_sent > 0 && exec_reach_crosses(q->reach) && q->last.group == group) { /* that keeps a pipeline's order */
        return q->reach == EXEC_REACH_ONE_SHOT ? q->last.shard : ROUTER_SEVERAL_SHARDS;
    }
    const unsigned own =
        r->choice.slot < KEY_SLOTS ? router_owner(q->router, group, r->choice.slot) : ROUTER_SEVERAL_SHARDS;
    const struct shard *common = shard_of(r, q->affinity.shard);
    if (!r->choice.is_bound && q->affinity.shard < own && own < STORE_SHARDS_MAX && r->refused_ms == 0 &&
        has_one_shots(common) && common->is_led && !common->is_draining) {
        return q->affinity.shard;
    }
    return has_one_shots(shard_of(r, own)) ? own : ROUTER_SEVERAL_SHARDS;
}

unsigned coordinators_choose(struct routed *r)
{
    struct store_request in;
    struct iovec *words = NULL;
    const unsigned shard = !r->is_widened && routed_read(r, &in, &words) ? choose(r, &in) : ROUTER_SEVERAL_SHARDS;

    free(words);
    r->input.head.reach = shard != ROUTER_SEVERAL_SHARDS ? EXEC_REACH_ONE_SHOT : EXEC_REACH_CLUSTER;
    return shard != ROUTER_SEVERAL_SHARDS ? shard : 0;
}
