/* Sends push messages, the only output that a client has not requested. A message is a small head, which depends on the
 * client, and a body that all receivers share. It is sent after the replies to all requests that the client has sent so
 * far. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_PUSH_H
#define LOCKSTEP_LOCKSTEPD_SESSION_MESSAGES_PUSH_H

#include "net/shared.h"

struct session;

/* The message has `n` elements: `word`, then `second` unless its iov_base is NULL, and then those of the body. */
struct push_head {
    unsigned n;
    const char *word;
    struct iovec second;
};

/* Returns the RESP version of the session's push messages. In a remote session they must differ from replies. */
int push_proto(const struct session *to);
/* Returns the buffer for a body, and creates `*body` if it is NULL. Call shared_release after the last push_send. */
struct resp_buffer *push_body(struct shared **body);
/* Sends a message; without `head` the body is all of it. Closes the connection if there was no memory for the body. */
void push_send(struct session *to, const struct push_head *head, struct shared *body);

#endif
