/* Inside store/: estimates the miss-ratio curve from the keys whose hash is below a threshold, which falls as the
 * sample fills (SHARDS: Waldspurger et al., FAST 2015). Evicted keys stay in the sample.
 *
 * A cache holds the keys with the lowest scores (score.h). So a read is a hit if the memory is at least the key's
 * *distance*: the bytes of all keys with a lower score. The sample only estimates how many hits would be lost or
 * gained. That is added to the true count, so it does not matter whether the hottest keys are in the sample. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_CURVE_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_CURVE_H

#include "store/forecast.h"
#include "store/keyspace/shortage/score.h"

#define CURVE_KEYS_MAX 4096u
#define CURVE_CHAINS 2048u
/* Histograms have 8 bins for each power of two. */
#define CURVE_SCORE_BINS (8u * 32)
#define CURVE_DISTANCE_BINS (8u * 64)

struct curve_key {
    uint64_t id;
    uint64_t bytes;
    uint64_t deadline_ms; /* 0 if the key was deleted */
    uint32_t tick;
    uint16_t next; /* the next key in the chain, as its index + 1, or 0 at the end */
    uint8_t reuses;
    bool is_evicted;
};

/* Initialize a curve with both curve_forget functions. */
struct curve {
    /* private */
    uint64_t threshold;
    uint64_t scale; /* how many keys one sampled key represents */
    unsigned n_keys;
    unsigned touches; /* uses since the last curve_rank, which set `weights` and `distances` */
    struct score_weights weights;
    uint64_t distances[CURVE_SCORE_BINS];
    struct curve_reads {
        uint64_t period;
        uint64_t hits_forgotten, misses_forgotten; /* the parts of the store's counts that are ignored */
        uint64_t hits[CURVE_DISTANCE_BINS], misses[CURVE_DISTANCE_BINS];
    } reads;
    uint16_t chains[CURVE_CHAINS];
    struct curve_key keys[CURVE_KEYS_MAX];
};

struct curve_moment {
    uint32_t tick;
    uint64_t time_ms;
    uint64_t memory; /* store_memory */
};

void curve_forget_keys(struct curve *curve);
void curve_forget_reads(struct curve *curve, const struct store_stats *stats);

/* The next five functions take only hashes for which this is true. The lowest byte of a hash is ignored. */
static inline bool curve_samples(const struct curve *curve, uint64_t hash)
{
    return hash < curve->threshold;
}
/* Record that the key is in the store. Call curve_touch next. */
void curve_put(struct curve *curve, uint64_t hash, uint64_t bytes, uint64_t deadline_ms);
void curve_touch(struct curve *curve, uint64_t hash, uint32_t tick, unsigned reuses);
void curve_evict(struct curve *curve, uint64_t hash);
void curve_delete(struct curve *curve, uint64_t hash);
/* Counts a read. Call it before the read's curve_touch. */
void curve_count_read(struct curve *curve, uint64_t hash, struct curve_moment now, bool is_hit);

/* True if curve_rank is due. */
bool curve_is_stale(const struct curve *curve);
/* Compute the distance of each score, and drop the keys that no size of the forecast would hold. Set `has_pinned` if
 * the store has keys that are never evicted, and not sampled. */
void curve_rank(struct curve *curve, const struct score_weights *weights, struct curve_moment now, bool has_pinned);

/* Halve the counts of reads as often as is due. */
void curve_decay(struct curve *curve, const struct store_stats *stats, uint64_t now_ms);
/* With a memory limit of M, the sampled databases get M - `taken_bytes`, and at most `bytes_max`. */
struct curve_space {
    uint64_t limit_bytes; /* the present limit, of which the forecast's sizes are multiples */
    uint64_t taken_bytes, bytes_max;
};
void curve_forecast(const struct curve *curve, const struct store_stats *stats, struct curve_space space,
                    struct store_forecast *forecast);

#endif
