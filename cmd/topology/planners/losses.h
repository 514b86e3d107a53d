/* Decides which groups of a shard are lost, and what replaces each. The operator confirms that list before the job is
 * submitted, and it never grows by itself. A function that finds an obstacle names it in the job's text. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_LOSSES_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_LOSSES_H

#include "cmd/topology/planners/planner.h"

/* True if every node that has the group waits for its first copy. That happens if the group was added and its bootstrap
 * node is lost: `lockstep group add` then starts it again. */
bool losses_is_awaited(const struct plan *p, const struct region_group *group);
const struct lost_group *losses_find(const struct plan *p, const char *name);
/* Returns the view's index of the node with the newest copy of a group, or view.n if no node has a copy. Nodes that the
 * operator has declared lost don't count. */
unsigned losses_newest_copy(const struct plan *p, const char *name);
/* Adopts the successor that an earlier run has chosen, if any. Only nodes with an old copy report it. */
void losses_adopt_successor(const struct plan *p, struct lost_group *lost);
/* True if an added group must be bootstrapped again before the recovery, since lost groups may have given prefixes to
 * it. If the first group, which records additions, is lost, it is recovered first. The cluster's initial groups, named
 * after regions, can't be bootstrapped again, but nodes keep the files of older copies. */
bool losses_await_addition(struct plan *p);
/* True if it is not known yet whether a group is lost, or what is left of it. */
bool losses_are_unclear(struct plan *p);
/* True if the recovery would give up a node that may be alive. The job's `visit` is that of a running job, or zeros. */
bool losses_await_node(struct plan *p);
/* True if a group is lost and no surviving group has a leader to record the loss. An election may be under way. */
bool losses_lack_leader(const struct plan *p);

/* The origins of merge groups in a recovery of several shards. With one shard, both pointers are NULL. */
struct losses_origins {
    struct origins *successors;   /* the origins of the new merge groups in the shards visited so far */
    const struct origins *living; /* a running group is replaced, too, if its origin here has `differs` set */
};
/* Chooses the lost groups and their successors, and stores them in the job's `visit`. */
void losses_choose(struct plan *plan, const struct losses_origins *origins);

#endif
