#include "store/keyspace/shortage/recency.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define BUCKETS_FIRST 1024u
#define BUCKET_BYTES (RECENCY_WAYS * sizeof(struct recency_record))
/* This bonus is fixed, so that the table keeps the history that would show a learned bonus to be wrong. */
#define BONUS 2.0
/* Each record is visited once in so many ticks, and its age is capped so that it can't wrap before the next visit. */
#define SWEEP_TICKS BUCKETS_FIRST
#define AGE_CAP (SCORE_AGE_MAX - SWEEP_TICKS)

static_assert(BUCKET_BYTES == 32, "a bucket lies in one cache line");

bool recency_init(struct recency *r)
{
    *r = (struct recency){.records = aligned_alloc(BUCKET_BYTES, BUCKETS_FIRST * BUCKET_BYTES),
                          .n_buckets = BUCKETS_FIRST,
                          .weights = score_weights_of(BONUS)};
    if (r->records != NULL) {
        memset(r->records, 0, BUCKETS_FIRST * BUCKET_BYTES);
    }
    return r->records != NULL;
}

void recency_fini(struct recency *r)
{
    free(r->records);
}

/* A record lacks the bits that choose its new bucket, so all candidates get a copy. The wrong copies age out. */
static void grow(struct recency *r, size_t n_buckets)
{
    struct recency_record *records = aligned_alloc(BUCKET_BYTES, n_buckets * BUCKET_BYTES);
    if (records == NULL) {
        return;
    }
    for (size_t at = 0; at < n_buckets; at += r->n_buckets) {
        memcpy(records + at * RECENCY_WAYS, r->records, r->n_buckets * BUCKET_BYTES);
    }
    free(r->records);
    r->records = records;
    r->n_buckets = n_buckets;
}

static void cap_ages(struct recency *r)
{
    for (size_t bucket = r->tick % SWEEP_TICKS; bucket < r->n_buckets; bucket += SWEEP_TICKS) {
        struct recency_record *records = r->records + bucket * RECENCY_WAYS;
        for (unsigned i = 0; i < RECENCY_WAYS; i++) {
            if (recency_read(r, &records[i]).age > AGE_CAP) {
                records[i].tick = (r->tick - AGE_CAP) & SCORE_AGE_MAX;
                records[i].reuses = 0;
            }
        }
    }
}

void recency_tick(struct recency *r, uint64_t n_keys, uint64_t bytes_max)
{
    size_t n_buckets = r->n_buckets;
    while (n_buckets * RECENCY_WAYS < 2 * n_keys && 2 * n_buckets * BUCKET_BYTES <= bytes_max) {
        n_buckets *= 2;
    }
    if (n_buckets > r->n_buckets) {
        grow(r, n_buckets);
    }
    r->tick++;
    cap_ages(r);
}

struct recency_record *recency_add(struct recency *r, uint64_t hash)
{
    struct recency_record *bucket = recency_bucket(r, hash), *worst = bucket;
    uint32_t highest = 0;
    for (unsigned i = 0; i < RECENCY_WAYS && highest < SCORE_MAX; i++) {
        const uint32_t score = bucket[i].tag != 0 ? score_of(&r->weights, recency_read(r, &bucket[i])) : SCORE_MAX;
        if (score > highest) {
            highest = score;
            worst = &bucket[i];
        }
    }
    *worst = (struct recency_record){.tag = recency_tag(hash) & 0x3ffu, .tick = r->tick & SCORE_AGE_MAX};
    return worst;
}
