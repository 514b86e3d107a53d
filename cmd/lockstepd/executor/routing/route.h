/* Inside the executor: decides which node executes a request, and when.
 *
 * All requests of a session that are away take one route: to one node, in one term. That keeps their order. A request
 * that can't take this route, or is behind a parked one, is parked. When no request of the session is away any more,
 * the session is *advanced*: its parked requests are routed again, in their order. A session that
 * waits for a turn goes on when it gets one, as if its parked requests had only just come. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_ROUTE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_ROUTE_H

#include "cmd/lockstepd/executor/request.h"

struct route {
    uint64_t leaderless_us;              /* when the leader was lost, or 0 while a leader is known */
    uint64_t declined_id, declined_term; /* a node that has said that it no longer leads in that term */
    /* A request waits for something of which the executor gets no notice, such as the users of another group. The event
     * still wakes the loop, so the request is routed again in the next iteration. */
    bool wakes_each_iteration;
    struct store_request_reader reader; /* scratch for parked requests */
};

void route_init(struct executor *ex);
void route_fini(struct executor *ex);

/* Returns the node that executes requests, or 0 if none is known. */
uint64_t route_leader(const struct executor *ex);
/* Returns how long requests wait for a leader. */
uint64_t route_timeout_us(const struct executor *ex);
/* Returns the time until which requests wait for a leader. Call it only while none is known. */
uint64_t route_leaderless_deadline_us(const struct executor *ex);
/* On a leader: true if unapplied entries may change users, options or prefixes. Another node may already have
 * acknowledged those changes. */
bool route_awaits_log(const struct executor *ex);
/* True if this merge group's dataset has no origin yet, or still that of the group from which it was copied. */
bool route_awaits_origin(const struct executor *ex);
/* Route a request after queue_add: execute it here, forward it, park it or refuse it. */
void route_request(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Route the parked requests of a session, from `first` on, until one is parked again. None before it may be parked. */
void route_from(struct executor *ex, struct exec_request *first);

/* Call when the node that led in `term` has declined a request, because it does not lead any more. */
void route_declined(struct executor *ex, uint64_t leader, uint64_t term);
/* Call when the replica has found or lost a leader, or when a link has come up or gone down. */
void route_leader_changed(struct executor *ex);
/* Wakes the sessions whose deadline has come. Call it once in each loop iteration. */
void route_poll(struct executor *ex);
/* For each session that is due, deliver finished replies and route parked requests again. */
void route_advance(struct executor *ex);

#endif
