/* Which node of a shard gets the requests. While somebody waits for a shard, its nodes are probed. Each answers with a
 * number that changes whenever its replica is confirmed to be current. A node has *stalled* if that number has stood
 * still for an election timeout in which another node's has changed. So one rule covers a node that hangs, is cut off
 * from this node or from its leader, or does not apply its log. An election, or a pause of this node, blames nobody.
 * The answer also says whether the node's own shard judges it to be slow. */
#include "cmd/lockstepd/router/internal.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/shards/idle_links.h"
#include "cmd/lockstepd/node/shards/places.h"
#include "consensus/health/health.h"

#define AVOID_MS 1000u
#define PROBES_PER_TIMEOUT 4u
#define STALL_MS_MIN (3 * ROUTER_TICK_MS)

enum { PROBE_ASKS = 1, PROBE_ANSWERS };
enum {
    RANK_UNUSABLE,
    RANK_STALLED,
    RANK_AVOIDED,
    RANK_SLOW,
    RANK_LEADER,
    RANK_FOLLOWER,
    RANK_NEAR_LEADER,
    RANK_NEAR_FOLLOWER,
    RANK_ZONE_LEADER,
    RANK_ZONE_FOLLOWER,
    RANK_SELF
};

struct wire_probe {
    struct tunnel_frame head;
    uint64_t progress;
    uint64_t is_slow; /* older versions don't send this field */
};

static const struct shard *shard_in(const struct router *router, const struct group *group, unsigned number)
{
    return shards_get(shards_of(router->shards, group), number);
}

/* Returns the health record of a node, or NULL if it is not a member of a listed shard. */
static struct node_health *health_of(const struct router *router, const struct group *group, struct shard_peer peer)
{
    const struct shard *shard = router->maps != NULL ? shard_in(router, group, peer.shard) : NULL;

    for (unsigned i = 0; shard != NULL && i < shard->n_members; i++) {
        if (shard->members[i].id == peer.id) {
            struct node_health *health = &router_map_of(router, group)->health[peer.shard][i];
            *health = health->id == peer.id ? *health : (struct node_health){.id = peer.id};
            return health;
        }
    }
    return NULL;
}

static bool has_stalled(const struct node_health *health, struct group *group)
{
    return health != NULL && health->stalled_ms > STALL_MS_MIN &&
           health->stalled_ms > replica_election_timeout_ms(group_replica(group));
}

/* --- Probes ------------------------------------------------------------------------------------------------------- */

static bool send_probe(struct router *router, struct group *group, struct shard_peer to, uint8_t kind)
{
    const bool is_working = executor_uses_store(group_executor(group)); /* a long command does not count as a stall */
    const enum health own = replica_health(group_replica(group), router_self(router).id).health;
    struct wire_probe probe = {TUNNEL_FRAME, is_working ? group_now_us(group) : replica_fresh_us(group_replica(group)),
                               health_is_slow(own) || own == HEALTH_HUNG_DISK};

    probe.head.probe = kind;
    return shards_send(shards_of(router->shards, group), to, &(struct iovec){&probe, sizeof probe}, 1);
}

bool node_choice_receive(struct router *router, struct group *group, struct shard_peer from, const uint8_t *frame,
                         size_t len)
{
    struct node_health *health = health_of(router, group, from);
    struct wire_probe probe = {0};

    if (len < offsetof(struct wire_probe, is_slow)) {
        return false;
    }
    memcpy(&probe, frame, len < sizeof probe ? len : sizeof probe);
    if (health != NULL && !router_is_self(router, from)) {
        health->is_slow = probe.is_slow != 0;
    }
    if (probe.head.probe == PROBE_ASKS) {
        (void)send_probe(router, group, from, PROBE_ANSWERS);
    } else if (health != NULL && probe.progress != health->progress) {
        health->progress = probe.progress;
        health->has_advanced = true;
        health->stalled_ms = 0;
    }
    return true;
}

/* Probes a shard's nodes. `elapsed_ms` is the time since the last probe, or 0 if there was none. Nodes of protocol 0
 * are not probed, and never count as stalled. */
static void probe_shard(struct router *router, struct group *group, unsigned number, uint32_t elapsed_ms)
{
    const struct shard *shard = shard_in(router, group, number);
    struct router_map *map = router_map_of(router, group);
    bool is_alive = false;

    for (unsigned i = 0; shard != NULL && i < shard->n_members; i++) {
        is_alive = is_alive || map->health[number][i].has_advanced;
    }
    for (unsigned i = 0; shard != NULL && i < shard->n_members; i++) {
        const struct shard_peer peer = {number, shard->members[i].id};
        struct node_health *health = health_of(router, group, peer);
        assert(health != NULL);
        if (shards_is_legacy(router->shards, peer) || !send_probe(router, group, peer, PROBE_ASKS)) {
            health->stalled_ms = 0;
        } else if (is_alive && !health->has_advanced && !has_stalled(health, group)) {
            health->stalled_ms += elapsed_ms;
        }
        health->has_advanced = false;
        map->awaited |= (uint64_t)(health->stalled_ms > 0 || health->is_slow)
                        << number; /* keep probing until it recovers */
    }
    map->probed |= (uint64_t)1 << number;
}

