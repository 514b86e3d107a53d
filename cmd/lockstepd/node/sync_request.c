#include "cmd/lockstepd/node/sync_request.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "net/tls/client.h"

#define ANSWER_MS 2000u

/* Returns the addresses of the name, to be freed with freeaddrinfo, or NULL. */
static struct addrinfo *resolve(const struct sync_request *q, char *error)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    char host[128], port[8];

    if (sscanf(q->address, "[%127[^]]]:%7[0-9]", host, port) != 2 &&
        sscanf(q->address, "%127[^:]:%7[0-9]", host, port) != 2) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s: '%.200s' is not HOST:PORT", q->option, q->address);
        return NULL;
    }
    const int rv = getaddrinfo(host, port, &hints, &found);
    if (rv != 0) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s: %s: %s", q->option, host, gai_strerror(rv));
        return NULL;
    }
    return found;
}

static int dial(const struct sync_request *q, const struct addrinfo *a, char *error)
{
    const struct timeval timeout = {2, 0};
    const int fd = socket(a->ai_family, a->ai_socktype | SOCK_CLOEXEC, a->ai_protocol);

    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
        connect(fd, a->ai_addr, a->ai_addrlen) == 0) {
        return fd;
    }
    if (error[0] == '\0') { /* keep an earlier error, which may say more */
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s: %s: %s", q->option, q->address, strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return -1;
}

/* Reads until the reply is complete, for at most ANSWER_MS, in however many chunks it comes. `tls` is NULL without TLS.
 */
static size_t read_reply(const struct sync_request *q, int fd, struct tls_client *tls, char *reply, size_t capacity)
{
    const uint64_t until_ms = monotonic_ms() + ANSWER_MS;
    size_t len = 0;

    for (;;) {
        struct pollfd readable = {.fd = fd, .events = POLLIN};
        const uint64_t now = monotonic_ms();
        const bool ready = tls != NULL && tls_client_has_more(tls);
        if (len == capacity - 1 || now >= until_ms || (!ready && poll(&readable, 1, (int)(until_ms - now)) != 1)) {
            return 0;
        }
        const ssize_t n = tls != NULL ? tls_client_recv(tls, reply + len, capacity - 1 - len)
                                      : recv(fd, reply + len, capacity - 1 - len, 0);
        if (n < 0 && errno == EAGAIN) {
            continue;
        }
        if (n <= 0) {
            return 0;
        }
        len += (size_t)n;
        reply[len] = '\0';
        if (q->is_complete(reply, len)) {
            return len;
        }
    }
}

static size_t ask(const struct sync_request *q, const struct addrinfo *a, char *reply, size_t capacity, char *error)
{
    struct tls_keys *keys = q->keys;
    char why[TLS_ERROR_MAX];
    const int fd = dial(q, a, error);

    if (fd < 0) {
        return 0;
    }
    /* Any node of the cluster may answer. What it says is no secret, and the links between nodes check names. */
    struct tls_client *tls = keys != NULL ? tls_client_open(fd, keys, NULL, ANSWER_MS, why) : NULL;
    if (keys != NULL && tls == NULL) {
        (void)close(fd);
        (void)snprintf(error, CONFIG_ERROR_MAX, "%s: TLS with %.100s failed: %.300s", q->option, q->address, why);
        return 0;
    }
    const struct iovec request = q->request;
    const bool sent = tls != NULL
                          ? tls_client_send(tls, request.iov_base, request.iov_len)
                          : send(fd, request.iov_base, request.iov_len, MSG_NOSIGNAL) == (ssize_t)request.iov_len;
    reply[0] = '\0';
    const size_t len = sent ? read_reply(q, fd, tls, reply, capacity) : 0;
    tls_client_free(tls);
    (void)close(fd);
    if (len == 0) {
        sync_request_fail(q, reply, error);
    }
    return len;
}

/* Tries each address of the name, since some may belong to nodes that accept a connection but can't answer, such as
 * spares, this one included. */
size_t sync_request_send(const struct sync_request *q, char *reply, size_t capacity, char *error)
{
    struct sync_request plain = *q;
    size_t len = 0;

    plain.keys = NULL;
    error[0] = '\0';
    struct addrinfo *found = resolve(q, error);
    for (const struct addrinfo *a = found; a != NULL && len == 0; a = a->ai_next) {
        len = ask(q, a, reply, capacity, error);
        if (len == 0 && q->keys != NULL && q->plain_too && strstr(error, "does not speak TLS") != NULL) {
            len = ask(&plain, a, reply, capacity, error);
        }
    }
    if (found != NULL) {
        freeaddrinfo(found);
    }
    return len;
}

void sync_request_fail(const struct sync_request *q, const char *reply, char *error)
{
    (void)snprintf(error, CONFIG_ERROR_MAX, "%s: %.100s does not answer as a Lockstep node: %.100s", q->option,
                   q->address, reply[0] != '\0' ? reply : "no answer");
    log_clean(error); /* it goes to the terminal */
}
