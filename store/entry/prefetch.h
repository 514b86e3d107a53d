/* Inside store/: while an entry's commands are executed, prefetches what the next ones will read. Otherwise each would
 * stall on cache misses on the way to its key, and to an element of a large collection. Results never depend on
 * this. */
#ifndef LOCKSTEP_STORE_ENTRY_PREFETCH_H
#define LOCKSTEP_STORE_ENTRY_PREFETCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct store;

/* Records whose keys are fetched together, before the first of them is executed. */
#define PREFETCH_RECORDS 16u

/* The present value of a key that a long record names. The block may be freed meanwhile, so it is never read. */
struct prefetch_value {
    uintptr_t block;
    size_t bytes;
};

struct prefetch {
    const uint8_t *at; /* the first record that was not prefetched */
    const uint8_t *end;
    unsigned left; /* records before it that are still to be executed */
    unsigned n_values;
    struct prefetch_value values[PREFETCH_RECORDS]; /* those of the coming records, the last one first */
};

/* `data` is what follows an entry's header. */
static inline void prefetch_begin(struct prefetch *ahead, const void *data, size_t len)
{
    ahead->at = data;
    ahead->end = ahead->at + len;
    ahead->left = ahead->n_values = 0;
}

/* Prefetches the keys of the next records and, with `elements`, the elements that they look up in large collections. */
void prefetch_next(struct prefetch *ahead, const struct store *store, bool elements);

/* Prefetches the value of the record after this one. Call before each record, as long as `n_values` is above 0. */
void prefetch_value(struct prefetch *ahead);

/* Call before each record. Returns true if it is time to call prefetch_next. */
static inline bool prefetch_is_due(struct prefetch *ahead)
{
    ahead->left = (ahead->left + PREFETCH_RECORDS - 1) % PREFETCH_RECORDS;
    return ahead->left == PREFETCH_RECORDS - 1;
}

#endif
