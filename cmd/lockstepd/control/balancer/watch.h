/* Watches the shards while the balancer has no goal, and sets one if `shard-balance` asks for that. It acts only on
 * conditions that have lasted. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_WATCH_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_WATCH_H

#include "cmd/lockstepd/control/balancer/job.h"
#include "cmd/lockstepd/control/balancer/reporter.h"

/* The struct starts zeroed. */
struct balance_watch {
    /* private */
    uint64_t checked_ms;
    uint64_t uneven_ms, crowded_ms; /* for plan_has_lasted */
    unsigned n_shards;              /* the number of shards at the last check */
    bool wants_shard;
    struct busy_gauge gauge; /* measures the load while this is the only shard */
};

/* In all functions, `first` is the job of the first group. */
bool balance_watch_is_due(const struct balance_watch *watch, const struct job *first, uint64_t now_ms);
/* Call it when a check is due: after a poll round, or at any time while sharding is off. `goal` has the outcome of the
 * last goal. Returns true if it has replaced `*goal` with a new goal, which the caller must store. */
bool balance_watch_check(struct balance_watch *watch, const struct job *first, uint64_t now_ms, struct goal *goal);
bool balance_watch_wants_shard(const struct balance_watch *watch, const struct job *first);

#endif
