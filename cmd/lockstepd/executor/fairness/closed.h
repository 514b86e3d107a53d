/* Inside the executor: keeps later writes from overtaking those of a closed connection (key_holds.h).
 *
 * While a session whose client has hung up has parked requests, it holds the keys that its parked writes name. A later
 * write to such a key is parked with EXEC_AFTER_CLOSED, until the holder has no parked request left. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_CLOSED_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_CLOSED_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/util/buckets.h"

struct closed {
    struct key_holds holds;
};

void closed_fini(struct closed *closed);

/* Call for each write of a session that has hung up, when it is parked. */
void closed_hold(const struct exec_request *write);
/* Call when such a session has no parked request left. Wakes the sessions that wait for it. */
void closed_release(struct exec_session *session);
/* Returns EXEC_AFTER_CLOSED and arranges a wake-up if the write must be parked, and otherwise EXEC_UNDECIDED. */
enum exec_outcome closed_check(const struct exec_request *write, const struct store_request *input);

#endif
