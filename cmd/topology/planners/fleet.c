/* The planner takes the first kind of step that is possible:
 *
 * 1. Cancel a replacement whose new node is dead, or replace a dead member.
 * 2. Replace a member of a draining host.
 * 3. Move a member away from others of its shard, on its host or in its zone.
 * 4. While no member is down, move one from the host that uses the largest share of its nodes.
 *
 * Steps 3 and 4 lower the crowding, or keep it and lower the differences between hosts, so they end. They need a
 * shard with all members up. Among the new nodes that its rules allow, the planner prefers, in this order: a zone
 * with fewer members of the shard, memory for the shard's limit, and an emptier host. */
#include "cmd/topology/planners/fleet.h"

#include <assert.h>

/* The high bits of the score by which `crowding` rates a placement. The lower bits count the other members on the same
 * host and in the same zone. */
#define HOST_DECIDES (1u << 17)
#define ZONE_DECIDES (1u << 16)
/* Nodes count as the same size if their memory differs by at most 1/MEMORY_TOLERANCE. */
#define MEMORY_TOLERANCE 64u

enum reason { IS_DEAD, IS_DRAINED, IS_CROWDED, IS_UNEVEN };

unsigned fleet_host(struct fleet *p, const struct place *place)
{
    unsigned i = 0;

    while (i < p->n_hosts && strcmp(p->hosts[i].place.host, place->host) != 0) {
        i++;
    }
    if (i == FLEET_HOSTS_MAX) {
        return i;
    }
    struct place *known = &p->hosts[i].place;
    if (i == p->n_hosts) {
        p->hosts[p->n_hosts++] = (struct fleet_host){.place = *place};
    }
    if (known->zone[0] == '\0') {
        memcpy(known->zone, place->zone, sizeof known->zone);
    }
    known->pool_nodes = place->pool_nodes > known->pool_nodes ? place->pool_nodes : known->pool_nodes;
    return i;
}

static bool is_leaving(const struct fleet_shard *s, const struct fleet_node *member)
{
    return s->is_replacing && member->id == s->leaving;
}

/* Counts each host's members and transfers, and numbers the zones. A host without a zone is a zone of its own. */
static void count(struct fleet *p)
{
    for (struct fleet_host *h = p->hosts; h < p->hosts + p->n_hosts; h++) {
        h->n_members = h->n_transfers = h->zone = 0;
        while (&p->hosts[h->zone] != h &&
               (h->place.zone[0] == '\0' || strcmp(p->hosts[h->zone].place.zone, h->place.zone) != 0)) {
            h->zone++;
        }
    }
    for (const struct fleet_shard *s = p->shards; s < p->shards + STORE_SHARDS_MAX; s++) {
        for (const struct fleet_node *m = s->members; m < s->members + s->n; m++) {
            p->hosts[m->host].n_members += m->is_pooled && !is_leaving(s, m);
            p->hosts[m->host].n_transfers += s->is_replacing && (m->leads || m->id == s->arriving);
        }
    }
}

/* --- Choosing a node ---------------------------------------------------------------------------------------------- */

/* How crowded `member` would be on `host`. Only the first `n_placed` members have hosts. */
static unsigned crowding(const struct fleet *p, const struct fleet_shard *s, unsigned n_placed,
                         const struct fleet_node *member, unsigned host)
{
    unsigned size = 0, on_host = 0, in_zone = 0;

    for (const struct fleet_node *m = s->members; m < s->members + s->n; m++) {
        const bool is_peer = strcmp(m->region, member->region) == 0 && !is_leaving(s, m);
        const bool counts = m != member && m < s->members + n_placed && !is_leaving(s, m);
        size += is_peer;
        on_host += counts && m->host == host;
        in_zone += counts && is_peer && p->hosts[m->host].zone == p->hosts[host].zone;
    }
    return (on_host > 0 && 2 * (on_host + 1) >= size ? HOST_DECIDES : 0) |
           (in_zone > 0 && 2 * (in_zone + 1) >= size ? ZONE_DECIDES : 0) | on_host << 8 | in_zone;
}

