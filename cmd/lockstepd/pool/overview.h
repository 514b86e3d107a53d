/* All that the pool knows, as the planner's input and as the reply to LOCKSTEP SHARD HOSTS. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_OVERVIEW_H
#define LOCKSTEP_LOCKSTEPD_POOL_OVERVIEW_H

#include "cmd/lockstepd/pool/forming.h"
#include "cmd/lockstepd/pool/roster.h"
#include "cmd/lockstepd/pool/poll.h"
#include "cmd/topology/planners/fleet.h"

/* A host drains while the first shard has the setting with this prefix and its name. */
#define POOL_DRAINING_PREFIX "pool-draining-"

struct pool_overview {
    struct gate *gate;
    struct roster roster;
    struct pool_poll poll;
    char waits[400]; /* why a member that must move can't, or "" if there is no such member */
};

/* Returns the report of the shard that has, or is about to have, a member at this address, or NULL if none has. */
const struct pool_poll_report *pool_overview_claimant(const struct pool_overview *o,
                                                      const struct config_member *address);
/* What has become of a member that has no leader. */
enum pool_membership {
    POOL_MAY_BE_MEMBER,
    POOL_IS_REMOVED,      /* its shard's leader has just said so */
    POOL_SHARD_IS_UNKNOWN /* no shard of the cluster has its address */
};
enum pool_membership pool_overview_membership(const struct pool_overview *o, const struct pool_notice *notice);
/* Keeps the nodes in the roster that are copying a shard: they are silent, and have not recorded their places. */
void pool_overview_keep_arriving(struct pool_overview *o);
/* Gives the planner's input, for free(). The `owner` of a waiting node is its struct roster_node, until the roster
 * changes. Returns NULL if memory is exhausted or there are too many hosts. */
struct fleet *pool_overview_fleet(const struct pool_overview *o);
void pool_overview_write(const struct pool_overview *o, const struct fleet *fleet, struct resp_buffer *out);

#endif
