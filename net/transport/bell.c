#include "net/transport/bell.h"

#include <assert.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void poll_cb(uv_poll_t *handle, int status, int events)
{
    struct bell *bell = handle->data;
    eventfd_t rings;
    assert(status == 0);
    (void)events;
    (void)eventfd_read(bell->fd, &rings);
    (void)atomic_exchange(&bell->is_ringing, false);
    bell->rung(bell);
}

bool bell_open(struct bell *bell, uv_loop_t *loop)
{
    atomic_init(&bell->is_ringing, false);
    bell->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (bell->fd < 0) {
        return false;
    }
    if (uv_poll_init(loop, &bell->poll, bell->fd) != 0) {
        (void)close(bell->fd);
        return false;
    }
    bell->poll.data = bell;
    const int status = uv_poll_start(&bell->poll, UV_READABLE, poll_cb);
    assert(status == 0);
    return true;
}

void bell_ring(struct bell *bell)
{
    if (!atomic_exchange(&bell->is_ringing, true)) {
        (void)eventfd_write(bell->fd, 1);
    }
}

static void closed_cb(uv_handle_t *handle)
{
    struct bell *bell = handle->data;
    (void)close(bell->fd);
    if (bell->closed != NULL) {
        bell->closed(bell);
    }
}

void bell_close(struct bell *bell, void (*closed)(struct bell *bell))
{
    bell->closed = closed;
    uv_close((uv_handle_t *)&bell->poll, closed_cb);
}
