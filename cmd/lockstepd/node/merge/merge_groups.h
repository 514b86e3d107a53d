/* Which of a node's groups are merge groups, and which of those its clients use (docs/internals/MERGE.md). Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_MERGE_MERGE_GROUPS_H
#define LOCKSTEP_LOCKSTEPD_NODE_MERGE_MERGE_GROUPS_H

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/node.h"
#include "store/merge.h"

/* Returns this node's region, or "" if it has none, or has just joined and doesn't know it yet. Defined in node.c. */
const char *node_region(const struct node *node);

static inline bool group_merges(struct group *group)
{
    return store_is_merge_group(group_name(group));
}

/* True in a secondary shard. It checks the first group, since a merge group's uuid does not show that. */
static inline bool node_is_in_further_shard(struct node *node)
{
    return shard_uuid_is_further(group_uuid(node_first_group(node)));
}

/* True if a merge group lacks its origin. It must open no prefix then: its writes would never reach other regions. */
static inline bool merge_group_lacks_origin(struct group *group)
{
    return group_merges(group) && store_merge_origin(group_store(group)) != store_merge_origin_of(group_uuid(group));
}

/* Returns the merge group of this node's region, or NULL if the region has none. */
struct group *merge_group_own(struct node *node);
/* True for the merge group of another region. Clients never read or write this replica, and nothing waits for it. */
bool merge_group_is_foreign(const struct node *node, struct group *group);
/* True if any member is in the region of this merge group. */
bool merge_group_has_region(struct node *node, struct group *group);

#endif
