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

struct prefetch {
    const uint8_t *at; /* the first record that was not prefetched */
    const uint8_t *end;
    unsigned left; /* records before it that are still to be executed */
};

/* `data` is what follows an entry's header. */
static inline void prefetch_begin(struct prefetch *ahead, const void *data, size_t len)
{
    *ahead = (struct prefetch){.at = data, .end = (const uint8_t *)data + len};
}

/* Prefetches the keys of the next records and, with `elements`, the elements that they look up in large collections. */
void prefetch_next(struct prefetch *ahead, const struct store *store, bool elements);

/* Call before each record. Returns true if it is time to call prefetch_next. */
static inline bool prefetch_is_due(struct prefetch *ahead)
{
    ahead->left = (ahead->left + PREFETCH_RECORDS - 1) % PREFETCH_RECORDS;
    return ahead->left == PREFETCH_RECORDS - 1;
}

#endif
