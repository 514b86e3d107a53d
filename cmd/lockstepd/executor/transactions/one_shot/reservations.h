/* Inside the executor: for how long shards keep the slots that they have reserved for a script (claims.h). A script
 * that meets a lock gets a *ticket*, and the oldest ticket rules. While its script waits, lower shards keep their
 * reservations, and higher ones end theirs: that is the order of claims, so the two can't deadlock. When it has run,
 * all reservations end. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_RESERVATIONS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_RESERVATIONS_H

#include "cmd/lockstepd/executor/request.h"
#include "store/slots.h"

/* The struct starts zeroed. */
struct reservations {
    uint32_t n_tickets;
    uint32_t oldest;
    uint64_t oldest_until_us;   /* the oldest ticket's request counts as gone if it meets no lock until then */
    bool has[STORE_SHARDS_MAX]; /* the shard may have reserved slots */
};

/* Call when the request's speculation has met a lock or a claim of this shard. */
void reservations_meet_lock(struct executor *ex, struct exec_request *request, unsigned shard);
/* Call when the request with this ticket has got all its slots. */
void reservations_end(struct executor *ex, uint32_t ticket);

#endif
