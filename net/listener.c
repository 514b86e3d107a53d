#include "net/listener.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/socket.h"

#define PAUSE_MS 1000u
#define ACCEPTS_MAX 128u /* per socket and loop iteration */

static void readable_cb(uv_poll_t *poll, int status, int events);

static void release(const struct listener *l, const struct listener_socket *s)
{
    if (l->is_unix) {
        (void)unlink(s->address); /* unlink first: after the close, another process may own the path */
    }
    (void)close(s->fd);
}

static int open_next(struct listener *l, const char **error)
{
    struct listener_socket *s = &l->sockets[l->n_open];
    s->fd = l->is_unix ? socket_listen_unix(s->address, l->mode, l->backlog, error)
                       : socket_listen(s->address, l->port, l->backlog, error);
    if (s->fd < 0) {
        return s->fd;
    }
    const int status = uv_poll_init(l->loop, &s->poll, s->fd);
    if (status != 0) {
        release(l, s);
        *error = uv_strerror(status);
        return status;
    }
    s->poll.data = l;
    l->n_open++;
    if (l->buffer_bytes != 0) {
        socket_limit_buffers(s->fd, l->buffer_bytes);
    }
    if (!l->is_unix) {
        l->port = socket_port(s->fd); /* reuse this port for the other addresses, and after a pause */
    }
    (void)uv_poll_start(&s->poll, UV_READABLE, readable_cb); /* fails only if another handle watches the socket */
    return 0;
}

/* Open a socket for each address. The caller must close them later, also after an error. */
static int open_all(struct listener *l, const char **error)
{
    int status = 0;
    assert(l->n_open == 0);
    assert(l->n_closing == 0);
    while (status == 0 && l->n_open < l->n_addresses) {
        status = open_next(l, error);
    }
    return status;
}

static void timer_cb(uv_timer_t *timer);

/* Once all sockets have closed, starts the timer that ends the pause, or finishes closing the listener. */
static void go_on(struct listener *l)
{
    if (l->n_closing > 0) {
        return;
    }
    if (!l->closing) {
        uv_timer_start(&l->timer, timer_cb, PAUSE_MS, 0);
    } else if (!l->timer_open) {
        l->closed(l);
    }
}

static void socket_closed_cb(uv_handle_t *handle)
{
    struct listener *l = handle->data;
    l->n_closing--;
    go_on(l);
}

static void close_all(struct listener *l)
{
    for (; l->n_open > 0; l->n_closing++) {
        struct listener_socket *s = &l->sockets[--l->n_open];
        uv_close((uv_handle_t *)&s->poll, socket_closed_cb);
        release(l, s);
    }
}

static void timer_cb(uv_timer_t *timer)
{
    struct listener *l = timer->data;
    const char *error;
    if (open_all(l, &error) != 0) {
        close_all(l);
        go_on(l);
    }
}

void listener_pause(struct listener *l, const char *why)
{
    if (l->n_open == 0) {
        return;
    }
    close_all(l);
    l->paused(l, why);
}

static void readable_cb(uv_poll_t *poll, int status, int events)
{
    struct listener *l = poll->data;
    const struct listener_socket *s = (const struct listener_socket *)poll;
    (void)events;
    if (status != 0) {
        listener_pause(l, uv_strerror(status));
    }
    for (unsigned i = 0; i < ACCEPTS_MAX && l->n_open > 0; i++) {
        const int fd = accept4(s->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd < 0) {
            /* Without free descriptors, accept fails even if no client waits. Only at the first call is one known to be
             * waiting. */
            if (i == 0 && errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
                listener_pause(l, uv_strerror(uv_translate_sys_error(errno)));
            }
            return;
        }
        l->connection(l, fd);
    }
}

void listener_suspend(struct listener *l, bool is_suspended)
{
    for (unsigned i = 0; i < l->n_open; i++) {
        (void)(is_suspended ? uv_poll_stop(&l->sockets[i].poll)
                            : uv_poll_start(&l->sockets[i].poll, UV_READABLE, readable_cb));
    }
}

void listener_limit_buffers(struct listener *l, unsigned bytes)
{
    for (unsigned i = 0; i < l->n_open && bytes != l->buffer_bytes && !l->is_unix; i++) {
        socket_limit_buffers(l->sockets[i].fd, bytes);
    }
    l->buffer_bytes = bytes;
}

static void listener_init(struct listener *l, uv_loop_t *loop, int backlog)
{
    assert(l->connection != NULL);
    assert(l->paused != NULL);
    assert(l->closed != NULL);
    l->loop = loop;
    l->backlog = backlog;
    l->n_addresses = l->n_open = l->n_closing = l->port = l->buffer_bytes = 0;
    l->is_unix = l->closing = false;
    uv_timer_init(loop, &l->timer); /* never fails in libuv */
    l->timer.data = l;
    l->timer_open = true;
}

int listener_open(struct listener *l, uv_loop_t *loop, const char *hosts, unsigned port, int backlog,
                  const char **error)
{
    listener_init(l, loop, backlog);
    l->port = port;
    do {
        const size_t len = strcspn(hosts, " ");
        if (l->n_addresses == LISTENER_HOSTS_MAX) {
            *error = "too many addresses to listen on";
            return UV_E2BIG;
        }
        (void)snprintf(l->sockets[l->n_addresses++].address, LISTENER_HOST_MAX + 1, "%.*s", (int)len, hosts);
        hosts += len + strspn(hosts + len, " ");
    } while (*hosts != '\0');
    return open_all(l, error);
}

int listener_open_unix(struct listener *l, uv_loop_t *loop, const char *path, unsigned mode, int backlog,
                       const char **error)
{
    listener_init(l, loop, backlog);
    l->is_unix = true;
    l->mode = mode;
    (void)snprintf(l->sockets[l->n_addresses++].address, LISTENER_HOST_MAX + 1, "%s", path);
    return open_all(l, error);
}

bool listener_is_unix(const struct listener *l)
{
    return l->is_unix;
}

unsigned listener_port(const struct listener *l)
{
    return l->port;
}

static void timer_closed_cb(uv_handle_t *handle)
{
    struct listener *l = handle->data;
    l->timer_open = false;
    go_on(l);
}

void listener_close(struct listener *l)
{
    assert(!l->closing);
    l->closing = true;
    close_all(l);
    uv_close((uv_handle_t *)&l->timer, timer_closed_cb);
}
