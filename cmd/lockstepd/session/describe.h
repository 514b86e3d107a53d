/* A session as one line of text, for CLIENT LIST and ACL LOG. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_DESCRIBE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_DESCRIBE_H

#include "net/resp.h"

struct session;

#define CLIENT_FLAGS_BYTES 16u

/* Write the flag letters of CLIENT LIST, in the same order as Redis. */
void client_flags(const struct session *session, char flags[CLIENT_FLAGS_BYTES]);
void client_describe(struct resp_buffer *out, struct session *session);

#endif
