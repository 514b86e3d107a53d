/* Messages between nodes about blocked clients (session/waiting/remote_waiters.h): frames of WAITERS_CHANNEL.
 * Pure functions. Format: docs/internals/FORMATS.md, section Waiting clients. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_WAITER_MESSAGE_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_WAITER_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "net/resp.h"

/* A client that blocks on more keys or bytes is not registered with the leader, and competes for elements unqueued. */
#define WAITER_KEYS_MAX 64u
#define WAITER_BYTES_MAX 65536u /* the total length of a client's names */

enum waiter_message_type {
    WAITER_BLOCKED = 1, /* to the leader: a client has found nothing, and is blocked */
    WAITER_LEAVES,      /* to the leader: the client is no longer blocked */
    WAITER_WAKE,        /* from the leader: this client is first in the queue, and should retry */
    WAITER_REPEAT,      /* from the leader: it knows no client of this node; register them all again */
    WAITER_REFUSED      /* from the leader: it has no capacity for this client */
};

struct waiter_message {
    enum waiter_message_type type;
    uint64_t term;   /* the group's Raft term */
    uint64_t ticket; /* names the client among all that ever waited at its node; 0 in WAITER_REPEAT */
    bool took;       /* WAITER_LEAVES: the client has received an element */
    /* The remaining fields are for WAITER_BLOCKED. */
    uint8_t kind; /* enum waits_for */
    uint32_t database;
    struct iovec consumers; /* XREADGROUP: the name of the consumer group; else NULL */
    struct iovec names[WAITER_KEYS_MAX];
    uint32_t n_names;
};

/* Append the frame to an empty buffer. */
void waiter_message_encode(const struct waiter_message *message, struct resp_buffer *frame);
/* Decodes a frame, from which `message` borrows its names. Returns false if the frame is malformed. */
bool waiter_message_decode(const void *frame, size_t len, struct waiter_message *message);

#endif
