/* What operators see of requests across shards: their share in the last minute, and how long slots have been locked.
 * Pure; its owner passes the time and the counters. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_CROSSING_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_CROSSING_H

#include "store/prepared.h"

#define CROSSING_WINDOW_S 60u
#define CROSSING_GROUPS_MAX 16u

/* Counts of the requests of non-cluster clients: all, and those that crossed shards. */
struct crossing_counts {
    uint64_t all, crossing;
};

/* Starts as zeros. */
struct crossing_window {
    struct crossing_counts past[CROSSING_WINDOW_S];
    unsigned oldest;
};

/* Call it every second, with the totals. */
static inline void crossing_tick(struct crossing_window *window, struct crossing_counts totals)
{
    window->past[window->oldest] = totals;
    window->oldest = (window->oldest + 1) % CROSSING_WINDOW_S;
}

/* Returns the counts of the last minute. A request counts for `all` when it begins, and for `crossing` when it ends,
 * which may be in a later window. */
static inline struct crossing_counts crossing_recent(const struct crossing_window *window,
                                                     struct crossing_counts totals)
{
    const uint64_t all = totals.all - window->past[window->oldest].all;
    const uint64_t crossing = totals.crossing - window->past[window->oldest].crossing;

    return (struct crossing_counts){all > crossing ? all : crossing, crossing};
}

/* The cross-shard batch that has slots of one store locked, and since when. Starts as zeros. */
struct crossing_lock {
    struct store_batch_id id;
    uint64_t since_ms;
};

/* Returns the whole seconds since a call first saw this batch, or 0 for NULL. Call it at least every second. */
static inline uint64_t crossing_lock_age_s(struct crossing_lock *lock, const struct store_prepared *batch,
                                           uint64_t now_ms)
{
    if (batch != NULL && store_batch_id_compare(batch->id, lock->id) != 0) {
        *lock = (struct crossing_lock){.id = batch->id, .since_ms = now_ms};
    }
    return batch != NULL ? (now_ms - lock->since_ms) / 1000 : 0;
}

#endif
