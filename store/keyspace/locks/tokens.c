#include "store/keyspace/locks/tokens.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/entry/allocate.h"
#include "store/plant.h"

#define FILLS_BYTES ((size_t)FILL_BUCKETS * FILLS_PER_BUCKET * sizeof(struct fill))
/* Times above this one (in the year 2248) don't raise tokens any more. */
#define TIME_MS_MAX (UINT64_C(1) << 43)

/* --- Digests ------------------------------------------------------------------------------------------------------ */

static uint64_t digest_fill(const struct fill *fill)
{
    return XXH3_64bits(fill, sizeof *fill);
}

static uint64_t digest_counter(const struct tokens *t)
{
    const uint64_t words[2] = {t->last, t->forget_ms};
    return t->last > 0 ? XXH3_64bits(words, sizeof words) : 0;
}

void tokens_set(struct tokens *t, uint64_t last, uint64_t forget_ms)
{
    t->digests -= digest_counter(t);
    t->last = last;
    t->forget_ms = forget_ms;
    t->digests += digest_counter(t);
}

/* --- Tokens ------------------------------------------------------------------------------------------------------- */

void tokens_raise(struct tokens *t, uint64_t token)
{
    if (token > t->last) {
        tokens_set(t, token, t->forget_ms);
    }
}

uint64_t tokens_next(struct tokens *t, uint64_t time_ms)
{
    if (time_ms < TIME_MS_MAX && !STORE_PLANT(STORE_PLANT_TOKEN_REUSED)) {
        tokens_raise(t, (time_ms << 20) / 1000);
    }
    tokens_raise(t, t->last + 1);
    return t->last;
}

/* --- Fills -------------------------------------------------------------------------------------------------------- */

static struct fill *bucket_of(const struct tokens *t, const uint64_t hash[2])
{
    return &t->fills[hash[1] % FILL_BUCKETS * FILLS_PER_BUCKET];
}

/* Hashes a name equally on all nodes, whatever the seeds of their tables are. Two names with the same hash share a
 * fill, so a client may be refused needlessly. */
static void hash_name(unsigned database, struct iovec name, uint64_t hash[2])
{
    const XXH128_hash_t h = XXH3_128bits_withSeed(name.iov_base, name.iov_len, database);
    hash[0] = h.low64;
    hash[1] = h.high64;
}

static struct fill *find(const struct tokens *t, const uint64_t hash[2])
{
    struct fill *bucket = t->fills != NULL ? bucket_of(t, hash) : NULL;
    for (unsigned i = 0; bucket != NULL && i < FILLS_PER_BUCKET; i++) {
        if (bucket[i].token != 0 && bucket[i].hash[0] == hash[0] && bucket[i].hash[1] == hash[1]) {
            return &bucket[i];
        }
    }
    return NULL;
}

static void leave(struct tokens *t, struct fill *fill)
{
    t->digests -= digest_fill(fill);
    t->n_fills--;
    *fill = (struct fill){0};
}

/* Returns a free entry of the bucket. If there is none, evicts the fill whose lease ends first. */
static struct fill *claim_entry(struct tokens *t, const uint64_t hash[2])
{
    struct fill *bucket = bucket_of(t, hash), *first = bucket;
    for (unsigned i = 0; i < FILLS_PER_BUCKET; i++) {
        struct fill *fill = &bucket[i];
        if (fill->token == 0) {
            return fill;
        }
        const bool earlier = fill->until_ms < first->until_ms;
        if (earlier || (fill->until_ms == first->until_ms && fill->token < first->token)) {
            first = fill;
        }
    }
    leave(t, first);
    return first;
}

static void enter(struct tokens *t, struct fill *place, const struct fill *fill)
{
    *place = *fill;
    t->digests += digest_fill(place);
    t->n_fills++;
}

static void allocate(struct tokens *t)
{
    if (t->fills == NULL) {
        t->fills = must_calloc(1, FILLS_BYTES);
    }
}

const struct fill *fill_find(const struct tokens *t, unsigned database, struct iovec name)
{
    uint64_t hash[2];
    if (t->n_fills == 0) {
        return NULL;
    }
    hash_name(database, name, hash);
    return find(t, hash);
}

void fill_begin(struct tokens *t, unsigned database, struct iovec name, uint64_t token, uint64_t until_ms)
{
    struct fill fill = {.token = token, .until_ms = until_ms};
    const uint64_t forget_ms = until_ms + FILL_LATE_MS;
    (void)fill_end(t, database, name);
    allocate(t);
    hash_name(database, name, fill.hash);
    enter(t, claim_entry(t, fill.hash), &fill);
    tokens_set(t, t->last, forget_ms > t->forget_ms ? forget_ms : t->forget_ms);
}

bool fill_end(struct tokens *t, unsigned database, struct iovec name)
{
    uint64_t hash[2];
    if (t->n_fills == 0) {
        return false;
    }
    hash_name(database, name, hash);
    struct fill *fill = find(t, hash);
    if (fill != NULL) {
        leave(t, fill);
    }
    return fill != NULL;
}

void fills_end_all(struct tokens *t)
{
    free(t->fills);
    t->fills = NULL;
    t->n_fills = 0;
    t->digests = 0;
    t->forget_ms = 0;
    t->digests = digest_counter(t);
}

/* --- For snapshots and overlays ----------------------------------------------------------------------------------- */

const struct fill *fill_at(const struct tokens *t, unsigned place)
{
    assert(place < FILL_BUCKETS * FILLS_PER_BUCKET);
    return t->fills != NULL && t->fills[place].token != 0 ? &t->fills[place] : NULL;
}

bool fill_add(struct tokens *t, const struct fill *fill)
{
    const bool valid = fill->token != 0 && fill->token <= t->last && fill->until_ms <= t->forget_ms;
    if (!valid || find(t, fill->hash) != NULL) {
        return false;
    }
    allocate(t);
    const struct fill *bucket = bucket_of(t, fill->hash);
    unsigned i = 0;
    while (i < FILLS_PER_BUCKET && bucket[i].token != 0) {
        i++;
    }
    if (i == FILLS_PER_BUCKET) {
        return false;
    }
    enter(t, claim_entry(t, fill->hash), fill);
    return true;
}

unsigned fill_bucket(unsigned database, struct iovec name)
{
    uint64_t hash[2];
    hash_name(database, name, hash);
    return (unsigned)(hash[1] % FILL_BUCKETS);
}

void fills_copy(struct tokens *to, const struct tokens *from, unsigned bucket)
{
    for (unsigned i = 0; i < FILLS_PER_BUCKET; i++) {
        const struct fill *fill = fill_at(from, bucket * FILLS_PER_BUCKET + i);
        if (fill != NULL) {
            (void)fill_add(to, fill);
        }
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void tokens_fini(struct tokens *t)
{
    free(t->fills);
    *t = (struct tokens){0};
}

void tokens_replace(struct tokens *t, struct tokens *other)
{
    tokens_fini(t);
    *t = *other;
    *other = (struct tokens){0};
}
