/* Wakes the event loop of another thread. Unlike uv_async_t, it never makes the woken thread spin until the waking one
 * has returned from its system call, which is the usual case when both share a core. */
#ifndef LOCKSTEP_NET_TRANSPORT_WAKEUP_H
#define LOCKSTEP_NET_TRANSPORT_WAKEUP_H

#include <uv.h>

#include <stdatomic.h>
#include <stdbool.h>

struct wakeup {
    /* public: set before wakeup_open */
    void (*woken)(struct wakeup *wakeup); /* on the loop; sees all that was written before wakeup_signal */
    /* private */
    uv_poll_t poll;
    void (*closed)(struct wakeup *wakeup);
    int fd;
    atomic_bool is_ringing;
};

/* False: out of descriptors or memory. */
bool wakeup_open(struct wakeup *wakeup, uv_loop_t *loop);
/* Any thread. Costs a system call only if the loop has handled the last wakeup. */
void wakeup_signal(struct wakeup *wakeup);
/* Call when no thread signals it any more. `closed` may be NULL. */
void wakeup_close(struct wakeup *wakeup, void (*closed)(struct wakeup *wakeup));

#endif
