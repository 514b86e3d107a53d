/* Regional autonomy: a region with a merge group serves its clients without the other groups, as far as their requests
 * allow. These functions say when. In a region without a merge group, none of them holds. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_MERGE_AUTONOMY_H
#define LOCKSTEP_LOCKSTEPD_NODE_MERGE_AUTONOMY_H

#include "cmd/lockstepd/node/node.h"

/* Returns the merge group of this node's region, or NULL if there is none or it has ended. */
struct group *autonomy_group(struct node *node);
/* Returns for how much longer an ordinary election could explain that the group has no leader. */
uint64_t autonomy_grace_ms(struct group *group);
/* True if `group` is not this region's merge group, and has been leaderless for longer than an election explains. */
bool autonomy_skips(struct node *node, struct group *group);
/* True if this region's merge group has all keys that begin with `prefix`. Merge prefixes are permanent, so a stale
 * replica can't make this true wrongly. */
bool autonomy_covers(struct node *node, struct iovec prefix);

#endif
