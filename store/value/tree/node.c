#include "store/value/tree/node.h"
#include "store/plant.h"

#include <assert.h>
#include <string.h>

/* Each allocation of a node also frees this many children of dead nodes, so freeing outpaces allocation. */
#define DEAD_PER_NEW 4u

/* A leaf fills whole cache lines: memory_alloc aligns such blocks. And most changes then fit in place. */
#define LEAF_UNIT 64u

static size_t leaf_size(size_t bytes)
{
    return (NODE_LEAF_HEAD + bytes + LEAF_UNIT - 1) / LEAF_UNIT * LEAF_UNIT;
}

static unsigned units_of(const struct node *leaf)
{
    return leaf->units & ~NODE_MARKED;
}

static size_t leaf_size_of(const struct node *leaf)
{
    return units_of(leaf) > 0 ? units_of(leaf) * (size_t)LEAF_UNIT : leaf_size(leaf->bytes);
}

const struct node *node_leaf_mark(const uint8_t *run)
{
    struct node *leaf = (struct node *)(uintptr_t)(run - NODE_LEAF_HEAD);
    leaf->units |= NODE_MARKED;
    return leaf;
}

void node_leaf_changes(struct nodes *nodes, struct node *leaf)
{
    if (leaf->units & NODE_MARKED) {
        leaf->units &= (uint8_t)~NODE_MARKED;
        nodes->moves++;
    }
}

static size_t inner_size(unsigned n)
{
    return NODE_INNER_HEAD + n * sizeof(struct child);
}

static struct node *node_new(struct nodes *nodes, size_t size)
{
    if (nodes->dead != NULL) {
        nodes_free_dead(nodes, DEAD_PER_NEW);
    }
    struct node *node = memory_alloc(nodes->memory, MEMORY_FIXED, size);
    *node = (struct node){.owners = 1};
    return node;
}

struct node *node_leaf_new(struct nodes *nodes, size_t bytes, unsigned n)
{
    struct node *node = node_new(nodes, leaf_size(bytes));
    assert(bytes <= UINT32_MAX);
    node->bytes = (uint32_t)bytes;
    node->n = (uint16_t)n;
    return node;
}

struct node *node_inner_new(struct nodes *nodes, unsigned n, unsigned level)
{
    struct node *node = node_new(nodes, inner_size(n));
    node->n = (uint16_t)n;
    node->level = (uint8_t)level;
    return node;
}

struct node *node_leaf_with_capacity(struct nodes *nodes, size_t bytes, unsigned n, size_t most)
{
    const size_t units = leaf_size(most) / LEAF_UNIT;
    assert(bytes <= most);
    assert(units < NODE_MARKED);
    struct node *node = node_new(nodes, units * LEAF_UNIT);
    node->bytes = (uint32_t)bytes;
    node->n = (uint16_t)n;
    node->units = (uint8_t)units;
    return node;
}

bool node_leaf_fits(const struct node *leaf, size_t bytes)
{
    const bool own = leaf->owners == 1 || STORE_PLANT(STORE_PLANT_SHARED_CHANGES);
    if (units_of(leaf) > 0) { /* a leaf that shrinks needs no spare capacity */
        return own && bytes >= leaf->bytes && leaf_size(bytes) <= units_of(leaf) * (size_t)LEAF_UNIT;
    }
    return own && memory_usable(leaf_size(leaf->bytes)) == memory_usable(leaf_size(bytes));
}

struct node *node_leaf_trim(struct nodes *nodes, struct node *leaf)
{
    if (leaf->owners > 1 || units_of(leaf) == 0 || leaf_size(leaf->bytes) == leaf_size_of(leaf)) {
        return leaf;
    }
    struct node *copy = node_leaf_new(nodes, leaf->bytes, leaf->n);
    memcpy(node_elements(copy), node_elements(leaf), leaf->bytes);
    node_drop(nodes, leaf);
    return copy;
}

