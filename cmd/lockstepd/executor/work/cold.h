/* Inside the executor: keeps the event loop from waiting for cold values (store/tier.h). Their reads start as early as
 * possible, and only those who need them wait:
 *
 * - A read waits in its session's list (reads/read.h). One that is tried at once gives up at the first cold value.
 * - A write is parked at the leader, as EXEC_COLD, so that it does not hold up the log.
 * - An entry waits before it is applied. A follower starts its reads when it receives the entry. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_COLD_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_COLD_H

#include "cmd/lockstepd/executor/request.h"

/* The functions below require `is_on`. */
struct cold {
    /* public, read only */
    bool is_on; /* the store has a tier */
    /* private: store_tier_events when a write was last parked, and when the next entry had to wait; 0: none waits */
    uint64_t parked_events, entry_events;
};

void cold_init(struct executor *ex);

/* Starts the reads of a request that has to wait for something else. */
void cold_prefetch(struct executor *ex, struct exec_request *request, const struct store_request *in);
/* Checks a read that could otherwise be answered. Returns EXEC_UNDECIDED if it can go on, EXEC_COLD if it must wait
 * (exec_session.cold_us says since when), or EXEC_TOO_COLD if its values don't fit into memory. */
enum exec_outcome cold_check_read(struct executor *ex, struct exec_request *read);
/* Returns why a write can't join the leader's open batch yet, or EXEC_UNDECIDED. */
enum exec_outcome cold_check_write(struct executor *ex, struct exec_request *write, const struct store_request *in);

/* Call them when a request has run speculatively or has ended, and when an entry has been applied: each may have left
 * prefetched values unused. */
void cold_request_ran(struct executor *ex, const struct store_request *in);
void cold_request_ended(struct executor *ex, const struct exec_request *request);
void cold_entry_applied(struct executor *ex, const void *data, size_t len);

/* Call it in each loop iteration before requests are routed, and cold_flush after entries were applied. */
void cold_poll(struct executor *ex);
void cold_flush(struct executor *ex);

#endif
