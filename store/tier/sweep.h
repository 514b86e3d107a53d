/* Inside store/tier/: the one walk that spills values and collects garbage. Its position goes round all keys in the
 * order of their hashes, as the hand of CLOCK does. It spills a value that was not used since its last visit, and moves
 * the values of sparse segments. So each turn writes one run, in the order in which snapshots and moves read. */
#ifndef LOCKSTEP_STORE_TIER_SWEEP_H
#define LOCKSTEP_STORE_TIER_SWEEP_H

#include "store/tier/read_ahead.h"

struct tier;

/* Starts as zeros. */
struct tier_sweep {
    /* private */
    unsigned database;
    uint64_t cursor;
    uint64_t turns;         /* how often the walk has ended */
    uint64_t progress_turn; /* the turn in which the walk last found a value, or a tick let it try again */
    uint64_t spill_turn;    /* with spills_all: values may be in memory until this turn begins */
    /* With `collects`, garbage is collected until the walk reaches this turn and position. */
    bool collects;
    uint64_t collect_turn, collect_position;
    uint64_t indexed_bytes, last_indexed_bytes; /* indexed documents in memory: in this turn, and in the last */
    uint64_t small_bytes;                       /* what spilling small values has freed in this turn */
    bool has_skipped_small;                     /* in a part of this turn, small values were not wanted */
    uint64_t futile_bytes; /* up to this much store_fixed_memory, a turn would find too few small values */
    struct read_ahead moves;
};

/* Reports that the key with this hash has got a value in memory. */
void tier_sweep_note_value(struct tier *tier, uint64_t hash);
/* Reports that a write has had to load the value of this key, which has `len` bytes. */
void tier_sweep_note_change(struct tier *tier, uint64_t hash, size_t len);
/* Decides whether to collect garbage. Visits every segment. */
void tier_sweep_plan(struct tier *tier);
/* Returns store_fixed_memory minus its limit (negative if below), as far as spilling small values may help. */
int64_t tier_sweep_excess(const struct tier *tier);
/* True if values can be spilled: the device is not full, and no write has just failed. */
bool tier_sweep_can_spill(const struct tier *tier);
/* Does a bounded amount of work, without waiting for the device. Returns true if more can be done at once. */
bool tier_sweep_step(struct tier *tier);
/* Waits for the device until no more than `bytes` of spillable values are in memory, and there is no tier_sweep_excess,
 * as far as that is possible. */
void tier_sweep_until(struct tier *tier, uint64_t bytes);
/* Spills a new key of a store that is being loaded, or keeps it for its index. The caller writes the last batch. */
void tier_sweep_spill(struct tier *tier, const struct key *key);

#endif
