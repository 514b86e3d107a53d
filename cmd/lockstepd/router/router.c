#include "cmd/lockstepd/router/internal.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/node/shards/idle_links.h"

#define TIMEOUTS 10u
#define LONG_TIMEOUTS 30u /* election timeouts that a request waits with `repeat-writes yes` */
#define LINK_BYTES_MAX ((uint64_t)2 * 1024 * 1024)

uint64_t router_timeout_ms(const struct router *router)
{
    const uint64_t timeouts = node_config(router->config.node)->repeat_writes ? LONG_TIMEOUTS : TIMEOUTS;
    const uint64_t ms = timeouts * replica_election_timeout_ms(group_replica(router->modules[0].group));

    return ms > ROUTER_TIMEOUT_MS_MIN ? ms : ROUTER_TIMEOUT_MS_MIN;
}

struct router_stats *router_stats(struct router *router)
{
    return &router->stats;
}

/* A node whose shard was removed from the list would mistake itself for a node of the first shard. */
bool router_is_retired(const struct router *router)
{
    return shards_own(router->shards) == 0 && shards_is_outside(router->shards) && !PLANT(PLANT_RETIRED_DENIES);
}

/* --- Owners ------------------------------------------------------------------------------------------------------- */

/* Ends the backoff of waiting requests, after slot owners or links have changed. */
static void wake_retries(struct router *router)
{
    for (struct list *l = router->queues.next; l != &router->queues; l = l->next) {
        struct router_queue *q = LIST_OWNER(l, struct router_queue, link);
        if (q->retry_ms != 0 && router_queue_waits(q)) {
            LIST_OWNER(q->next, struct routed, link)->at_ms = router_now_ms(router);
            router_wake(q);
        }
    }
}

static void set_owner(struct router *router, struct router_map *map, unsigned first, unsigned end, unsigned owner)
{
    uint8_t *run = &map->owners[first];

    assert(owner < STORE_SHARDS_MAX);
    router->version += run[0] != owner || memcmp(run, run + 1, end - first - 1) != 0;
    memset(run, (int)owner, end - first);
    map->used |= (uint64_t)1 << owner;
}

bool router_follow_owners(struct router *router, bool is_sharded)
{
    router->is_sharded = is_sharded;
    router->maps = router->maps != NULL ? router->maps : calloc(node_groups(router->config.node), sizeof *router->maps);
    for (unsigned i = 0; router->maps != NULL && i < node_groups(router->config.node); i++) {
        const struct shards *shards = shards_of(router->shards, node_group(router->config.node, i));
        router->maps[i].used = 0;
        for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
            end = shards_run_end(shards, slot);
            set_owner(router, &router->maps[i], slot, end,
                      is_sharded ? shards_owner(shards, slot, NULL) : shards_own(shards));
        }
    }
    wake_retries(router);
    return router->maps != NULL;
}

void router_learn(struct router *router, struct group *group, const struct tunnel_end *end)
{
    struct shards *shards = shards_of(router->shards, group);

    if (end->epoch != 0 && router->is_sharded && !PLANT(PLANT_REFUSAL_UNHEARD)) {
        shards_learn(shards, end->slot, end->owner, end->epoch);
        set_owner(router, router_map_of(router, group), end->slot, end->slot + 1u,
                  shards_owner(shards, end->slot, NULL));
    }
}

bool router_owns(const struct router *router, const struct group *group, unsigned slot)
{
    return slot < KEY_SLOTS && router->maps != NULL &&
           router_map_of(router, group)->owners[slot] == shards_own(router->shards);
}

uint64_t router_shards_of(const struct router *router, const struct group *group)
{
    uint64_t used = 0;

    for (unsigned i = 0; router->maps != NULL && i < node_groups(router->config.node); i++) {
        used |= group == NULL || group == node_group(router->config.node, i) ? router->maps[i].used : 0;
    }
    return used;
}

/* --- Links -------------------------------------------------------------------------------------------------------- */

static bool accept_cb(void *ctx, struct tunnel *tunnel)
{
    const struct router *router = ctx;

    return router->config.accept(router->config.ctx, tunnel);
}

static bool is_linked_cb(void *ctx, struct shard_peer peer)
{
    const struct router *router = ctx;
    const struct shard *shard = shards_get(router->shards, peer.shard);
    bool is_linked = router_is_self(router, peer);

    for (unsigned i = 0; shard != NULL && i < shard->n_members && !is_linked; i++) {
        is_linked = shard->members[i].id == peer.id && shard->members[i].is_linked;
    }
    return is_linked && !router_is_retired(router);
}

static bool has_capacity_cb(void *router, struct shard_peer peer)
{
    return shards_link_bytes(((struct router *)router)->shards, peer) <= LINK_BYTES_MAX;
}

static bool send_cb(void *router, struct shard_peer to, struct iovec frame)
{
    return shards_send(((struct router *)router)->shards, to, &frame, 1);
}

static void keep_cb(void *router, struct shard_peer peer)
{
    idle_links_keep(((struct router *)router)->shards, peer);
}

/* Tells a node whether this one is leaving. A closed link is skipped, since it has no tunnels. If the other node opens
 * a tunnel later, that is refused with TUNNEL_UNFIT. */
