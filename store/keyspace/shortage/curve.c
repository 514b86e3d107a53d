#include "store/keyspace/shortage/curve.h"

#include <string.h>

/* At most one key in so many is sampled, which bounds the cost per command. */
#define SCALE_MIN 16u
/* If a ranking leaves more keys than this, the sampling rate is halved. Below SCALE_CHEAP, a smaller sample
 * suffices. */
#define KEYS_HIGH (CURVE_KEYS_MAX * 5 / 8)
#define KEYS_ENOUGH 1024u
#define SCALE_CHEAP 64u
/* If the sample has fewer keys than this, the dataset has shrunk, and the sampling rate doubles again. */
#define KEYS_LOW 128u
#define TOUCHES_MIN 128u
/* Evicted keys are kept up to a distance of this many times the memory. */
#define REACH 5u
/* A bin's width is about a twelfth of its values. A memory size counts as covering a bin if it covers half of it. */
#define HALF_BIN_PART 24u
#define HALF_LIFE_MS (UINT64_C(5) * 60 * 1000)

static unsigned bin_of(uint64_t value)
{
    const unsigned exponent = 63 - (unsigned)__builtin_clzll(value | 8);
    return exponent * 8 + (unsigned)(value >> (exponent - 3) & 7);
}

void curve_forget_keys(struct curve *c)
{
    c->scale = SCALE_MIN;
    c->threshold = UINT64_MAX / SCALE_MIN + 1;
    c->n_keys = c->touches = 0;
    c->weights = score_weights_of(0);
    memset(c->distances, 0, sizeof c->distances);
    memset(c->chains, 0, sizeof c->chains);
}

void curve_forget_reads(struct curve *c, const struct store_stats *stats)
{
    c->reads = (struct curve_reads){.hits_forgotten = stats->hits, .misses_forgotten = stats->misses};
}

/* --- The sample --------------------------------------------------------------------------------------------------- */

static struct curve_key *find(struct curve *c, uint64_t hash)
{
    unsigned at = c->chains[(hash >> 8) % CURVE_CHAINS];
    while (at != 0 && c->keys[at - 1].id != hash >> 8) {
        at = c->keys[at - 1].next;
    }
    return at != 0 ? &c->keys[at - 1] : NULL;
}

static struct curve_key *append(struct curve *c, const struct curve_key *key)
{
    uint16_t *chain = &c->chains[key->id % CURVE_CHAINS];
    struct curve_key *added = &c->keys[c->n_keys++];
    *added = *key;
    added->next = *chain;
    *chain = (uint16_t)c->n_keys;
    return added;
}

void curve_put(struct curve *c, uint64_t hash, uint64_t bytes, uint64_t deadline_ms)
{
    struct curve_key *key = find(c, hash);
    if (key == NULL && c->n_keys < CURVE_KEYS_MAX) {
        key = append(c, &(struct curve_key){.id = hash >> 8});
    }
    if (key != NULL) {
        key->bytes = bytes;
        key->deadline_ms = deadline_ms;
        key->is_evicted = false;
    }
}

void curve_touch(struct curve *c, uint64_t hash, uint32_t tick, unsigned reuses)
{
    struct curve_key *key = find(c, hash);
    if (key != NULL) {
        c->touches += key->tick != tick;
        key->tick = tick;
        key->reuses = (uint8_t)(reuses < SCORE_REUSES_MAX ? reuses : SCORE_REUSES_MAX);
    }
}

void curve_evict(struct curve *c, uint64_t hash)
{
    struct curve_key *key = find(c, hash);
    if (key != NULL) {
        key->is_evicted = true;
    }
}

void curve_delete(struct curve *c, uint64_t hash)
{
    struct curve_key *key = find(c, hash);
    if (key != NULL) {
        key->deadline_ms = 0;
    }
}

/* --- Distances ---------------------------------------------------------------------------------------------------- */

static inline unsigned score_bin(const struct curve *c, const struct curve_key *key, uint32_t tick)
{
    const uint32_t age = tick - key->tick;
    return bin_of(score_of(&c->weights, (struct score_input){age < SCORE_AGE_MAX ? age : SCORE_AGE_MAX, key->reuses}));
}

bool curve_is_stale(const struct curve *c)
{
    return c->touches >= TOUCHES_MIN + c->n_keys / 2 || c->n_keys > CURVE_KEYS_MAX * 7 / 8;
}

