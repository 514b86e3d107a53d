/* Offers the requests of a session to the node's sampler (observe/latency_sampler.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SAMPLE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SAMPLE_H

#include "cmd/lockstepd/session/session.h"

/* Sample the request. Call only if sampler_is_due has returned true. */
void session_sample_now(struct session *session, const struct store_request *request);

/* Samples the command if that is due. Either replies_expect, which takes the trace, or sampler_routed must follow. */
static inline void session_sample(struct session *session, const struct store_command *command,
                                  const struct iovec *argv, unsigned argc)
{
    if (sampler_is_due(&session->owner->observer.sampler)) {
        session_sample_now(session, &(struct store_request){.command = command, .argv = argv, .argc = argc});
    }
}

#endif
