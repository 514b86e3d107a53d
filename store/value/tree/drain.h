/* Inside store/: reads a tree's leaves from left to right, and gives up each node once it is read. So writes to the
 * tree's other owners copy nothing behind the reader, and what they have copied ahead of it is freed as it goes. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_DRAIN_H
#define LOCKSTEP_STORE_VALUE_TREE_DRAIN_H

#include "store/value/tree/node.h"

/* Starts as zeros. */
struct drain {
    /* private */
    unsigned n;
    struct node *unread[NODE_DEPTH_MAX * NODE_CHILDREN_MAX]; /* a stack of references, the leftmost subtree on top */
};

/* In all these functions, `nodes` is NULL if the tree's memory will be freed as a whole. Nothing is freed then. */

/* Becomes a further owner of `root`. The drain must be empty. */
void drain_begin(struct drain *drain, struct node *root);
/* Returns the first unread leaf, or NULL at the end. It stays valid and unchanged until drain_pop. */
const struct node *drain_leaf(struct drain *drain, struct nodes *nodes);
/* Gives up the leaf that drain_leaf has returned. */
void drain_pop(struct drain *drain, struct nodes *nodes);
/* Gives up all that is unread. */
void drain_fini(struct drain *drain, struct nodes *nodes);

#endif