void curve_rank(struct curve *c, const struct score_weights *weights, struct curve_moment now, bool has_pinned)
{
    uint64_t bytes[CURVE_SCORE_BINS] = {0}, resident = 0;
    const unsigned n = c->n_keys;

    c->weights = *weights;
    c->n_keys = c->touches = 0;
    memset(c->chains, 0, sizeof c->chains);
    for (const struct curve_key *key = c->keys; key < c->keys + n; key++) {
        const unsigned bin = score_bin(c, key, now.tick);
        if (key->deadline_ms > now.time_ms && curve_samples(c, key->id << 8) &&
            (!key->is_evicted || c->distances[bin] <= REACH * now.memory)) {
            bytes[bin] += key->bytes * c->scale;
            resident += key->is_evicted ? 0 : key->bytes * c->scale;
            (void)append(c, key);
        }
    }
    /* The store's true size corrects the sampling error. A large gap has another cause: pinned keys, which take memory
     * at any size, or keys of a snapshot that were never used here, which go first. */
    const bool is_whole = !has_pinned && resident > now.memory - now.memory / 4;
    const double correction = is_whole || resident > now.memory ? (double)now.memory / (double)resident : 1;
    uint64_t below = has_pinned && now.memory > resident ? now.memory - resident : 0;
    for (unsigned bin = 0; bin < CURVE_SCORE_BINS; bin++) {
        const uint64_t own = bytes[bin] > 0 ? (uint64_t)((double)bytes[bin] * correction) : 0;
        c->distances[bin] = below + own / 2;
        below += own;
    }
    if (c->n_keys > (c->scale < SCALE_CHEAP ? KEYS_ENOUGH : KEYS_HIGH)) {
        c->scale *= 2;
        c->threshold /= 2;
    } else if (c->n_keys < KEYS_LOW && c->scale > SCALE_MIN) {
        c->scale /= 2;
        c->threshold *= 2;
    }
}

/* --- Reads -------------------------------------------------------------------------------------------------------- */

void curve_count_read(struct curve *c, uint64_t hash, struct curve_moment now, bool is_hit)
{
    const struct curve_key *key = find(c, hash);
    if (key == NULL || key->deadline_ms <= now.time_ms) {
        return;
    }
    /* The true outcome overrules the estimate. A full store is within half a bin of its limit. */
    const unsigned bin = bin_of(c->distances[score_bin(c, key, now.tick)]);
    if (is_hit) {
        const unsigned most = bin_of(now.memory - 2 * (now.memory / HALF_BIN_PART));
        c->reads.hits[bin < most ? bin : most] += c->scale;
    } else if (key->is_evicted) {
        const unsigned least = bin_of(now.memory) + 1;
        c->reads.misses[bin > least ? bin : least] += c->scale;
    }
}

void curve_decay(struct curve *c, const struct store_stats *stats, uint64_t now_ms)
{
    struct curve_reads *r = &c->reads;
    const uint64_t period = now_ms / HALF_LIFE_MS;
    if (r->period != 0 && period > r->period) {
        const uint64_t shift = period - r->period < 63 ? period - r->period : 63;
        r->hits_forgotten = stats->hits - ((stats->hits - r->hits_forgotten) >> shift);
        r->misses_forgotten = stats->misses - ((stats->misses - r->misses_forgotten) >> shift);
        for (unsigned bin = 0; bin < CURVE_DISTANCE_BINS; bin++) {
            r->hits[bin] >>= shift;
            r->misses[bin] >>= shift;
        }
    }
    r->period = period;
}

void curve_forecast(const struct curve *c, const struct store_stats *stats, struct curve_space space,
                    struct store_forecast *forecast)
{
    const struct curve_reads *r = &c->reads;
    const uint64_t hits = stats->hits - r->hits_forgotten, misses = stats->misses - r->misses_forgotten;
    uint64_t lost = 0, gained = 0;

    for (unsigned bin = 0; bin < CURVE_DISTANCE_BINS; bin++) {
        lost += r->hits[bin];
    }
    forecast->reads = hits + misses;
    for (unsigned size = 0, bin = 0; size < STORE_FORECAST_SIZES; size++) {
        const uint64_t all = (size % 2 == 0 ? space.limit_bytes : space.limit_bytes / 70 * 99) / 4 << size / 2;
        const uint64_t left = all > space.taken_bytes ? all - space.taken_bytes : 0;
        const uint64_t bytes = left < space.bytes_max ? left : space.bytes_max;
        for (; bin <= bin_of(bytes - bytes / HALF_BIN_PART); bin++) {
            lost -= r->hits[bin];
            gained += r->misses[bin];
        }
        forecast->hits[size] = hits - (lost < hits ? lost : hits) + (gained < misses ? gained : misses);
    }
}
