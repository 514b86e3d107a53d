/* Chooses the shard that coordinates a request (docs/internals/TRANSACTIONS.md). Every choice is correct, so these
 * rules only avoid conflicts and guesses. */
#include "cmd/lockstepd/router/internal.h"

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/util/work_limits.h"
#include "consensus/plant.h"
#include "store/idmp.h"
#include "store/levels.h"
#include "store/transcript.h"

#define RECENT_CREDIT 4u
#define AFFINITY_CREDIT 32u
/* A request with so many shards is *wide*. */
#define WIDE_SHARDS 4

struct named {
    struct router_map *map;
    unsigned first, last, hot; /* slots; STORE_NO_SLOT: there is none */
    unsigned lowest, n_shards;
    bool is_new; /* the request is routed for the first time */
    bool has_shard[STORE_SHARDS_MAX + 1];
};

/* True if requests have used the slot twice lately. One that recurs keeps its place against a few others. */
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

static void slot_cb(void *ctx, unsigned slot)
{
    struct named *n = ctx;
    const unsigned shard = n->map->owners[slot] < STORE_SHARDS_MAX ? n->map->owners[slot] : STORE_SHARDS_MAX;

    n->first = n->first == STORE_NO_SLOT ? slot : n->first;
    n->hot = n->hot == STORE_NO_SLOT && slot != n->last && is_hot(n->map, slot) ? slot : n->hot;
    if (n->is_new && slot != n->last) {
        count_use(n->map, slot);
    }
    n->last = slot;
    n->lowest = shard < n->lowest ? shard : n->lowest;
    n->n_shards += !n->has_shard[shard];
    n->has_shard[shard] = true;
}

static const struct shard *shard_of(const struct routed *r, unsigned number)
{
    return number < STORE_SHARDS_MAX ? shards_get(shards_of(r->queue->router->shards, r->input.to.group), number)
                                     : NULL;
}

/* Pipelines and wide requests make batches that conflict with nearly all others. In one batch they can't, so they go
 * to the lowest shard that their connection has named lately. */
static unsigned follow_affinity(const struct routed *r, const struct named *n)
{
    struct affinity *a = &r->queue->affinity;
    const bool is_bulk = n->n_shards >= WIDE_SHARDS || a->pipelines || r->queue->n_requests > 1;
    const struct shard *shard = shard_of(r, a->shard);

    if (is_bulk && a->credit > 0 && a->shard < n->lowest && shard != NULL && shard->is_led && !shard->is_draining) {
        a->credit--;
    } else {
        a->shard = (uint8_t)n->lowest;
        a->credit = is_bulk ? AFFINITY_CREDIT : 0;
    }
    a->pipelines = n->is_new ? r->queue->n_requests > 1 : a->pipelines;
    return a->shard;
}

/* Returns ROUTER_SEVERAL_SHARDS if the request is for an interactive batch. */
static unsigned choose(const struct routed *r, const struct store_request *in)
{
    struct router_queue *q = r->queue;
    struct group *group = r->input.to.group;
    struct named n = {router_map_of(q->router, group), STORE_NO_SLOT,           STORE_NO_SLOT, STORE_NO_SLOT,
                      .lowest = STORE_SHARDS_MAX,      .is_new = !r->is_counted};
    const enum store_shots shots = store_request_shots(in);
    const bool follows = q->n_sent > 0 && exec_reach_crosses(q->reach) && q->last.group == group;

    if (shots == STORE_SHOTS_UNKNOWN || store_request_bytes(in) > work_limits()->one_shot_bytes ||
        (shots == STORE_SHOTS_SEVERAL && router_has_coordinator(q->router, group))) {
        return ROUTER_SEVERAL_SHARDS;
    }
    store_request_each_slot(group_store(q->router->modules[0].group), in, slot_cb, &n);
    const unsigned common = follow_affinity(r, &n);
    if (follows) { /* one coordinator keeps the order of a pipeline */
        return q->reach == EXEC_REACH_ONE_SHOT ? q->last.shard : ROUTER_SEVERAL_SHARDS;
    }
    /* An idempotency record lies with the first key, and only the coordinator's needs no guess of the reply. A
     * coordinator locks none of its own keys, so a slot that many requests share is best off with its own shard. */
    const unsigned slot = store_request_has_idmp(in) ? n.first : n.hot;
    const unsigned number = slot < KEY_SLOTS ? n.map->owners[slot] : common;
    const struct shard *shard = shard_of(r, number);
    return shard != NULL && shard->level >= STORE_LEVEL_ONE_SHOT && !group_merges(group) &&
                   !PLANT(PLANT_FIRST_COORDINATES)
               ? number
               : ROUTER_SEVERAL_SHARDS;
}

unsigned coordinators_choose(struct routed *r)
{
    struct store_request in;
    struct iovec *words = NULL;
    const unsigned shard = !r->is_widened && routed_read(r, &in, &words) ? choose(r, &in) : ROUTER_SEVERAL_SHARDS;

    free(words);
    r->is_counted = true;
    r->input.head.reach = shard != ROUTER_SEVERAL_SHARDS ? EXEC_REACH_ONE_SHOT : EXEC_REACH_CLUSTER;
    return shard != ROUTER_SEVERAL_SHARDS ? shard : 0;
}
