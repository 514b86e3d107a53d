/* Inside store/: the nodes of trees, in the store's memory. A node counts its owners: parents, and trees of which it is
 * the root. A node with several owners is never changed, but copied. Knows nothing of the order of elements. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_NODE_H
#define LOCKSTEP_STORE_VALUE_TREE_NODE_H

#include <stdbool.h>
#include <stdint.h>

#include "store/keyspace/memory.h"

/* Most children of an inner node. */
#define NODE_CHILDREN_MAX 64u

struct node {
    uint32_t owners;
    uint32_t bytes; /* in a leaf: the total size of its elements */
    uint16_t n;     /* the number of elements, or of children */
    uint8_t level;  /* 0 for a leaf, which elements follow (packed.h); children follow other nodes */
    uint8_t units;  /* the size of a leaf with spare capacity, or 0 if `bytes` implies it; plus NODE_MARKED */
};
#define NODE_MARKED 128u /* a memo caches positions in this leaf (memo.h) */
#define NODE_LEAF_HEAD sizeof(struct node)
#define NODE_INNER_HEAD 16u

struct child {
    struct node *node;
    uint64_t count; /* the number of elements in the subtree */
    uint64_t mark;  /* the subtree's mark (see tree_order in tree.h), or in a list its sum */
};

/* All nodes of one store. */
struct nodes {
    struct memory *memory; /* borrowed */
    uint32_t seed;         /* seeds the hashes in indexes; ZSCAN reveals them, so all cluster nodes share it */
    uint32_t secret_seed;  /* for hashes that clients never see; only this process knows it */
    struct node *dead;     /* inner nodes without owners, whose children are still to be given up */
    uint64_t moves;        /* how often a marked leaf was changed or released */
    uint64_t n_values;     /* large values ever created; not replicated state */
};

static inline uint8_t *node_elements(const struct node *node)
{
    return (uint8_t *)(uintptr_t)node + NODE_LEAF_HEAD;
}

static inline struct child *node_children(const struct node *node)
{
    return (struct child *)(void *)((uint8_t *)(uintptr_t)node + NODE_INNER_HEAD);
}

/* Allocate a node whose only owner is the caller, who fills in what follows the header. */
struct node *node_leaf_new(struct nodes *nodes, size_t bytes, unsigned n);
struct node *node_inner_new(struct nodes *nodes, unsigned n, unsigned level);
/* As node_leaf_new, with capacity for up to `most` bytes. */
struct node *node_leaf_with_capacity(struct nodes *nodes, size_t bytes, unsigned n, size_t most);
/* True if the leaf can hold `bytes` without being reallocated. */
bool node_leaf_fits(const struct node *leaf, size_t bytes);
/* Marks the leaf whose elements are `run` with NODE_MARKED, and returns it. */
const struct node *node_leaf_mark(const uint8_t *run);
/* Call this before moving elements within a leaf: it invalidates cached positions (memo.h). */
void node_leaf_changes(struct nodes *nodes, struct node *leaf);
/* Frees a leaf's spare capacity, perhaps by copying the leaf. Takes `leaf`. */
struct node *node_leaf_trim(struct nodes *nodes, struct node *leaf);
/* Releases an inner node, whose children have gone to others. */
void node_inner_release(struct nodes *nodes, struct node *node);
/* Copy-on-write: takes the caller's reference to an inner node, and returns a node that only the caller owns. */
struct node *node_inner_unshare(struct nodes *nodes, struct node *node);
/* Drops one reference. The last one frees a leaf at once, and queues an inner node for nodes_free_dead. */
void node_drop(struct nodes *nodes, struct node *node);
/* Where nodes_compact resumes: the child to take at each depth. Starts as zeros. The tree may change between two calls:
 * then some nodes are left out, or visited twice. */
#define NODE_DEPTH_MAX 16u
struct node_walk {
    uint16_t child[NODE_DEPTH_MAX];
};
/* Compaction: moves the unshared nodes at and below `*root` out of sparse pages (memory_defrag_block). Each leaf takes
 * its cost from `*budget`. Returns true when the tree is done; `walk` is then zeroed again. */
bool nodes_compact(struct nodes *nodes, struct node **root, struct node_walk *walk, unsigned *budget);
/* Frees up to `budget` dead nodes and their leaves. Returns true if more are left. */
bool nodes_free_dead(struct nodes *nodes, unsigned budget);

#endif
