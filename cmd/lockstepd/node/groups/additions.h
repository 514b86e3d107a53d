/* Groups that were added while the cluster ran (`lockstep group add`). The first group's dataset has two settings for
 * each (store/settings.h), by which every node learns of the group:
 *
 *   group-NAME            "UUID HOME NODE": the group begins on this node
 *   followers-of-UUID     "yes": it runs there, and all other nodes follow it
 *
 * If the node is lost before others have votes, a new group of the same name replaces the group
 * (successors.h), and begins on another node. It has no keys. So this happens only while no key can be lost: before the
 * group is given a prefix, or if the operator has given up the node. A group that has no leader may have given away a
 * prefix that nobody here knows of. Even then all other nodes must answer, since those that are cut off may have a
 * majority.
 *
 * A cluster has at most CONFIG_GROUPS_MAX groups. Those that were recorded later don't exist.
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_ADDITIONS_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_ADDITIONS_H

#include "cmd/lockstepd/node/node.h"

#define ADDITION_SETTING_PREFIX "group-"

struct addition {
    char name[CONFIG_REGION_MAX + 1];
    uint8_t uuid[16];
    char home[CONFIG_REGION_MAX + 1];
    uint64_t source; /* the node on which the group begins, or 0 if that is not decided */
    bool runs;
    uint64_t given_up; /* for addition_record: this node is lost for good, with the keys that only it has; 0: none is */
};

/* Returns true if it finds a recorded group that this node lacks. It prefers one that it can start or follow now. */
bool addition_find(struct node *node, struct addition *addition);
/* List all recorded groups that this node lacks, in log order. Returns their number. */
unsigned additions_missing(struct node *node, struct addition missing[CONFIG_GROUPS_MAX]);
/* True if a prefix belongs to a group that this node has missed. Then it can't answer for all keys. */
bool additions_hide_keys(struct node *node);
/* True if the first group's settings record a group that was added to this cluster. */
bool additions_exist(struct group *first);
enum addition_status {
    ADDITION_OK,
    ADDITION_FAILED, /* this node is stopping, or out of memory */
    /* In the next three cases the recorded group is not replaced, since it may have keys. */
    ADDITION_UNCLEAR, /* not known yet: this node's replica of a group that has a leader is still stale */
    ADDITION_KEPT,    /* only the node `*obstacle` has the keys, and the operator has not given it up */
    ADDITION_MAY_RUN  /* the node `*obstacle` is silent, too, and may form a majority with partitioned nodes */
};
/* Records a new group in the first group, which this node leads. A recorded group of the same name stays as it is,
 * unless the node on which it began does not answer, and there is no leader. */
enum addition_status addition_record(struct node *node, const struct addition *addition, uint64_t *obstacle);
/* Give the uuid of a new merge group the first 12 bytes that all merge groups of this shard have. The first 8 are
 * equal in all shards. */
void addition_share_seed(struct node *node, bool has_shards, uint8_t uuid[16]);
/* A new merge group is offered the origin id that it has in another shard. Replace the id if this shard has used it. */
void addition_avoid_used_origin(struct node *node, struct addition *addition);
/* True if the group is one of those with which the cluster was bootstrapped. */
bool addition_is_first(struct node *node, const char *name);
/* True if a group of this name is recorded already, or the cluster is below its limit of groups. */
bool addition_fits(struct node *node, const char *name);
/* True if no group of this name exists on this node, or is recorded. */
bool addition_is_new(struct node *node, const char *name);
/* Returns the number of the cluster's groups, with those that are recorded but have not begun on this node. */
unsigned additions_count_groups(struct node *node);
/* True if this node's replica of an added group is empty, and waits for the node on which the group began. */
bool addition_is_awaited(struct node *node, unsigned group);
/* True if this is an empty replica of a leaderless group, and the first group is lost, too. The group can then only
 * begin again after the first group has been replaced, so nothing may wait for it. */
bool addition_is_orphaned(struct node *node, unsigned group);

#endif
