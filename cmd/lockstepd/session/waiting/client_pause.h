/* CLIENT PAUSE: for a while, requests of this node's clients wait before they are routed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_CLIENT_PAUSE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_CLIENT_PAUSE_H

#include "cmd/lockstepd/util/timeout.h"

struct client_request;
struct session;

/* Starts as zeros, without a pause. */
struct client_pause {
    /* public, read only */
    uint64_t end_ms; /* when the pause ends (scale of uv_now), or 0 if there is none */
    /* private */
    bool all;                     /* all requests are paused, not only writes */
    const struct session *passes; /* a session that is exempt while its request with read-only scripts is dispatched */
    struct timeout timeout;
};

/* Returns true if it defers the request, which is then dispatched again after the pause. */
bool client_pause_defers(struct session *session, struct client_request *request);

#endif
