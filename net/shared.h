/* Reference-counted bytes that go to many clients. Their creator holds the first reference, and must not change them
 * once a connection has them (conn_write_shared). Loop thread only; I/O threads just read the bytes. */
#ifndef LOCKSTEP_NET_SHARED_H
#define LOCKSTEP_NET_SHARED_H

#include "net/resp.h"

struct shared {
    /* public */
    struct resp_buffer bytes;
    /* private */
    size_t references;
    size_t queued; /* how many of the references connections hold */
};

/* Gives an empty buffer with one reference, or NULL if out of memory. */
struct shared *shared_new(void);
/* Release a reference, and free the bytes if it was the last. `shared` may be NULL. */
void shared_release(struct shared *shared);

#endif
