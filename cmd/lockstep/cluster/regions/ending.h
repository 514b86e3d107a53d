/* Ends the merge group of a region that is lost or removed, in steps (steps.h):
 *
 *   merge   the other merge groups take all that it has
 *   close   all other groups record its end; nodes retire their copies, and the other merge groups its origin
 *   drop    the nodes restart without it, one after the other */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_ENDING_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_ENDING_H

#include "cmd/lockstep/cluster/regions/steps.h"

struct ending {
    const struct cluster_view *view; /* all pointers are borrowed; the caller looks again before each step */
    const struct regions *regions;
    unsigned timeout_ms;
    char *text; /* LEADER_REPLY_MAX bytes */
    const char *name, *uuid;
};

/* The region of the merge group of this name; NULL: none of its nodes answers. */
const struct region *ending_living_region(const struct regions *regions, const char *name);
/* Does another merge group serve, which would keep the keys? */
bool ending_has_heir(const struct cluster_view *view, const struct regions *regions, const char *name);

/* Does a node say that its copy is of a group of this name that has ended? Then `uuid` is that group's, unless it is
 * NULL. */
bool ending_has_begun(const struct cluster_view *view, const char *name, char uuid[NODE_GROUP_UUID_BYTES]);

/* Has the merge group `into` merged all of the group that ends, as the node at `address` sees both? */
bool ending_is_merged(const struct ending *ending, const struct region_group *into, const struct address *address);
/* The same in more detail. Groups that serve other slots can't merge, until the balancer has aligned them. */
enum ending_progress { ENDING_MERGED, ENDING_UNMERGED, ENDING_OTHER_SLOTS };
enum ending_progress ending_ask(const struct ending *e, const struct region_group *into, const struct address *address);
/* `heir` gets the shares of bounded counters; NULL: sales may be lost, so they freeze. DONE: all nodes that answer have
 * retired their copies. */
enum result ending_close(const struct ending *ending, const struct region_group *heir);
/* DONE: they have dropped them, and the nodes `up` have caught up again. */
enum result ending_drop(const struct ending *ending, const struct nodes_up *up);

#endif