static void announce_state(struct router *router, struct shard_peer to)
{
    struct tunnel_frame frame = TUNNEL_FRAME;

    frame.is_leaving = router->has_left;
    if (!idle_links_is_closed(router->shards, to)) {
        (void)send_cb(router, to, (struct iovec){&frame, sizeof frame}); /* fails only if the link is down */
    }
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static struct router *router_of(void *module)
{
    return ((struct router_module *)module)->router;
}

static bool frame_cb(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len)
{
    const struct router_module *m = ctx;

    if (m != m->router->modules ||
        (len >= sizeof(struct tunnel_frame) && frame[offsetof(struct tunnel_frame, probe)] != 0)) {
        return node_choice_receive(m->router, m->group, from, frame, len);
    }
    const bool is_taken = tunnels_receive(m->router->tunnels, from, frame, len);
    if (!is_taken && router_is_self(m->router, from)) { /* a tunnel to this node has no link to close */
        tunnels_unlinked(m->router->tunnels, from);
    }
    return is_taken;
}

static void linked_cb(void *ctx, struct shard_peer peer, bool connected)
{
    if (connected) {
        announce_state(router_of(ctx), peer);
        wake_retries(router_of(ctx));
    } else {
        tunnels_unlinked(router_of(ctx)->tunnels, peer);
    }
}

static void iteration_end_cb(void *ctx)
{
    struct router *router = router_of(ctx);

    router->is_leaving = executor_is_draining(group_executor(router->modules[0].group));
    if (!router->is_leaving || router->has_left || !tunnels_leave(router->tunnels)) {
        return;
    }
    router->has_left = true;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = shards_get(router->shards, number);
        for (unsigned i = 0; shard != NULL && i < shard->n_members; i++) {
            announce_state(router, (struct shard_peer){number, shard->members[i].id});
        }
    }
}

static void tick_cb(void *ctx)
{
    struct router *router = router_of(ctx);
    const uint64_t used = router_shards_of(router, NULL);
    struct shard_peer peer;

    store_request_reader_trim(&router->reader);
    tunnels_tick(router->tunnels);
    if (router->is_leaving) {
        iteration_end_cb(ctx); /* shards may be off by now */
    }
    if (router->maps == NULL) {
        return;
    }
    router->ticks++;
    router->idle_ms_max = idle_links_timeout_ms(router->shards);
    for (struct destination to = {.group = router->modules[0].group}; to.shard < STORE_SHARDS_MAX; to.shard++) {
        const bool is_unlinked = (used >> to.shard & 1) != 0 && !node_choice_make(router, &to, 0, &peer);
        router->unlinked_ms[to.shard] = is_unlinked ? router->unlinked_ms[to.shard] + ROUTER_TICK_MS : 0;
    }
    for (unsigned i = 0; i < node_groups(router->config.node); i++) {
        node_choice_tick(router, node_group(router->config.node, i));
    }
    for (struct list *l = router->queues.next; l != &router->queues; l = l->next) {
        upstreams_tick(LIST_OWNER(l, struct router_queue, link));
    }
}

/* True while shutdown must wait for the router. It does not wait for blocked clients, which may wait for ever. */
static bool is_busy_cb(void *ctx)
{
    const struct router *router = router_of(ctx);
    bool is_busy = router->is_leaving && !router->has_left;

    for (const struct list *l = router->queues.next; l != &router->queues && !is_busy; l = l->next) {
        const struct routed *oldest = routed_oldest(LIST_OWNER(l, struct router_queue, link));
        is_busy = oldest != NULL && (oldest->input.flags & (ROUTER_BLOCKS | ROUTER_HERE)) == 0;
    }
    return is_busy;
}

static void stop_cb(void *ctx)
{
    struct router *router = router_of(ctx);

    tunnels_stop(router->tunnels);
    for (struct list *l = router->queues.next, *next; l != &router->queues; l = next) {
        struct router_queue *q = LIST_OWNER(l, struct router_queue, link);
        next = l->next;
        if (q->ops->describe == NULL) {
            router_queue_close(q);
        }
    }
}

static void free_cb(void *ctx)
{
    struct router *router = router_of(ctx);

    assert(list_empty(&router->queues));
    tunnels_free(router->tunnels);
    buckets_fini(&router->holds.by_key);
    store_request_reader_fini(&router->reader);
    block_pool_fini(&router->spare);
    free(router->reserved);
    free(router->maps);
    free(router);
}

struct router *router_attach(const struct router_config *config)
{
    struct router *router = calloc(1, sizeof *router);
    const struct tunnels_config links = {config->loop,    config->steps, config->timeouts, accept_cb, is_linked_cb,
                                         has_capacity_cb, send_cb,       router,           keep_cb};
    struct tunnels *tunnels = router != NULL ? tunnels_new(&links) : NULL;

    if (tunnels == NULL) {
        free(router);
        return NULL;
    }
    router->config = *config;
    router->shards = node_shards(config->node);
    router->tunnels = tunnels;
    router->version = 1;
    list_init(&router->queues);
    struct router_module *m = router->modules;
    m->module = (struct shards_module){.linked = linked_cb,
                                       .iteration_end = iteration_end_cb,
                                       .tick = tick_cb,
                                       .is_busy = is_busy_cb,
                                       .stop = stop_cb,
                                       .free = free_cb};
    for (struct shards *at = router->shards; at != NULL; at = shards_next(at), m++) {
        m->router = router;
        m->group = shards_group(at);
        m->module.ctx = m;
        m->module.channel = SHARD_CHANNEL_FORWARD;
        m->module.frame = frame_cb;
        shards_attach(at, &m->module);
    }
    return router;
}