bool node_choice_await(struct router *router, struct group *group, struct shard_peer peer)
{
    struct router_map *map = router_map_of(router, group);
    struct shard_peer best;

    map->awaited |= (uint64_t)1 << peer.shard;
    if ((map->probed >> peer.shard & 1) == 0) {
        probe_shard(router, group, peer.shard, 0);
    }
    return has_stalled(health_of(router, group, peer), group) &&
           node_choice_make(router, &(struct destination){.group = group, .shard = peer.shard}, 0, &best) &&
           !has_stalled(health_of(router, group, best), group);
}

bool node_choice_open_link(const struct routed *r, struct shard_peer peer)
{
    struct router *router = r->queue->router;

    if (idle_links_is_open(router->shards, peer)) {
        return true;
    }
    idle_links_keep(router->shards, peer);
    if (r->refused_ms != 0 && router_now_ms(router) - r->refused_ms >= ROUTER_TICK_MS) {
        (void)node_choice_await(router, r->input.to.group, peer); /* if it hangs, another node is chosen */
    }
    return false;
}

bool node_choice_is_slow(struct router *router, struct group *group, struct shard_peer peer)
{
    const struct node_health *health = health_of(router, group, peer);
    struct shard_peer best;

    return health != NULL && health->is_slow &&
           node_choice_make(router, &(struct destination){.group = group, .shard = peer.shard}, 0, &best) &&
           (health = health_of(router, group, best)) != NULL && !health->is_slow;
}

void node_choice_tick(struct router *router, struct group *group)
{
    struct router_map *map = router_map_of(router, group);
    const uint32_t ticks =
        1 + (replica_election_timeout_ms(group_replica(group)) - 1) / (PROBES_PER_TIMEOUT * ROUTER_TICK_MS);
    const uint64_t awaited = map->awaited;

    if (router->ticks % ticks != 0) {
        return;
    }
    map->awaited = map->probed = 0;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if ((awaited >> number & 1) != 0) {
            probe_shard(router, group, number, ticks * ROUTER_TICK_MS);
        }
    }
}

/* --- Choosing ----------------------------------------------------------------------------------------------------- */

bool node_choice_blames_node(enum exec_outcome outcome)
{
    return outcome == EXEC_NO_LEADER || outcome == EXEC_DISPUTED || outcome == EXEC_NO_GROUP;
}

void node_choice_avoid(struct router *router, struct group *group, struct shard_peer peer)
{
    struct node_health *health = health_of(router, group, peer);

    if (health != NULL) {
        health->avoid_until_ms = router_now_ms(router) + AVOID_MS;
    }
}

static unsigned rank_of(const struct router *router, struct group *group, struct shard_peer peer, unsigned if_healthy)
{
    const struct node_health *health = health_of(router, group, peer);

    if (if_healthy == RANK_SELF ? router->is_leaving : tunnels_peer_state(router->tunnels, peer).is_leaving) {
        return RANK_UNUSABLE;
    }
    if (has_stalled(health, group)) {
        return RANK_STALLED;
    }
    if (health != NULL && health->avoid_until_ms > router_now_ms(router)) {
        return RANK_AVOIDED;
    }
    return health != NULL && health->is_slow ? RANK_SLOW : if_healthy;
}

static const char *own_region(const struct router *router)
{
    const struct shard *own = shards_get(router->shards, shards_own(router->shards));

    for (unsigned i = 0; own != NULL && i < own->n_members; i++) {
        if (own->members[i].id == router_self(router).id) {
            return own->members[i].region;
        }
    }
    return "";
}

static bool is_in_own_zone(const struct router *router, struct shard_peer peer)
{
    const char *zone = node_config(shards_node(router->shards))->zone;
    const struct place *place = zone != NULL ? shards_place(router->shards, peer) : NULL;

    return place != NULL && strcmp(place->zone, zone) == 0;
}

/* Links and regions come from the first group's directory. In another group's, only nodes that run it are linked. */
bool node_choice_make(struct router *router, const struct destination *to, uint64_t spread, struct shard_peer *peer)
{
    struct shard_peer best[REPLICA_SERVERS_MAX + 1];

    best[0] = router_self(router);
    unsigned n = 1,
             best_rank = to->shard == best[0].shard ? rank_of(router, to->group, best[0], RANK_SELF) : RANK_UNUSABLE;
    const struct shard *shard = best_rank != RANK_SELF ? shards_get(router->shards, to->shard) : NULL;
    const struct shard *in_group = shard != NULL ? shard_in(router, to->group, to->shard) : NULL;
    for (unsigned i = 0; in_group != NULL && i < shard->n_members; i++) {
        const struct shard_peer name = {to->shard, shard->members[i].id};
        if (!shard->members[i].is_linked || !in_group->members[i].is_linked || router_is_self(router, name)) {
            continue;
        }
        const bool is_near = strcmp(shard->members[i].region, own_region(router)) == 0;
        if (!is_near && shard->members[i].region[0] != '\0' && group_merges(to->group)) {
            continue; /* that node serves the merge group of its own region */
        }
        const unsigned place = !is_near                       ? RANK_LEADER
                               : is_in_own_zone(router, name) ? RANK_ZONE_LEADER
                                                              : RANK_NEAR_LEADER;
        const unsigned rank = rank_of(router, to->group, name, place + (name.id != in_group->leader));
        if (rank >= best_rank) {
            n = rank > best_rank ? 0 : n;
            best[n++] = name;
            best_rank = rank;
        }
    }
    *peer = best[(spread * UINT64_C(0x9e3779b97f4a7c15) >> 32) % n];
    return best_rank != RANK_UNUSABLE && !router_is_retired(router);
}
