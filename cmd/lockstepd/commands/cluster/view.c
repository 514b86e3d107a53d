#include "cmd/lockstepd/commands/cluster/view.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/console/cluster_state.h"
#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/node/shards/places.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/redirect.h"

/* True if the member is reported as healthy. A follower reports a disconnected member only after STATE_DOWN_S, because
 * the follower serves clients before all of its links are up. */
static bool is_healthy(struct sessions *owner, const struct replica_info *info, const struct member *m)
{
    const struct overview_node *known = overview_find(owner->services->overview, m->id);
    const uint64_t silent_ms = known != NULL && known->silent_ms != 0 ? uv_now(owner->loop) - known->silent_ms : 0;

    return m->self || m->leader || m->connected || (info->role != REPLICA_LEADER && silent_ms / 1000 < STATE_DOWN_S);
}

/* Describes this node's own shard. Only the leader knows the offsets of all members. */
static void take_own(struct cluster_shard *to, const struct session *s, struct replica_info *info)
{
    struct node *node = s->owner->node;
    struct member members[REPLICA_SERVERS_MAX];

    to->n_nodes = primary_members(node, info, members);
    to->term = info->term;
    to->is_led = info->leader != 0;
    for (unsigned i = 0; i < to->n_nodes; i++) {
        struct member *m = &members[i];
        struct cluster_node *n = &to->nodes[i];
        member_replace_wildcard(m, s->conn);
        *n = (struct cluster_node){.port = redirect_port_here(s, m),
                                   .peer_port = m->peer_port,
                                   .offset = m->match,
                                   .is_self = m->self,
                                   .is_healthy = is_healthy(s->owner, info, m)};
        memcpy(n->host, m->host, sizeof n->host);
        const struct place place =
            m->self ? place_own(s->owner->config, m->host) : place_of_id(s->owner->first_group, m->id, m->host);
        memcpy(n->zone, place.zone, sizeof n->zone);
        member_name(node, m->id, n->name);
        to->primary = m->primary ? n : to->primary;
    }
}

static void take_other(struct cluster_shard *to, const struct shards *shards, const struct shard *shard)
{
    const struct shard_member *contact = redirect_contact(shard);

    to->n_nodes = shard->n_members;
    to->term = shard->term;
    to->is_led = shard->is_led;
    for (unsigned i = 0; i < to->n_nodes; i++) {
        const struct shard_member *m = &shard->members[i];
        struct cluster_node *n = &to->nodes[i];
        *n = (struct cluster_node){.port = redirect_port_at(m), .peer_port = m->peer_port, .is_healthy = m->is_linked};
        memcpy(n->host, m->host, sizeof n->host);
        const struct place *place = shards_place(shards, (struct shard_peer){shard->number, m->id});
        if (place != NULL) {
            memcpy(n->zone, place->zone, sizeof n->zone);
        }
        member_name_in(shard->uuid, m->id, n->name);
        to->primary = m == contact ? n : to->primary;
    }
}

/* Returns the shard with this number, or NULL if it is hidden from clients or is this node's own. */
static const struct shard *other_shard(const struct session *s, unsigned number)
{
    const struct shards *shards = s->owner->shards;
    const struct shard *shard = shards_are_on(shards) && number != shards_own(shards) && redirect_names_shards(s)
                                    ? shards_get(shards, number)
                                    : NULL;

    return shard != NULL && shard->n_members > 0 ? shard : NULL;
}

struct cluster_view *cluster_view_new(const struct session *s)
{
    const struct shards *shards = s->owner->shards;
    const unsigned own = shards_own(shards);
    uint8_t places[STORE_SHARDS_MAX];
    unsigned n = 1;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        n += other_shard(s, number) != NULL;
    }
    struct cluster_view *view = calloc(1, sizeof *view + n * sizeof view->shards[0]);
    if (view == NULL) {
        return NULL;
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *other = other_shard(s, number);
        places[number] = (uint8_t)view->n_shards;
        if (other != NULL) {
            take_other(&view->shards[view->n_shards++], shards, other);
        } else if (number == own) {
            take_own(&view->shards[view->n_shards++], s, &view->info);
        }
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        places[number] = other_shard(s, number) != NULL ? places[number] : places[own];
    }
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        view->owners[slot] = n > 1 ? places[shards_owner(shards, slot, NULL)] : 0;
        view->shards[view->owners[slot]].n_slots++;
    }
    return view;
}

unsigned cluster_range_end(const struct cluster_view *view, unsigned first)
{
    unsigned last = first;

    while (last + 1 < KEY_SLOTS && view->owners[last + 1] == view->owners[first]) {
        last++;
    }
    return last;
}
