#include "net/tls/client.h"

#include <errno.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

#define SEALED_BYTES (32u * 1024)

struct tls_client {
    struct tls *tls;
    int fd;
    bool has_more;
    char sealed[SEALED_BYTES]; /* encrypted bytes from the socket */
};

static bool flush(struct tls_client *c)
{
    const char *data;
    size_t len;
    while ((len = tls_output(c->tls, &data)) > 0) {
        const ssize_t n = send(c->fd, data, len, MSG_NOSIGNAL);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        if (n > 0) {
            tls_sent(c->tls, (size_t)n);
        }
    }
    return true;
}

static uint64_t now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Wait for bytes, and give them to TLS. Returns NULL, or why there are none. */
static const char *receive_until(struct tls_client *c, uint64_t until_ms)
{
    for (;;) {
        struct pollfd readable = {.fd = c->fd, .events = POLLIN};
        const uint64_t now = now_ms();
        const int ready = now < until_ms ? poll(&readable, 1, (int)(until_ms - now)) : 0;
        if (ready == 0) {
            return "no answer in time";
        }
        const ssize_t n = ready > 0 ? recv(c->fd, c->sealed, sizeof(c->sealed), 0) : -1;
        if (n > 0) {
            tls_feed(c->tls, c->sealed, (size_t)n);
            return NULL;
        }
        if (n == 0) {
            return "the server has closed the connection";
        }
        if (errno != EINTR) {
            return strerror(errno);
        }
    }
}

/* Performs the handshake. Returns NULL, or the reason why it failed. */
static const char *run_handshake(struct tls_client *c, unsigned timeout_ms)
{
    const uint64_t until_ms = now_ms() + timeout_ms;
    for (;;) {
        const enum tls_status status = tls_handshake(c->tls);
        if (!flush(c)) {
            return strerror(errno);
        }
        if (status == TLS_OK) {
            return NULL;
        }
        if (status != TLS_AGAIN) {
            return tls_error(c->tls);
        }
        const char *why = receive_until(c, until_ms);
        if (why != NULL) {
            return why;
        }
    }
}

struct tls_client *tls_client_open(int fd, struct tls_keys *keys, const char *host, unsigned timeout_ms,
                                   char error[TLS_ERROR_MAX])
{
    char names[200];
    struct tls_client *c = calloc(1, sizeof(*c));
    if (c == NULL || (c->tls = tls_new(keys, TLS_CLIENT)) == NULL) {
        (void)snprintf(error, TLS_ERROR_MAX, "out of memory");
        free(c);
        return NULL;
    }
    c->fd = fd;
    const char *why =
        host == NULL || tls_ask_for(c->tls, host) ? run_handshake(c, timeout_ms) : "the host's name is too long";
    if (why != NULL) {
        (void)snprintf(error, TLS_ERROR_MAX, "%s", why);
    } else if (host != NULL && !tls_peer_is(c->tls, host)) {
        tls_peer_names(c->tls, names, sizeof(names));
        (void)snprintf(error, TLS_ERROR_MAX, "the server's certificate is for %s, and not for %.200s",
                       names[0] != '\0' ? names : "no host", host);
    } else {
        c->has_more = tls_has_input(c->tls);
        return c;
    }
    tls_client_free(c);
    return NULL;
}

void tls_client_free(struct tls_client *c)
{
    if (c == NULL) {
        return;
    }
    tls_end(c->tls);
    (void)flush(c);
    tls_free(c->tls);
    free(c);
}

bool tls_client_send(struct tls_client *c, const void *data, size_t len)
{
    if (tls_write(c->tls, data, len) != TLS_OK) {
        errno = EPROTO;
        return false;
    }
    return flush(c);
}

/* Decrypts the bytes that have arrived. Returns their number, 0 at the end of the stream, or -1 with errno set. */
static ssize_t take(struct tls_client *c, char *to, size_t capacity)
{
    size_t taken = 0;
    enum tls_status status = TLS_OK;
    while (taken < capacity) {
        size_t len = 0;
        status = tls_read(c->tls, to + taken, capacity - taken, &len);
        if (status != TLS_OK) {
            break;
        }
        taken += len;
    }
    c->has_more = status != TLS_AGAIN;
    if (taken > 0 || status == TLS_END) {
        return (ssize_t)taken;
    }
    errno = status == TLS_AGAIN ? EAGAIN : EPROTO;
    return -1;
}

ssize_t tls_client_recv(struct tls_client *c, void *to, size_t capacity)
{
    if (c->has_more) {
        const ssize_t taken = take(c, to, capacity);
        if (taken >= 0 || errno != EAGAIN) {
            return taken;
        }
    }
    const ssize_t n = recv(c->fd, c->sealed, sizeof(c->sealed), MSG_DONTWAIT);
    if (n <= 0) {
        return n;
    }
    tls_feed(c->tls, c->sealed, (size_t)n);
    const ssize_t taken = take(c, to, capacity);
    const int error = errno;
    (void)flush(c); /* send the TLS alert, if there is one */
    errno = error;
    return taken;
}

bool tls_client_has_more(const struct tls_client *c)
{
    return c->has_more;
}

const char *tls_client_error(const struct tls_client *c)
{
    return tls_error(c->tls);
}
