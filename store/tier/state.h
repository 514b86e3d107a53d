/* Inside store/: declares `struct tier`, the tiering state of one store. None of it is replicated. */
#ifndef LOCKSTEP_STORE_TIER_STATE_H
#define LOCKSTEP_STORE_TIER_STATE_H

#include "store/keyspace/state.h"
#include "store/tier.h"
#include "store/tier/batch.h"
#include "store/tier/fetch.h"
#include "store/tier/segments.h"
#include "store/tier/sweep.h"

struct tier {
    /* Tags of recently used keys, by their hash: the reference bits of CLOCK. A collision only loses a mark. */
    uint8_t *marks;
    uint64_t marks_mask;
    /* The running read, or tier_no_call during a pause. If it is NULL, store->running.call is used instead. */
    const struct store_call *call;
    struct store_tier_stats stats;
    struct store *store; /* NULL once the store is freed, and the tier only waits for its requests */
    struct store_tier_config config;
    uint64_t cold_memory;         /* store_cold_memory */
    uint64_t extra_memory;        /* the part of `cold_memory` in small and oversized values (stub_extra_saving) */
    uint64_t load_overhead_bytes; /* real minus logical memory while a snapshot loads, until a tick accounts for it */
    uint64_t events;              /* store_tier_events */
    uint32_t tick;
    unsigned n_requests; /* the requests that are running on the device */
    /* Tags of cold keys that were read recently. A second read brings the value back into memory. */
    uint16_t *ghosts;
    uint64_t ghosts_mask;
    uint8_t *changed;    /* a second mark for each of `marks`, for large values that change often (sweep.c) */
    bool has_promotions; /* some fetches have is_promoted */
    bool (*aborts)(void *ctx);
    void *aborts_ctx;
    struct tier_segments segments;
    struct tier_fetches fetches;
    struct tier_batches batches;
    struct tier_sweep sweep;
};

static inline uint8_t tier_mark_of(uint64_t hash)
{
    return (uint8_t)(hash >> 56) | 1u;
}

/* Protects the key with this hash from the sweep's next visit. */
static inline void tier_mark(struct tier *tier, uint64_t hash)
{
    tier->marks[hash & tier->marks_mask] = tier_mark_of(hash);
}

/* The part of store_spillable_memory that is in memory. */
static inline uint64_t tier_warm_bytes(const struct tier *tier)
{
    return tier->store->spillable_bytes + tier->extra_memory - tier->cold_memory;
}

/* As aligned_alloc, but it ends the process if memory is exhausted. */
void *tier_io_buffer(size_t len);
/* Runs a request and its `done` now if `blocks`, and otherwise submits it. `done` must end with tier_io_end. */
void tier_io_begin(struct tier *tier, struct store_tier_io *io, bool blocks);
/* Ends a request. May free the tier, if its store is gone. */
void tier_io_end(struct tier *tier);

#endif
