#include "store/keyspace/watch/removals.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/entry/allocate.h"

#define TAG_MASK ((UINT64_C(1) << REMOVAL_TAG_BITS) - 1)

void removals_begin(struct removals *r, uint64_t revision)
{
    assert(r->buckets == NULL);
    r->since = revision;
    r->buckets = must_calloc(REMOVALS_BUCKETS, sizeof *r->buckets);
}

void removals_fini(struct removals *r)
{
    free(r->buckets);
    *r = (struct removals){0};
}

bool removals_copy(const struct removals *r, struct removals *to)
{
    const size_t bytes = REMOVALS_BUCKETS * sizeof *r->buckets;
    *to = (struct removals){.since = r->since};
    if (r->buckets == NULL) {
        return true;
    }
    to->buckets = malloc(bytes);
    if (to->buckets == NULL) {
        return false;
    }
    memcpy(to->buckets, r->buckets, bytes);
    return true;
}

/* This hash is the same on all nodes. Every process that applies the same entries must get the same result, even a tool
 * whose table has another seed. */
static uint64_t hash_of(unsigned database, struct iovec name)
{
    return XXH3_64bits_withSeed(name.iov_base, name.iov_len, database);
}

static struct removals_bucket *bucket_of(const struct removals *r, uint64_t hash)
{
    return &r->buckets[(hash >> REMOVAL_TAG_BITS) % REMOVALS_BUCKETS];
}

void removals_prefetch(const struct removals *r, unsigned database, struct iovec name)
{
    if (r->buckets != NULL) {
        const struct removals_bucket *bucket = bucket_of(r, hash_of(database, name));
        __builtin_prefetch(bucket, 1);
        __builtin_prefetch(&bucket->removals[REMOVALS_PER_BUCKET - 1], 1);
    }
}

/* Insert the removal at the front of its bucket. It displaces an older one of the same key, or else the oldest. */
void removals_add(struct removals *r, unsigned database, struct iovec name, uint64_t revision)
{
    if (r->buckets == NULL) {
        return;
    }
    const uint64_t hash = hash_of(database, name), removal = revision << REMOVAL_TAG_BITS | (hash & TAG_MASK);
    uint64_t *removals = bucket_of(r, hash)->removals;
    unsigned at = 0;
    while (at < REMOVALS_PER_BUCKET - 1 && removals[at] != 0 && ((removals[at] ^ hash) & TAG_MASK) != 0) {
        at++;
    }
    if (removals[at] >= removal) {
        return;
    }
    for (; at > 0 && removals[at - 1] < removal; at--) {
        removals[at] = removals[at - 1];
    }
    removals[at] = removal;
}

void removals_add_all(struct removals *r, uint64_t revision)
{
    r->since = revision;
}

bool removals_after(const struct removals *r, unsigned database, struct iovec name, uint64_t revision)
{
    assert(r->buckets != NULL);
    if (revision < r->since) {
        return true;
    }
    const uint64_t hash = hash_of(database, name);
    const uint64_t *removals = bucket_of(r, hash)->removals;
    for (unsigned i = 0; i < REMOVALS_PER_BUCKET; i++) {
        if (removals[i] >> REMOVAL_TAG_BITS <= revision) {
            return false; /* neither this removal nor any that has left the bucket is later than `revision` */
        }
        if (((removals[i] ^ hash) & TAG_MASK) == 0) {
            return true;
        }
    }
    return true; /* the key's removal may have left the bucket */
}
