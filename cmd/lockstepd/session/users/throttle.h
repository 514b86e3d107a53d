/* Slows a user down to its limit of requests per second (the option `per-user-limits`), without errors. Loop thread
 * only.
 *
 * Each user has a token bucket at each node, and a request takes one token. A request that finds none is deferred. Its
 * session then takes no further request, so the socket is no longer read, and TCP holds the client back.
 *
 * While requests wait, time passes in *rounds*. At the start of each, the new tokens are divided equally among the
 * waiting connections, the longest waiting first. So a connection with a deep pipeline gets no more than the others.
 * A share is only a permission, and tokens that it does not use in its round stay in the bucket. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_USERS_THROTTLE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_USERS_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

struct client_request;
struct session;

/* A session's share of a round. Starts as zeros. */
struct throttle_share {
    uint64_t round_ms; /* when the round began; scale of uv_now */
    uint64_t requests; /* how many requests the session may still send in the round */
};

/* Takes a token for the request, or defers it and returns true. A deferred request has its token when it is dispatched
 * again. The request may be invalid. */
bool throttle_defers(struct session *session, struct client_request *request);

#endif
