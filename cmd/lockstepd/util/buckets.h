/* A hash table whose elements embed their links. It rehashes incrementally, so that no caller waits long. Elements of
 * the same hash keep the order in which they came. One thread at a time. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_BUCKETS_H
#define LOCKSTEP_LOCKSTEPD_UTIL_BUCKETS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "net/list.h"

struct hashed {
    struct list link; /* needs list_init if it may be removed before it was added */
    uint64_t hash;
};

/* The table is empty if it is all zero. It must not be moved once an element was added. */
struct buckets {
    struct list *at;
    size_t size;      /* a power of two */
    struct list *old; /* during a rehash: the old buckets, of which `moved` are done; else NULL */
    size_t moved;
    size_t n;         /* the number of elements */
    struct list only; /* the first bucket, so that adding never fails */
};

/* Frees the table, but not its elements, which belong to the caller. */
void buckets_fini(struct buckets *buckets);

void buckets_add(struct buckets *buckets, struct hashed *element, uint64_t hash);
/* Move `element` in front of `other`. Both must be in one table, and have the same hash. */
void buckets_move_before(struct hashed *element, struct hashed *other);
/* Does nothing if the element is in no table. */
void buckets_remove(struct buckets *buckets, struct hashed *element);

/* These return the first, next, previous and last element with the same hash, or NULL if there is none. */
struct hashed *buckets_first(const struct buckets *buckets, uint64_t hash);
struct hashed *buckets_next(const struct buckets *buckets, const struct hashed *element);
struct hashed *buckets_previous(const struct buckets *buckets, const struct hashed *element);
struct hashed *buckets_last(const struct buckets *buckets, uint64_t hash);
/* Visit all elements, in any order. `visit` may remove the element that it gets, and changes the table in no other way.
 */
void buckets_each(const struct buckets *buckets, void (*visit)(void *ctx, struct hashed *element), void *ctx);

#endif
