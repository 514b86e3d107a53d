/* Where a member runs: its failure domains. A member that names any records them in its shard's settings, so they are
 * known while it is down. Format: docs/internals/FORMATS.md, section Places. Loop thread only, but for place_own. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_PLACE_H
#define LOCKSTEP_LOCKSTEPD_NODE_PLACE_H

#include <stdio.h>

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/topology/place.h"

#define PLACE_RECORD_PREFIX "place-of-node-"

/* Returns the place that this node's options name. `host` is the host of the node's address. */
static inline struct place place_own(const struct config *config, const char *host)
{
    struct place place = {.pool_nodes = config->pool != NULL ? config->pool_nodes : 0};

    (void)snprintf(place.host, sizeof place.host, "%s", config->host_name != NULL ? config->host_name : host);
    (void)snprintf(place.zone, sizeof place.zone, "%s", config->zone != NULL ? config->zone : "");
    return place;
}

/* Returns the place of a member. `first` is the node's first group. */
struct place place_of(struct group *first, const struct replica_server *member);
/* Like place_of, for the member `id`, whose address has `host`. */
struct place place_of_id(struct group *first, uint64_t id, const char *host);
/* Records this node's place in the settings. Call it periodically, while the group is current. */
void place_publish(struct group *first, const struct config *config);

#endif
