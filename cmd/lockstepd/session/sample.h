/* Offers the requests of a session to the node's sampler (observe/pace.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SAMPLE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SAMPLE_H

#include "cmd/lockstepd/session/session.h"

/* Sample the request. Call only if pace_is_due has returned true. */
void session_sample_now(struct session *session, const struct store_request *request);

/* Either replies_expect, which takes the trace, or pace_routed must follow. */
static inline void session_sample(struct session *session, const struct store_command *command,
                                  const struct iovec *argv, unsigned argc)
{
    if (pace_is_due(&session->owner->observer.pace)) {
        session_sample_now(session, &(struct store_request){.command = command, .argv = argv, .argc = argc});
    }
}

#endif