static int64_t share_difference(const struct fleet_host *a, int more_a, const struct fleet_host *b, int more_b)
{
    return ((int64_t)a->n_members + more_a) * b->place.pool_nodes -
           ((int64_t)b->n_members + more_b) * a->place.pool_nodes;
}

static bool holds(const struct fleet_node *node, uint64_t bytes)
{
    return node->bytes + node->bytes / MEMORY_TOLERANCE >= bytes;
}

struct choice {
    struct fleet_node *node;
    unsigned crowding;
};

/* True if `a` is a better choice than `b`. A host's lowest ports are used first, since clients and seeds name them. */
static bool is_better(const struct fleet *p, const struct fleet_shard *s, struct choice a, struct choice b)
{
    const struct fleet_host *ha = &p->hosts[a.node->host], *hb = &p->hosts[b.node->host];
    const int64_t order[] = {(int64_t)a.crowding - b.crowding,
                             holds(b.node, s->limit_bytes) - holds(a.node, s->limit_bytes),
                             share_difference(ha, 1, hb, 1), (int64_t)ha->n_transfers - hb->n_transfers,
                             ha == hb ? (int64_t)a.node->port - b.node->port : 0};
    size_t i = 0;

    while (i + 1 < sizeof order / sizeof *order && order[i] == 0) {
        i++;
    }
    return order[i] < 0;
}

static struct choice choose(struct fleet *p, const struct fleet_shard *s, unsigned n_placed,
                            const struct fleet_node *member)
{
    struct choice best = {0};

    for (struct fleet_node *node = p->nodes; node < p->nodes + p->n_nodes; node++) {
        if (node->is_taken || p->hosts[node->host].is_draining || strcmp(node->region, member->region) != 0 ||
            !holds(node, s->data_bytes)) {
            continue;
        }
        const struct choice one = {node, crowding(p, s, n_placed, member, node->host)};
        if (one.crowding < HOST_DECIDES && (best.node == NULL || is_better(p, s, one, best))) {
            best = one;
        }
    }
    return best;
}

