/* Inside store/: ranks keys for LRU and LFU. The key with the highest score is the best victim.
 *
 *   score = age / (1 + bonus * reuses)
 *
 * LRU counts no reuses. LFU learns the bonus: memory is divided best between keys with and without reuses when those of
 * both kinds that are about to be evicted earn equally many hits for the time that they stay. Every replica sees all
 * evictions, so every replica learns. Knows nothing of keys or of the clock. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_SCORE_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_SCORE_H

#include <stdint.h>

#define SCORE_AGE_MAX 16383u
#define SCORE_REUSES_MAX 15u
#define SCORE_MAX (UINT32_C(1) << 31)

struct score_input {
    unsigned age; /* ticks since the last use */
    unsigned reuses;
};

struct score_weights {
    uint16_t of_reuses[SCORE_REUSES_MAX + 1];
};

struct score_weights score_weights_of(double bonus);

/* Returns a score from 1 to below SCORE_MAX. An eighth of a tick is added so that reuses also order keys of age 0. */
static inline uint32_t score_of(const struct score_weights *weights, struct score_input key)
{
    return (8 * key.age + 1) * weights->of_reuses[key.reuses];
}

struct score_tuner {
    /* public */
    struct score_weights weights;
    /* private */
    double bonus;
    uint32_t margin;  /* about the median score of recent victims; 0: there were none */
    uint64_t victims; /* victims since the last adjustment */
    struct {
        uint64_t hits; /* hits with a score near the margin */
        uint64_t ages; /* the sum of the victims' ages */
    } kinds[2];        /* for keys without and with reuses; the counts decay */
};

void score_tuner_init(struct score_tuner *tuner);
/* Records that a key is used again, whether it was evicted meanwhile or not. */
void score_tuner_note_reuse(struct score_tuner *tuner, struct score_input key);
/* Records an eviction. `n_keys` is how many keys the policy may evict. */
void score_tuner_note_victim(struct score_tuner *tuner, struct score_input key, uint64_t n_keys);

#endif
