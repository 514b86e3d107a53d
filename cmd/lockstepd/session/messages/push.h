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

/* The RESP version of the session's push messages. A remote session's must be distinguishable from its replies. */
int push_proto(const struct session *to);
/* The buffer for writing a body, created if `*body` is NULL. Call shared_release after the last push_send. */
struct resp_buffer *push_body(struct shared **body);
/* `head` NULL: the body is the whole message. If there was no memory for the body, the connection is closed. */
void push_send(struct session *to, const struct push_head *head, struct shared *body);

#endif
