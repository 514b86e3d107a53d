/* Which of the node's groups a key belongs to, as far as this node knows. Each group knows the prefixes that it owns or
 * has given away (store/prefixes.h); the longest prefix with a row in any of them decides. Keys of a merge prefix
 * belong to the merge group of the node's region. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_ROUTING_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_ROUTING_H

#include "cmd/lockstepd/node/node.h"
#include "store/prefixes.h"

/* Returns the index (for node_group) of the key's group. Keys under no recorded prefix belong to the first group. */
unsigned routing_find(struct node *node, struct iovec key);
/* Like routing_find. `*rules` gets the rules of the key's merge prefix (store/merge.h), or 0. */
unsigned routing_find_with_rules(struct node *node, struct iovec key, unsigned *rules);
/* Whether the key belongs to `group`, to another group, or to a group that this node does not have. */
enum executor_key_location routing_locate(struct node *node, const struct group *group, struct iovec key);
/* Returns the rules (store/merge.h) of the key's merge prefix, and sets its length. Returns 0 if the key has none. */
unsigned routing_merge_rules(struct node *node, struct iovec key, size_t *prefix_len);
/* Returns a merge group that has not opened this merge prefix, by this node's replica, or NULL if all have. */
struct group *routing_find_unopened(struct node *node, struct iovec prefix);

enum routing_state {
    ROUTING_OPEN,
    ROUTING_WAITS,  /* the prefix is being migrated, or its owner has not opened it yet */
    ROUTING_MISSING /* there is no such group: the cluster was made from a backup of one with other regions */
};

/* One prefix of the cluster, as it is shown to operators. */
struct routing_row {
    struct iovec prefix; /* borrowed until the next entry is applied */
    const char *group;   /* the owner's name, or the word for the rules; borrowed until `each` returns */
    enum routing_state state;
};
/* Finds the row of group `from` that decides about a key. Returns true if it names a group that the cluster lacks. */
bool routing_find_missing(struct node *node, struct group *from, struct iovec key, struct store_prefix *row);
/* True if this node refuses the keys of some prefix, since it lacks their group. False while its copies lag. */
bool routing_lacks_group(struct node *node);
/* Calls `each` for the empty prefix, and for every prefix of which a group has a row, in the order of groups. */
void routing_each(struct node *node, void (*each)(void *ctx, const struct routing_row *row), void *ctx);

#endif
