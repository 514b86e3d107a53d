/* What a node does about merge groups that were lost or have ended (successors.h; docs/internals/MERGE.md, Lost
 * regions). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_ENDINGS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_ENDINGS_H

#include "cmd/lockstepd/node/node.h"

/* Call periodically. Each merge group that this node leads retires the origins of lost or ended groups. This depends
 * only on the replicated records, so it also happens if the node has replaced or dropped its replica, or never had one.
 * A group whose region has no nodes left stops executing clients' commands. The first group's leader proposes who gets
 * the shares of removed groups. */
void endings_tick(struct node *node);

/* True if the merge groups can track one more origin: that of `uuid`, for the group of this name. A group beyond the
 * limit would acknowledge writes that no other group can merge. */
bool ending_origin_fits(struct node *node, const char *name, const uint8_t uuid[16]);

/* True if the merge group `into` has merged everything in this node's replica of `from`. If this node leads `from`,
 * that includes the entries that are not applied yet. */
bool ending_is_merged(struct group *from, struct group *into);

/* Returns a group that has ended and whose replica this node may drop, or node_groups() if there is none. */
unsigned ending_find(struct node *node);
/* Unlists group `i`, but keeps its folder. Restart the node next. Returns false and sets errno on failure. */
bool ending_drop(struct node *node, unsigned i);

#endif
