/* Inside store/: a priority queue of the keys that have a deadline, soonest first. The deadline is the key's own, or
 * that of a hash field. Owns the queue, not the keys. Each key holds its index in the queue; the indexes from 0 to n -
 * 1 are in no order. Equal deadlines are ordered by name, as bytes, the shorter first. Knows nothing of time. */
#ifndef LOCKSTEP_STORE_KEYSPACE_DATABASES_DEADLINE_H
#define LOCKSTEP_STORE_KEYSPACE_DATABASES_DEADLINE_H

#include "store/keyspace/key.h"
#include "store/keyspace/memory.h"

#define DEADLINE_TIERS_MAX 6u

struct deadline {
    uint64_t at_ms;
    struct key *key;
};

struct deadline_tier {
    struct deadline_group **groups;
    uint32_t n, capacity;
};

struct deadlines {
    /* public */
    uint32_t n;
    uint64_t volatile_bytes; /* kept by mutation.c: the logical bytes of the keys with a deadline of their own */
    /* private */
    unsigned n_tiers;
    struct memory *memory; /* borrowed */
    struct deadline first;
    struct deadline_tier tiers[DEADLINE_TIERS_MAX];
};

void deadlines_init(struct deadlines *deadlines, struct memory *memory);
/* The queue's blocks are not freed one by one, but with their allocator (memory_discard). */
void deadlines_fini(struct deadlines *deadlines);
void deadlines_add(struct deadlines *deadlines, struct key *key, uint64_t at_ms);
/* Remove the key at this queue index. The key's block may be released already. */
void deadlines_remove(struct deadlines *deadlines, uint32_t place);
/* Remove the soonest key, whose block must still be valid. Faster than deadlines_remove among equal deadlines. */
void deadlines_remove_first(struct deadlines *deadlines);
/* deadlines_prefetch prefetches for this many calls of deadlines_remove_first, as far as the deadlines are equal. */
#define DEADLINE_PREFETCH 16u
void deadlines_prefetch(const struct deadlines *deadlines);
/* Update the entry at this queue index: its key has a new deadline, a new block, or both. */
void deadlines_change(struct deadlines *deadlines, uint32_t place, struct key *key, uint64_t at_ms);
/* Update the queue after the key's block has moved; its name and queue index are unchanged. */
void deadlines_moved(struct deadlines *deadlines, struct key *key);
/* Returns the key at a queue index below `n`. */
const struct key *deadlines_at(const struct deadlines *deadlines, uint32_t place);
/* Returns the key at a queue index, with the time by which it is queued. */
struct deadline deadlines_entry_at(const struct deadlines *deadlines, uint32_t place);
/* Returns the entry with the earliest deadline, or NULL if the queue is empty. */
const struct deadline *deadlines_first(const struct deadlines *deadlines);
static inline bool deadlines_are_due(const struct deadlines *deadlines, uint64_t time_ms)
{
    return deadlines->n > 0 && deadlines->first.at_ms <= time_ms;
}
/* Visit the keys that are due at `time_ms`, in any order, until `each` returns false. */
void deadlines_each_due(const struct deadlines *deadlines, uint64_t time_ms, bool (*each)(void *ctx, struct key *key),
                        void *ctx);
/* Searches for a key that expires soon and that `suits` accepts. Offers the soonest key first, and at most 144 others,
 * chosen by `random`. After a key was accepted, only sooner ones are offered. */
void deadlines_search(const struct deadlines *deadlines, uint64_t random,
                      bool (*suits)(void *ctx, const struct key *key), void *ctx);
size_t deadlines_bytes(const struct deadlines *deadlines);

#endif
