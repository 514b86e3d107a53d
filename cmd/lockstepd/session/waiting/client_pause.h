/* CLIENT PAUSE: for a while, requests of this node's clients wait before they are routed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_CLIENT_PAUSE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_CLIENT_PAUSE_H

#include "cmd/lockstepd/util/timeout.h"

struct client_request;
struct session;

/* All zero: no pause. */
struct client_pause {
    /* public, read only */
    uint64_t end_ms; /* scale of uv_now; 0: there is no pause */
    /* private */
    bool all;                     /* not only writes */
    const struct session *passes; /* exempt while its request, with read-only scripts, is dispatched */
    struct timeout timeout;
};

/* True: the request is deferred, and is dispatched again after the pause. */
bool client_pause_defers(struct session *session, struct client_request *request);

#endif
