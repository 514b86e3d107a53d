/* Ends the merge group of a region that is lost or removed, in steps:
 *
 *   merge   the other merge groups take all that it has
 *   close   all other groups record its end; nodes retire their copies, and the other merge groups its origin
 *   drop    the nodes restart without it, one after the other */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_ENDING_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_ENDING_H

#include "cmd/topology/planners/planner.h"

/* Returns the region of the merge group of this name, or NULL if none of its nodes answers. */
const struct region *ending_living_region(const struct regions *regions, const char *name);
/* True if another merge group is serving, and so would keep the keys. */
bool ending_has_recipient(const struct cluster_view *view, const struct regions *regions, const char *name);

/* True if a node reports a copy of an ended group of this name. Then `uuid`, unless it is NULL, gets that group's
 * uuid. */
bool ending_has_begun(const struct cluster_view *view, const char *name, char uuid[NODE_GROUP_UUID_BYTES]);

/* Asks `node` whether the merge group `into` has merged all of the group that ends. Returns ANSWER_OK if so, and
 * ANSWER_OTHER_SLOTS if it can't until the balancer has aligned the two. */
enum answer_kind ending_ask(struct plan *plan, const struct lost_group *ending, const struct region_group *into,
                            uint64_t node);
/* Closes the group. `heir` gets the shares of bounded counters; if it is NULL they freeze, since sales may be lost. The
 * step is done when all nodes that answer have retired their copies. */
enum plan_result ending_close(struct plan *plan, const struct lost_group *ending, const struct region_group *heir);
/* Restarts the nodes without their retired copies. The step is done when all have dropped them and caught up. */
enum plan_result ending_drop_copies(struct plan *plan, const struct lost_group *ending);

#endif
