/* Groups that were added while the cluster ran (`lockstep group add`). The first group's content has two settings for
 * each (store/settings.h), by which every node learns of the group:
 *
 *   group-NAME            "UUID HOME NODE": the group begins on this node
 *   followers-of-UUID     "yes": it runs there, and all other nodes follow it
 *
 * If the node is lost before others have votes, another group of the same name takes the place of the first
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
    uint64_t source; /* the node on which it begins; 0: not decided */
    bool runs;
    uint64_t given_up; /* for addition_record: this node is lost for good, with the keys that only it has; 0: none is */
};

/* A group that this node does not have yet, preferably one that it can begin or follow now. False: there is none. */
bool addition_find(struct node *node, struct addition *addition);
/* All groups that it does not have, in the order of the log. Returns their number. */
unsigned additions_missing(struct node *node, struct addition missing[CONFIG_GROUPS_MAX]);
/* True if a prefix belongs to a group that this node has missed. Then it can't answer for all keys. */
bool additions_hide_keys(struct node *node);
/* Does the first group's content say that groups were added to this cluster? */
bool additions_exist(struct group *first);
enum addition_status {
    ADDITION_OK,
    ADDITION_FAILED, /* this node is stopping, or out of memory */
    /* The recorded group is not replaced, since it may have keys: */
    ADDITION_UNCLEAR, /* this node will soon know. Its copy of a group that has a leader is still too old */
    ADDITION_KEPT,    /* only the node `obstacle` has them, and was not given up */
    ADDITION_MAY_RUN  /* the node `obstacle` is silent, too. With others that are cut off, it may have a majority */
};
/* Record a new group in the first group, which this node leads. One of the same name that is recorded already stays as
 * it is, unless the node on which it began does not answer, and there is no leader. */
enum addition_status addition_record(struct node *node, const struct addition *addition, uint64_t *obstacle);
/* Give the uuid of a new merge group the first 12 bytes that all merge groups of this shard have. The first 8 are
 * equal in all shards. */
void addition_share_seed(struct node *node, bool has_shards, uint8_t uuid[16]);
/* A new merge group is offered the origin that it has in another shard. Replaces one that was used in this shard. */
void addition_avoid_used_origin(struct node *node, struct addition *addition);
/* Is this one of the groups with which the cluster began? */
bool addition_is_first(struct node *node, const char *name);
/* Is a group of this name recorded already, or is there room for one more? */
bool addition_fits(struct node *node, const char *name);
/* Has this node an empty copy of a group that was added? It waits for the node on which the group began. */
bool addition_is_awaited(struct node *node, unsigned group);
/* Is it an empty copy of a group without a leader, and is the first group lost, too? Then the group can only begin
 * again when the first one has been replaced, so nothing may wait for it. */
bool addition_is_orphaned(struct node *node, unsigned group);

#endif
