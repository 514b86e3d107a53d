/* Inside store/: a counted B+tree of elements, for collections of any size. Its leaves are runs (packed.h) of about
 * 640 bytes. An element above half of that has a leaf of its own, which is not copied when its neighbours change. Nodes
 * are shared with copies and snapshots (node.h): whoever copies the struct adds an owner to `root`. Knows nothing of
 * types, keys and commands.
 *
 * Elements are in the order of a `tree_order`, or, in lists, where they were put. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_TREE_H
#define LOCKSTEP_STORE_VALUE_TREE_TREE_H

#include <sys/uio.h>

#include "store/value/tree/node.h"
#include "store/value/tree/packed.h"

/* A leaf with several elements holds at most so many bytes, and half as much again after some splits. */
#define TREE_LEAF_BYTES 640u
#define TREE_DEPTH_MAX 16u

struct tree_order {
    /* Returns the element's *mark*: a sort prefix that never decreases, and is compared first. NULL for a list. */
    uint64_t (*mark)(struct iovec element);
};

/* A search key for an ordered tree. */
struct wanted {
    uint64_t mark; /* the mark (see tree_order) of the wanted element */
    /* Below 0 if the search key comes before `element`, 0 if it matches, above 0 if it comes after. To find the bound
     * of a range, never return 0. */
    int (*compare)(const struct wanted *wanted, struct iovec element);
    /* The caller needs only an exact match, not its successor. So if there is no match, the cursor may be left at the
     * end of a leaf, on no element. */
    bool alone;
    /* A prefix that only the wanted element has, to find it without calling `compare`. Empty if none is known. */
    struct iovec begin;
    /* Only `compare` uses the remaining fields. */
    struct iovec bytes;
    uint64_t number;
    const void *more;
};

struct tree {
    struct node *root; /* the root, or NULL if the tree is empty */
    uint64_t count;
    uint64_t bytes;  /* the size of all elements with their lengths */
    uint64_t digest; /* the sum of the elements (sum.h); for a list it may be TREE_SUM_UNKNOWN */
};
/* A list is often changed many times in a row, so a change only marks the sums of the affected nodes as unknown.
 * tree_update_sums must recompute them before the digest is needed or the tree gets another owner. */
#define TREE_SUM_UNKNOWN UINT64_MAX

/* A cursor in a run or a tree: on an element, or at the end. Valid until the next change. */
struct cursor {
    /* public */
    struct iovec element; /* the current element; iov_base is NULL at the end */
    /* private */
    const struct wanted *wanted; /* the search key that positioned the cursor, or NULL */
    const uint8_t *run;
    uint32_t run_bytes, run_n; /* the size and element count of the run that holds the element */
    uint32_t offset;           /* the offset of the element's length in the run */
    uint32_t index;            /* the index of the element in the run */
    unsigned depth;            /* inner nodes above the leaf */
    struct {
        const struct node *node;
        unsigned child;
    } path[TREE_DEPTH_MAX];
};

/* An element given as chunks, which are concatenated when it is written. */
struct chunks {
    const struct iovec *at;
    unsigned n;
};

/* --- Runs alone --------------------------------------------------------------------------------------------------- */

/* Puts `cursor` on a run's element `index`. If there is none, puts it on the end and returns false. */
bool run_at(struct cursor *cursor, const uint8_t *run, size_t bytes, unsigned n, unsigned index);
/* Puts `cursor` on the first element that is not before `wanted`, or on the end. Returns true if it matches. */
bool run_seek(struct cursor *cursor, const uint8_t *run, size_t bytes, unsigned n, const struct wanted *wanted);

/* --- Finding ------------------------------------------------------------------------------------------------------ */

/* As run_at and run_seek. */
bool tree_at(const struct tree *tree, uint64_t rank, struct cursor *cursor);
bool tree_seek(const struct tree *tree, const struct wanted *wanted, struct cursor *cursor);
/* The first element of a tree, which must not be empty. */
struct iovec tree_first(const struct tree *tree);
/* tree_prefetch loads the nodes for several searches, in any trees, into the CPU cache together. One search at a time
 * would stall on memory at each node. */
struct tree_prefetch_item {
    const struct node *node; /* the root, perhaps NULL; afterwards the leaf */
    uint64_t mark;           /* as in `struct wanted` */
};
void tree_prefetch(struct tree_prefetch_item searches[], unsigned n);
/* How many elements come before the cursor. */
uint64_t cursor_rank(const struct cursor *cursor);
/* These move to the next or previous element. If there is none, they return false; cursor_next then leaves the cursor
 * at the end, and cursor_previous leaves it unchanged. */
bool cursor_next(struct cursor *cursor);
bool cursor_previous(struct cursor *cursor);
/* Moves the cursor past the last element of its run. */
void cursor_run_end(struct cursor *cursor);
/* Moves the cursor to the first element of the next run. */
bool cursor_next_run(struct cursor *cursor);

/* --- Changing ----------------------------------------------------------------------------------------------------- */

struct tree_edit {
    struct nodes *nodes;
    struct tree *tree;
    const struct tree_order *order;
    /* For lists: no other change follows soon. So a change at the head or tail updates the known sums at once, which is
     * slower than marking them unknown. */
    bool keeps_sums;
};

/* Removes the element at the cursor (if `erase`), and inserts `add` there, unless it is NULL. `add` must fit the order,
 * and must not point into the tree. */
void tree_change(const struct tree_edit *edit, const struct cursor *cursor, bool erase, const struct chunks *add);
/* Overwrites the last bytes of an element in place, if nothing has to move. The element must keep its mark, and all
 * cursors stay valid. Otherwise changes nothing, and returns false. Not for lists. */
bool tree_overwrite(struct tree *tree, const struct cursor *cursor, struct iovec end);

/* Removes gone->count elements from `rank` on. `gone` has no root, and only describes them: their bytes with their
 * lengths, and the sum of their digests, which lists don't need. */
void tree_remove_range(const struct tree_edit *edit, uint64_t rank, const struct tree *gone);

/* Recomputes one unknown sum of a list. Returns how many bytes were read, or 0 if all sums are known. */
uint64_t tree_update_sums(struct tree *list);

#endif
