/* Inside store/: a lossy table of how recently and how often keys were used, by their hash.
 *
 * It is set-associative, with up to four records of 4 bytes per key. Records outlive their keys, so a key that returns
 * after its eviction has its history, as with the ghost queue of S3-FIFO (Yang et al., SOSP 2023). Up to one new key in
 * 128 shares the record of another. The lowest byte of a hash is ignored, since reports of uses have no room for it. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_RECENCY_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_RECENCY_H

#include <stdbool.h>
#include <stddef.h>

#include "store/keyspace/shortage/score.h"

#define RECENCY_WAYS 8u

struct recency_record {
    unsigned tag : 10;  /* bits of the hash; 0 if the record is free */
    unsigned tick : 14; /* the tick of the last use */
    unsigned reuses : 8;
};

struct recency {
    struct recency_record *records;
    size_t n_buckets; /* a power of two */
    uint32_t tick;
    struct score_weights weights; /* a full bucket drops the record with the highest score by these weights */
};

/* Returns false if out of memory. */
bool recency_init(struct recency *recency);
void recency_fini(struct recency *recency);
/* Advance the clock, and grow the table for `n_keys`, up to `bytes_max`. Invalidates pointers to records. */
void recency_tick(struct recency *recency, uint64_t n_keys, uint64_t bytes_max);
/* Adds and returns a record of age 0, for a hash that has none. */
struct recency_record *recency_add(struct recency *recency, uint64_t hash);

static inline struct recency_record *recency_bucket(const struct recency *recency, uint64_t hash)
{
    return recency->records + (hash >> 8 & (recency->n_buckets - 1)) * RECENCY_WAYS;
}

static inline unsigned recency_tag(uint64_t hash)
{
    const unsigned tag = hash >> 40 & 0x3ffu;
    return tag != 0 ? tag : 1;
}

/* Returns the key's record, or NULL if it has none. */
static inline struct recency_record *recency_find(const struct recency *recency, uint64_t hash)
{
    struct recency_record *bucket = recency_bucket(recency, hash);
    const unsigned tag = recency_tag(hash);
#pragma GCC unroll 8
    for (unsigned i = 0; i < RECENCY_WAYS; i++) {
        if (bucket[i].tag == tag) {
            return &bucket[i];
        }
    }
    return NULL;
}

static inline struct score_input recency_read(const struct recency *recency, const struct recency_record *record)
{
    const unsigned reuses = record->reuses;
    return (struct score_input){.age = (recency->tick - record->tick) & SCORE_AGE_MAX,
                                .reuses = reuses < SCORE_REUSES_MAX ? reuses : SCORE_REUSES_MAX};
}

#endif
