/* What a node does about merge groups that were lost or have ended (successors.h; docs/internals/MERGE.md, Lost
 * regions). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_ENDINGS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_ENDINGS_H

#include "cmd/lockstepd/node/node.h"

/* Now and then: each merge group that this node leads retires the origins of such groups. The records decide, so this
 * also happens if the node has replaced or dropped its copy by now, or never had one. A group whose region
 * has no nodes any more takes no commands of clients. The first group's leader proposes the heirs of removed ones. */
void endings_tick(struct node *node);

/* Can the merge groups know one more origin: that of `uuid`, for the group of this name? A group beyond the limit would
 * acknowledge writes that no other one can merge. */
bool ending_has_room(struct node *node, const char *name, const uint8_t uuid[16]);

/* Has the merge group `into` merged all that this node's copy of `from` holds? If this node leads `from`,
 * that includes the entries that are not applied yet. */
bool ending_is_merged(struct group *from, struct group *into);

/* A group that has ended, and whose copy this node may drop; node_groups(): there is none. */
unsigned ending_find(struct node *node);
/* Take group `i` off the node's list; its folder stays. Then restart the node. False: errno says why. */
bool ending_drop(struct node *node, unsigned i);

#endif