void node_inner_release(struct nodes *nodes, struct node *node)
{
    assert(node->level > 0);
    memory_release(nodes->memory, MEMORY_FIXED, node, inner_size(node->n));
}

struct node *node_inner_unshare(struct nodes *nodes, struct node *node)
{
    assert(node->level > 0);
    if (node->owners == 1) {
        return node;
    }
    struct node *copy = node_inner_new(nodes, node->n, node->level);
    memcpy(node_children(copy), node_children(node), node->n * sizeof(struct child));
    for (unsigned i = 0; i < node->n; i++) {
        node_children(copy)[i].node->owners++;
    }
    node_drop(nodes, node); /* the allocation may have freed its other owner */
    return copy;
}

void node_drop(struct nodes *nodes, struct node *node)
{
    assert(node->owners > 0);
    if (--node->owners > 0) {
        return;
    }
    if (node->level == 0) {
        node_leaf_changes(nodes, node);
        memory_release(nodes->memory, MEMORY_FIXED, node, leaf_size_of(node));
        return;
    }
    /* The list of dead nodes is linked through the mark of each node's first child. */
    node_children(node)[0].mark = (uint64_t)(uintptr_t)nodes->dead;
    node->bytes = node->n;
    nodes->dead = node;
}

bool nodes_free_dead(struct nodes *nodes, unsigned budget)
{
    for (; budget > 0 && nodes->dead != NULL; budget--) {
        struct node *node = nodes->dead;
        if (node->n > 0) {
            struct node *child = node_children(node)[--node->n].node;
            if (node->n > 0) {
                node_drop(nodes, child);
                continue;
            }
            /* The first child's slot holds the list's link: unlink before the child may join the list. */
            nodes->dead = (struct node *)(uintptr_t)node_children(node)[0].mark;
            node->n = (uint16_t)node->bytes;
            node_inner_release(nodes, node);
            node_drop(nodes, child);
        }
    }
    return nodes->dead != NULL;
}

/* --- Gathering ---------------------------------------------------------------------------------------------------- */

struct node_owner {
    struct nodes *nodes;
    struct node **at;
};

static void move_node(void *ctx, enum memory_kind kind, void *to, void *from, size_t bytes)
{
    const struct node_owner *owner = ctx;

    (void)kind;
    node_leaf_changes(owner->nodes, from);
    *owner->at = memcpy(to, from, bytes);
}

/* Compacts a node, and returns true if its children are to be visited next. Shared subtrees are skipped, since a
 * snapshot may be reading them. */
static bool compact_node(struct nodes *nodes, struct node **at, unsigned *cost)
{
    const struct node *node = *at;

    if (node == NULL || node->owners > 1) {
        return false;
    }
    const size_t size = node->level == 0 ? leaf_size_of(node) : inner_size(node->n);
    *cost = memory_defrag_block(nodes->memory, MEMORY_FIXED, (struct iovec){*at, size}, move_node,
                                &(struct node_owner){nodes, at});
    return (*at)->level > 0;
}

bool nodes_compact(struct nodes *nodes, struct node **root, struct node_walk *walk, unsigned *budget)
{
    struct node *path[NODE_DEPTH_MAX];
    unsigned depth = 0, cost = 0;

    if (compact_node(nodes, root, &cost)) {
        path[depth++] = *root;
    } else {
        *budget -= cost < *budget ? cost : *budget;
    }
    while (depth > 0) {
        uint16_t *child = &walk->child[depth - 1];
        if (*child >= path[depth - 1]->n) {
            *child = 0;
            if (--depth > 0) {
                walk->child[depth - 1]++;
            }
            continue;
        }
        if (*budget == 0) {
            return false;
        }
        struct node **at = &node_children(path[depth - 1])[*child].node;
        cost = 1;
        if (compact_node(nodes, at, &cost) && depth < NODE_DEPTH_MAX) {
            path[depth++] = *at;
        } else {
            ++*child;
            *budget -= cost < *budget ? cost : *budget;
        }
    }
    *walk = (struct node_walk){0};
    return true;
}
