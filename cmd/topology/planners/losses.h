/* Which groups of a shard are lost, and what becomes of each. The operator confirms that before the job is submitted,
 * and it never grows by itself. Where a function finds an obstacle, the job's text names it. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_LOSSES_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_LOSSES_H

#include "cmd/topology/planners/planner.h"

/* True if every node that has the group waits for its first copy. That happens if the group was added and its bootstrap
 * node is lost: `lockstep group add` then starts it again. */
bool losses_is_awaited(const struct plan *p, const struct region_group *group);
const struct lost_group *losses_find(const struct plan *p, const char *name);
/* The node with the newest copy of a group, except those that are not to be used; view.n: nobody has a copy. */
unsigned losses_newest_copy(const struct plan *p, const char *name);
/* An earlier run may have chosen the new group: then that one counts. Only nodes with an old copy name it. */
void losses_adopt_successor(const struct plan *p, struct lost_group *lost);
/* A group that was added has to begin again first: the lost groups may have given prefixes to it. But its records are
 * in the first group. If that one is lost, it comes first. The groups with which the cluster began have the names of
 * regions. They can't begin again, but nodes keep the files of older copies. */
bool losses_await_addition(struct plan *p);
/* True if it is not known yet whether a group is lost, or what is left of it. */
bool losses_are_unclear(struct plan *p);
/* True if the recovery would give up a node that may be alive. The job's `visit` is that of a running job, or zeros. */
bool losses_await_node(struct plan *p);
/* True if a group is lost and no surviving group has a leader to record the loss. An election may be under way. */
bool losses_lack_leader(const struct plan *p);

/* Of a recovery in several shards; otherwise both are NULL. */
struct losses_origins {
    struct origins *successors;   /* of merge groups, in the shards that were visited */
    const struct origins *living; /* groups that differ here are replaced, although they run */
};
/* Fills in the job's `visit`. */
void losses_choose(struct plan *plan, const struct losses_origins *origins);

#endif
