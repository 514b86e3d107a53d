/* Wakes the event loop of another thread. Unlike uv_async_t, it never makes the woken thread spin until the waking one
 * has returned from its system call, which is the usual case when both share a core. */
#ifndef LOCKSTEP_NET_TRANSPORT_WAKEUP_H
#define LOCKSTEP_NET_TRANSPORT_WAKEUP_H

#include <uv.h>

#include <stdatomic.h>
#include <stdbool.h>

struct wakeup {
    /* public: set before wakeup_open */
    void (*woken)(struct wakeup *wakeup); /* runs on the loop; sees all writes made before wakeup_signal */
    /* private */
    uv_poll_t poll;
    void (*closed)(struct wakeup *wakeup);
    int fd;
    atomic_bool is_ringing;
};

/* Returns false if out of descriptors or memory. */
bool wakeup_open(struct wakeup *wakeup, uv_loop_t *loop);
/* Wakes the loop, from any thread. This costs a system call only if the loop has handled the last wakeup. */
void wakeup_signal(struct wakeup *wakeup);
/* Closes the wakeup, which no thread may signal any more. `closed` may be NULL. */
void wakeup_close(struct wakeup *wakeup, void (*closed)(struct wakeup *wakeup));

#endif
