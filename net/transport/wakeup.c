#include "net/transport/wakeup.h"

#include <assert.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void poll_cb(uv_poll_t *handle, int status, int events)
{
    struct wakeup *wakeup = handle->data;
    eventfd_t rings;
    assert(status == 0);
    (void)events;
    (void)eventfd_read(wakeup->fd, &rings);
    (void)atomic_exchange(&wakeup->is_ringing, false);
    wakeup->woken(wakeup);
}

bool wakeup_open(struct wakeup *wakeup, uv_loop_t *loop)
{
    atomic_init(&wakeup->is_ringing, false);
    wakeup->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (wakeup->fd < 0) {
        return false;
    }
    if (uv_poll_init(loop, &wakeup->poll, wakeup->fd) != 0) {
        (void)close(wakeup->fd);
        return false;
    }
    wakeup->poll.data = wakeup;
    const int status = uv_poll_start(&wakeup->poll, UV_READABLE, poll_cb);
    assert(status == 0);
    return true;
}

void wakeup_signal(struct wakeup *wakeup)
{
    if (!atomic_exchange(&wakeup->is_ringing, true)) {
        (void)eventfd_write(wakeup->fd, 1);
    }
}

static void closed_cb(uv_handle_t *handle)
{
    struct wakeup *wakeup = handle->data;
    (void)close(wakeup->fd);
    if (wakeup->closed != NULL) {
        wakeup->closed(wakeup);
    }
}

void wakeup_close(struct wakeup *wakeup, void (*closed)(struct wakeup *wakeup))
{
    wakeup->closed = closed;
    uv_close((uv_handle_t *)&wakeup->poll, closed_cb);
}
