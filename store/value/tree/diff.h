/* Inside store/value/: the difference between two trees, as edits that turn the old one into the new one from left to
 * right. Subtrees that both share are skipped without being read. Borrows the trees, which must not change.
 *
 * Ordered trees are merged, so the elements are in order after each edit. Lists have no order to go by: the leaves
 * that both share are their fixed points, and between two of them the elements are compared by position. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_DIFF_H
#define LOCKSTEP_STORE_VALUE_TREE_DIFF_H

#include "store/value/tree/tree.h"

enum diff_kind {
    DIFF_KEEP,
    DIFF_REMOVE,
    DIFF_INSERT,
    DIFF_AGAIN, /* no edit yet: ask again */
    DIFF_END
};

struct diff_edit {
    enum diff_kind kind;
    uint64_t n;           /* the number of elements; more than 1 only for DIFF_KEEP */
    struct iovec element; /* the element that DIFF_INSERT inserts */
    size_t read_bytes;    /* the bytes of elements that were read to find this edit */
};

struct diff_cursor {
    struct cursor cursor;
    uint64_t rank;
};

struct diff_side {
    const struct tree *tree;
    struct diff_cursor at;
    /* Lists: the rank of the next shared leaf, and how far the search for it has come. */
    uint64_t gap_end;
    struct diff_cursor scout;
};

#define DIFF_SEEN_MAX 512u

struct diff {
    /* private */
    void (*want)(struct wanted *wanted, struct iovec element);
    struct diff_side old, new;
    bool is_searching;
    uint64_t n_searches;
    struct diff_seen {
        uint64_t search, hash, rank;
    } seen[DIFF_SEEN_MAX];
};

/* Starts a diff. `want` gives the order of elements (struct value_type), or is NULL if the trees are lists. */
void diff_init(struct diff *diff, const struct tree *old, const struct tree *new,
               void (*want)(struct wanted *wanted, struct iovec element));
/* Returns the next edit, which stays the same until diff_take. */
struct diff_edit diff_peek(struct diff *diff);
void diff_take(struct diff *diff, const struct diff_edit *edit);
/* The rank of the next edit, and the number of elements, in the tree as the edits so far have left it. */
uint64_t diff_rank(const struct diff *diff);
uint64_t diff_count(const struct diff *diff);

#endif
