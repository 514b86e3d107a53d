/* Inside the executor: decides in which phase a sampled request is (observe/trace.h). Mostly the request's state
 * determines the phase. A write at the leader keeps one state through several phases:
 *
 *   queue --proposed--> disk --stored here--> quorum --committed--> queue --its record--> execution
 *     +-- execution, while its script runs
 *     +-- locks, while a speculation across shards is open
 *
 * Replication runs beside the leader's own write, so `quorum` is only the time by which it takes longer. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TIMING_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TIMING_H

#include "cmd/lockstepd/executor/queue.h"
#include "cmd/lockstepd/observe/trace.h"

struct exec_batch;

struct timing {
    /* These are lists of traces. */
    struct list unproposed;
    struct list unstored, uncommitted; /* ordered by the index of their entry */
    struct list forwarded;             /* ordered by the number of their request */
    enum phase unproposed_phase;
    uint64_t write_ns;  /* start time of the last log write that was seen in flight */
    uint64_t script_us; /* executor_stats.cross_script_us counts up to this instant */
};

void timing_init(struct timing *timing);
void timing_fini(struct timing *timing);

/* Returns true if timing_committed or timing_iteration_end may have work. Otherwise callers can skip both, except that
 * timing_iteration_end is still needed while a speculation is open. */
static inline bool timing_is_busy(const struct timing *timing)
{
    return !list_empty(&timing->unstored) || !list_empty(&timing->uncommitted) ||
           timing->unproposed_phase != PHASE_QUEUE;
}

/* Call before a sampled request enters `state`. */
void timing_set_state(const struct exec_request *request, enum exec_state state);
void timing_proposed(struct executor *ex, const struct exec_batch *batch);
/* Call when the entries up to `index` are committed. */
void timing_committed(struct executor *ex, uint64_t index);
/* Call in each loop iteration, after the replica has started its disk writes. */
void timing_iteration_end(struct executor *ex);

#endif
