/* The output of a connection: bytes of its own, and between them bytes that it shares with others (net/shared.h). The
 * socket gets both without a copy. One thread changes it; another may read it while it does not change. */
#ifndef LOCKSTEP_NET_TRANSPORT_OUTGOING_H
#define LOCKSTEP_NET_TRANSPORT_OUTGOING_H

#include "net/resp.h"

struct shared;

/* The struct starts zeroed. */
struct outgoing {
    /* public */
    struct resp_buffer bytes;
    size_t shared_bytes; /* read only */
    /* private */
    struct resp_buffer splices;
};

/* A cursor records how much of the output has been sent. It starts zeroed. */
struct outgoing_cursor {
    size_t own;    /* bytes sent of `outgoing.bytes` */
    size_t splice; /* index of the next splice */
    size_t shared; /* bytes of that splice already sent */
};

/* Releases the shared bytes, and zeroes the struct. */
void outgoing_fini(struct outgoing *outgoing);
/* Append shared bytes after the current output. Takes a reference. Returns false if out of memory. */
bool outgoing_add_shared(struct outgoing *outgoing, struct shared *shared);
size_t outgoing_splices(const struct outgoing *outgoing);
struct shared *outgoing_shared(const struct outgoing *outgoing, size_t i);

static inline size_t outgoing_len(const struct outgoing *outgoing)
{
    return outgoing->bytes.len + outgoing->shared_bytes;
}

/* Returns the allocated bytes, excluding shared ones. */
static inline size_t outgoing_memory(const struct outgoing *outgoing)
{
    return outgoing->bytes.capacity + outgoing->splices.capacity;
}

/* Returns the chunk at the cursor, of at most `len` bytes, and advances the cursor, which must not be at the end. */
struct iovec outgoing_next(const struct outgoing *outgoing, struct outgoing_cursor *cursor, size_t len);

#endif
