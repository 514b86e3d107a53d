/* Inside the executor: backpressure for each user. A request of this node's clients counts against its user's *budget*
 * from when it is copied until it ends. The users that have requests share `queue_bytes_max` equally, or an eighth of
 * it at a node that forwards them. Nothing is refused for a budget:
 *
 *   above the budget, the user has                 what waits
 *   requests                                       each connection's next request, for its earlier ones
 *   forwarded requests                             its large requests, before they are forwarded
 *   requests of clients that have gone             its new connections (exec_user_has_leftovers) */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_BUDGET_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_BUDGET_H

#include "cmd/lockstepd/executor/request.h"

/* A request up to this size is always forwarded. Above the budget, each connection has only one such request. */
#define BUDGET_SMALL_BYTES 4096u

/* Counts a request whose record has `len` bytes, unless it is counted already. */
void budget_charge(struct exec_request *request, size_t len);
/* Call when the request leaves its queue. */
void budget_release(struct exec_request *request);
/* Call before the session becomes detached. */
void budget_detach(struct exec_session *session);
/* True if the request may be forwarded now. */
bool budget_may_forward(const struct exec_request *request, const struct store_request *input);

#endif
