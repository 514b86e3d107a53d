/* Inside store/: measures what changes of keys will add to a store's indexes, and changes no index. For the overlay of
 * a speculation, which has no postings. Never pauses. */
#ifndef LOCKSTEP_STORE_SEARCH_MEASURE_H
#define LOCKSTEP_STORE_SEARCH_MEASURE_H

#include "store/keyspace/keyspace.h"

/* Starts as zeros. The store must not change until search_measure_clear. */
struct search_measure {
    /* public, read only */
    int64_t dictionary_bytes; /* what the changes add to the dictionaries */
    uint64_t work;            /* the work of the last call, in the units of keyspace_should_continue */
    /* private */
    struct measured_row *rows; /* a hash table */
    uint32_t n_rows, capacity;
    bool is_full;  /* there was no memory for a larger table */
    uint16_t pass; /* counts the calls */
};

/* Returns what search_key_bytes will be once `name` in database 0 holds `key`, or is removed if `key` is NULL. */
uint64_t search_measure_key(struct search_measure *measure, struct store *store, struct iovec name,
                            const struct key *key, uint64_t time_ms);
void search_measure_clear(struct search_measure *measure);

#endif
