/* Inside store/: sorts the results of a command. Unlike qsort it is stable, so all replicas get the same order, and it
 * can pause. */
#ifndef LOCKSTEP_STORE_COMMANDS_MERGE_SORT_H
#define LOCKSTEP_STORE_COMMANDS_MERGE_SORT_H

#include "store/store.h"

struct merge_sort {
    size_t item_bytes;
    /* Returns 0 or less if `a` may come before `b`. */
    int (*compare)(void *ctx, const void *a, const void *b);
    void *ctx;
};

/* Sorts the `n` items of arrays[0]; arrays[1] is scratch space of the same size. The two pointers may be swapped.
 * Returns false if the read was cancelled. Without a `store`, only `compare` can pause. */
bool merge_sort(struct store *store, void *arrays[2], size_t n, const struct merge_sort *by);

#endif