const struct fleet_node *fleet_form(struct fleet *p, struct fleet_shard *s)
{
    const unsigned n = s->n;

    s->n = 0;
    count(p);
    s->n = n;
    for (struct fleet_node *m = s->members; m < s->members + n; m++) {
        struct fleet_node *node = choose(p, s, (unsigned)(m - s->members), m).node;
        if (node == NULL) {
            s->n = 0;
            return m;
        }
        *m = *node;
        m->is_pooled = node->is_taken = true;
        p->hosts[m->host].n_members++;
    }
    return NULL;
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

static bool is_whole(const struct fleet_shard *s)
{
    bool is = !s->is_stale;

    for (const struct fleet_node *m = s->members; m < s->members + s->n; m++) {
        is = is && m->state == FLEET_UP;
    }
    return is;
}

/* True if `m` may be replaced for this reason. During a replacement, only its new node can be replaced. */
static bool is_candidate(const struct fleet *p, const struct fleet_shard *s, const struct fleet_node *m,
                         enum reason reason)
{
    const bool is_drained = p->hosts[m->host].is_draining;

    if (s->is_stale || (s->is_replacing && (m->id != s->arriving || reason != IS_DEAD))) {
        return false;
    }
    return reason == IS_DEAD      ? m->state == FLEET_DEAD || (is_drained && m->state == FLEET_DOWN)
           : reason == IS_DRAINED ? is_drained
                                  : m->is_pooled && is_whole(s);
}

/* True if the move lowers either the crowding or the differences between hosts, which ensures that the moves end. */
static bool is_worthwhile(const struct fleet *p, const struct fleet_shard *s, const struct fleet_node *m,
                          struct choice choice, enum reason reason)
{
    const unsigned now = crowding(p, s, s->n, m, m->host);

    return holds(choice.node, s->limit_bytes) &&
           (reason == IS_CROWDED ? choice.crowding < now
                                 : choice.crowding == now &&
                                       share_difference(&p->hosts[m->host], -1, &p->hosts[choice.node->host], 1) >= 0);
}

static bool may_transfer(const struct fleet *p, const struct fleet_shard *s, const struct fleet_node *to)
{
    bool may = p->hosts[to->host].n_transfers < FLEET_TRANSFERS_MAX;

    for (const struct fleet_node *m = s->members; m < s->members + s->n; m++) {
        may = may && (!m->leads || p->hosts[m->host].n_transfers < FLEET_TRANSFERS_MAX);
    }
    return may;
}

/* True if `a` should move before `b`. The fullest host comes first, and within it the highest port. */
static bool is_more_urgent(const struct fleet *p, const struct fleet_node *a, const struct fleet_node *b)
{
    const int64_t fuller = share_difference(&p->hosts[a->host], 0, &p->hosts[b->host], 0);

    return fuller > 0 || (fuller == 0 && a->port > b->port);
}

struct search {
    struct fleet_step step, stuck;
    bool is_held_up; /* a step waits for other transfers */
};

static void consider(struct fleet *p, struct fleet_step step, enum reason reason, struct search *search)
{
    const struct fleet_shard *s = &p->shards[step.shard];

    if (!is_candidate(p, s, step.member, reason) ||
        (search->step.member != NULL &&
         (reason != IS_UNEVEN || !is_more_urgent(p, step.member, search->step.member)))) {
        return;
    }
    const struct choice choice = choose(p, s, s->n, step.member);
    if (choice.node == NULL) {
        search->stuck = search->stuck.member == NULL && reason <= IS_DRAINED ? step : search->stuck;
    } else if (reason <= IS_DRAINED || is_worthwhile(p, s, step.member, choice, reason)) {
        const bool may = may_transfer(p, s, choice.node);
        step.node = choice.node;
        search->step = may ? step : search->step;
        search->is_held_up = search->is_held_up || !may;
    }
}

static void begin(struct fleet *p, const struct fleet_step *step)
{
    struct fleet_shard *s = &p->shards[step->shard];

    assert(s->n <= REPLICA_SERVERS_MAX);
    step->node->is_taken = s->is_stale = s->is_replacing = true;
    s->leaving = step->member->id;
    s->arriving = 0;
    s->members[s->n] = *step->node;
    s->members[s->n++].is_pooled = true;
}

/* Returns the new node of a replacement if it is dead while the old one is still a member. It blocks the shard's
 * steps. */
static const struct fleet_node *find_failed(const struct fleet_shard *s)
{
    const struct fleet_node *failed = NULL;
    bool has_old = false;

    for (const struct fleet_node *m = s->members; s->is_replacing && !s->is_stale && m < s->members + s->n; m++) {
        failed = m->id == s->arriving && m->state == FLEET_DEAD ? m : failed;
        has_old = has_old || is_leaving(s, m);
    }
    return has_old ? failed : NULL;
}

struct fleet_step fleet_next(struct fleet *p)
{
    struct search search = {0};
    bool are_all_whole = true;

    count(p);
    for (struct fleet_shard *s = p->shards; s < p->shards + STORE_SHARDS_MAX; s++) {
        const struct fleet_node *failed = find_failed(s);
        if (failed != NULL) {
            s->is_stale = true;
            return (struct fleet_step){.shard = (unsigned)(s - p->shards), .member = failed, .cancels = true};
        }
        are_all_whole = are_all_whole && (s->is_replacing || is_whole(s));
    }
    /* Hosts are evened out last of all, since every other move changes their shares. */
    const enum reason last = are_all_whole ? IS_UNEVEN : IS_CROWDED;
    for (enum reason reason = IS_DEAD; reason <= last && search.step.member == NULL; reason++) {
        for (unsigned i = 0; i < STORE_SHARDS_MAX && (reason < IS_UNEVEN || !search.is_held_up); i++) {
            for (const struct fleet_node *m = p->shards[i].members; m < p->shards[i].members + p->shards[i].n; m++) {
                consider(p, (struct fleet_step){.shard = i, .member = m}, reason, &search);
            }
        }
    }
    if (search.step.member == NULL) {
        return search.stuck;
    }
    begin(p, &search.step);
    return search.step;
}
