/* Wakes the event loop of another thread. Unlike uv_async_t, it never makes the woken thread spin until the waking one
 * has returned from its system call, which is the usual case when both share a core. */
#ifndef LOCKSTEP_NET_TRANSPORT_BELL_H
#define LOCKSTEP_NET_TRANSPORT_BELL_H

#include <uv.h>

#include <stdatomic.h>
#include <stdbool.h>

struct bell {
    /* public: set before bell_open */
    void (*rung)(struct bell *bell); /* on the loop; sees all that was written before bell_ring */
    /* private */
    uv_poll_t poll;
    void (*closed)(struct bell *bell);
    int fd;
    atomic_bool is_ringing;
};

/* False: out of descriptors or memory. */
bool bell_open(struct bell *bell, uv_loop_t *loop);
/* Any thread. Costs a system call only if the loop has handled the last wakeup. */
void bell_ring(struct bell *bell);
/* Call when no thread signals it any more. `closed` may be NULL. */
void bell_close(struct bell *bell, void (*closed)(struct bell *bell));

#endif
