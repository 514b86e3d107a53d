/* A port that accepts connections at one or several addresses, or a Unix socket. Owns the listening sockets, and knows
 * nothing of what connections are for. Loop thread only.
 *
 * If neither the process nor the system has a descriptor left for a connection, the listener closes its sockets, and
 * opens them again after a second. Otherwise the waiting connection would wake the loop again and again. The listener
 * calls accept itself, because uv_listen no longer reports this error since libuv 1.45. */
#ifndef LOCKSTEP_NET_LISTENER_H
#define LOCKSTEP_NET_LISTENER_H

#include <uv.h>

#include <stdbool.h>

#define LISTENER_HOST_MAX 127u
#define LISTENER_HOSTS_MAX 16u

struct listener {
    /* public: set before listener_open */
    void *data;
    void (*connection)(struct listener *listener, int fd);      /* takes the socket, which is non-blocking */
    void (*paused)(struct listener *listener, const char *why); /* called when accepting pauses for a second */
    void (*closed)(struct listener *listener);                  /* now the memory may be released */
    /* private */
    uv_loop_t *loop;
    struct listener_socket {
        uv_poll_t poll; /* must be first */
        int fd;
        char address[LISTENER_HOST_MAX + 1]; /* numeric, or the path of the Unix socket */
    } sockets[LISTENER_HOSTS_MAX];
    unsigned n_addresses;
    unsigned n_open;    /* number of leading `sockets` that are open */
    unsigned n_closing; /* sockets that wait for their close callback */
    uv_timer_t timer;
    unsigned port, mode, buffer_bytes;
    int backlog;
    bool is_unix, timer_open, closing;
};

/* Listen on numeric addresses, separated by blanks, and a port (0: any free one). Returns 0, or a libuv error; then
 * *error, a static text, says what to do. Call listener_close in both cases. */
int listener_open(struct listener *listener, uv_loop_t *loop, const char *hosts, unsigned port, int backlog,
                  const char **error);
/* Like listener_open, for a Unix socket: see socket_listen_unix. */
int listener_open_unix(struct listener *listener, uv_loop_t *loop, const char *path, unsigned mode, int backlog,
                       const char **error);
/* Accept nothing for a second. */
void listener_pause(struct listener *listener, const char *why);
/* Stops or resumes accepting. Meanwhile, new connections wait in the kernel. listener_pause ends the suspension. */
void listener_suspend(struct listener *listener, bool is_suspended);
/* As socket_limit_buffers. Does nothing if the size is unchanged. */
void listener_limit_buffers(struct listener *listener, unsigned bytes);
bool listener_is_unix(const struct listener *listener);
unsigned listener_port(const struct listener *listener);
void listener_close(struct listener *listener);

#endif
