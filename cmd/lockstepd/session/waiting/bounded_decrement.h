/* A decrement of a bounded counter waits for units of other regions (docs/internals/MERGE.md, Bounded counters).
 *
 *   the region's share is ample         the command is pipelined like any write, and never waits
 *   else                                it is executed alone, so that no later command can overtake a retry
 *   the share was too small             that try has recorded a demand, and the client waits
 *   this replica has the units          it tries again; also if the sum is too small now, or to renew the demand
 *   the time is over                    it gets the reply of one last try
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_BOUNDED_DECREMENT_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_BOUNDED_DECREMENT_H

#include <stdbool.h>

struct client_request;
struct session;

/* True if the request decrements a bounded counter, in the group of session.at. */
bool bounded_decrement_may_wait(const struct session *session, const struct client_request *request);
/* Call before submitting to the group of session.at. True if this module takes the request over, to answer it later. */
bool bounded_decrement_takes_over(struct session *session, const struct client_request *request);

#endif
