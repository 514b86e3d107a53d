/* The output of a connection: bytes of its own, and between them bytes that it shares with others (net/shared.h). The
 * socket gets both from where they lie. One thread changes it; another may read it while it does not change. */
#ifndef LOCKSTEP_NET_TRANSPORT_OUTGOING_H
#define LOCKSTEP_NET_TRANSPORT_OUTGOING_H

#include "net/resp.h"

struct shared;

/* Starts as zeros. */
struct outgoing {
    /* public */
    struct resp_buffer bytes;
    size_t shared_bytes; /* read only */
    /* private */
    struct resp_buffer splices;
};

/* How much has been sent. Starts as zeros. */
struct outgoing_cursor {
    size_t own;    /* bytes */
    size_t splice; /* the next one ... */
    size_t shared; /* ... and its bytes */
};

/* Releases the shared bytes, and leaves zeros. */
void outgoing_fini(struct outgoing *outgoing);
/* They belong after the bytes that are there now. Takes a reference. False: out of memory. */
bool outgoing_add_shared(struct outgoing *outgoing, struct shared *shared);
size_t outgoing_splices(const struct outgoing *outgoing);
struct shared *outgoing_shared(const struct outgoing *outgoing, size_t i);

static inline size_t outgoing_len(const struct outgoing *outgoing)
{
    return outgoing->bytes.len + outgoing->shared_bytes;
}

/* Without what it shares. */
static inline size_t outgoing_memory(const struct outgoing *outgoing)
{
    return outgoing->bytes.capacity + outgoing->splices.capacity;
}

/* The piece at the cursor, of at most `len` bytes; the cursor moves behind it. The cursor must not be at the end. */
struct iovec outgoing_next(const struct outgoing *outgoing, struct outgoing_cursor *cursor, size_t len);

#endif
