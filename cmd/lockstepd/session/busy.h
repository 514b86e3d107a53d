/* -BUSY: with the option busy-reply-threshold, a command that would wait for a long script is refused instead. So is
 * PING, by which clients of Redis detect such a script. Reads are served. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_BUSY_H
#define LOCKSTEP_LOCKSTEPD_SESSION_BUSY_H

#include "cmd/lockstepd/session/session.h"

/* The default of the option. With it clients wait, as in releases in which the option had no effect. */
#define BUSY_NEVER_MS 5000u

static inline bool busy_is_on(const struct config *config)
{
    return config->busy_reply_ms != BUSY_NEVER_MS && config->busy_reply_ms != 0;
}

/* Returns the error for a valid request that must be refused as busy, or NULL if the request may go on. */
const char *busy_refusal(const struct session *session, const struct command_entry *entry, const struct iovec *argv,
                         unsigned argc);

#endif
