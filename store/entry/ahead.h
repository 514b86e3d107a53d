/* Inside store/: while an entry's commands are executed, prefetches what the next ones will read. Otherwise each would
 * stall on cache misses on the way to its key, and to an element of a large collection. Results never depend on
 * this. */
#ifndef LOCKSTEP_STORE_ENTRY_AHEAD_H
#define LOCKSTEP_STORE_ENTRY_AHEAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct store;

/* Records whose keys are fetched together, before the first of them is executed. */
#define AHEAD_RECORDS 16u

struct ahead {
    const uint8_t *at; /* the first record that was not prefetched */
    const uint8_t *end;
    unsigned left; /* records before it that are still to be executed */
};

/* `data` is what follows an entry's header. */
static inline void ahead_begin(struct ahead *ahead, const void *data, size_t len)
{
    *ahead = (struct ahead){.at = data, .end = (const uint8_t *)data + len};
}

/* Fetch the keys of the next records; with `elements`, also what they look for in large collections. */
void ahead_fetch(struct ahead *ahead, const struct store *store, bool elements);

/* Call before each record. True: it is time to call ahead_fetch. */
static inline bool ahead_is_due(struct ahead *ahead)
{
    ahead->left = (ahead->left + AHEAD_RECORDS - 1) % AHEAD_RECORDS;
    return ahead->left == AHEAD_RECORDS - 1;
}

#endif
