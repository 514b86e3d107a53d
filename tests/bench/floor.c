/* A server that does nothing: it answers each read with a string of 64 bytes, and parses nothing. Its CPU time is what
 * the kernel and OpenSSL take for a GET, if clients send one request at a time. It listens on 127.0.0.1 until it is
 * killed.
 *
 * usage: floor PORT [CERTIFICATE KEY]     With a certificate it speaks TLS. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { EVENTS_MAX = 256, REQUEST_BYTES_MAX = 4096 };

static const char REPLY[] = "$64\r\n0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\r\n";

/* Its socket blocks: it is read only when a request has arrived, and a reply always fits into the socket's buffer. */
struct client {
    int fd;
    SSL *tls; /* NULL: without TLS */
};

static void require(bool is_done, const char *what)
{
    if (!is_done) {
        (void)fprintf(stderr, "floor: can't %s: %s\n", what, strerror(errno));
        ERR_print_errors_fp(stderr);
        exit(1);
    }
}

static int listener_open(uint16_t port)
{
    const int on = 1;
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    require(fd >= 0, "open a socket");
    require(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0, "set SO_REUSEADDR");
    require(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "set TCP_NODELAY"); /* clients inherit it */
    require(bind(fd, (const struct sockaddr *)&address, sizeof address) == 0 && listen(fd, SOMAXCONN) == 0, "listen");
    return fd;
}

static SSL_CTX *keys_load(const char *certificate, const char *key)
{
    SSL_CTX *keys = SSL_CTX_new(TLS_server_method());
    require(keys != NULL, "start OpenSSL");
    require(SSL_CTX_use_certificate_chain_file(keys, certificate) == 1, "load the certificate");
    require(SSL_CTX_use_PrivateKey_file(keys, key, SSL_FILETYPE_PEM) == 1, "load the key");
    return keys;
}

static bool client_receive(const struct client *client)
{
    char request[REQUEST_BYTES_MAX];
    return client->tls != NULL ? SSL_read(client->tls, request, sizeof request) > 0
                               : read(client->fd, request, sizeof request) > 0;
}

static bool client_reply(const struct client *client)
{
    return client->tls != NULL ? SSL_write(client->tls, REPLY, sizeof REPLY - 1) > 0
                               : write(client->fd, REPLY, sizeof REPLY - 1) > 0;
}

static void client_close(struct client *client)
{
    SSL_free(client->tls);
    close(client->fd);
    free(client);
}

static void client_accept(int listener, int poller, SSL_CTX *keys)
{
    struct client *client = calloc(1, sizeof *client);
    require(client != NULL, "allocate a client");
    client->fd = accept(listener, NULL, NULL);
    require(client->fd >= 0, "accept");
    if (keys != NULL) {
        client->tls = SSL_new(keys);
        require(client->tls != NULL && SSL_set_fd(client->tls, client->fd) == 1, "start TLS");
        if (SSL_accept(client->tls) != 1) {
            client_close(client);
            return;
        }
        /* One system call for a record, not two. During the handshake it could hide the first request from epoll. */
        SSL_set_read_ahead(client->tls, 1);
    }
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};
    require(epoll_ctl(poller, EPOLL_CTL_ADD, client->fd, &event) == 0, "watch a client");
}

/* Reads all requests before it writes the first reply, as Lockstep and Valkey do: that wakes the clients less often. */
static void serve_once(int listener, int poller, SSL_CTX *keys)
{
    struct epoll_event events[EVENTS_MAX];
    struct client *waiting[EVENTS_MAX];
    size_t n_waiting = 0;
    const int n_events = epoll_wait(poller, events, EVENTS_MAX, -1);
    for (int i = 0; i < n_events; i++) {
        struct client *client = events[i].data.ptr;
        if (client == NULL) {
            client_accept(listener, poller, keys);
        } else if (client_receive(client)) {
            waiting[n_waiting++] = client;
        } else {
            client_close(client);
        }
    }
    for (size_t i = 0; i < n_waiting; i++) {
        if (!client_reply(waiting[i])) {
            client_close(waiting[i]);
        }
    }
}

int main(int argc, char **argv)
{
    const long port = argc == 2 || argc == 4 ? strtol(argv[1], NULL, 10) : 0;
    if (port < 1 || port > UINT16_MAX) {
        (void)fputs("usage: floor PORT [CERTIFICATE KEY]\n", stderr);
        return 2;
    }
    require(signal(SIGPIPE, SIG_IGN) != SIG_ERR, "ignore SIGPIPE");
    SSL_CTX *keys = argc == 4 ? keys_load(argv[2], argv[3]) : NULL;
    const int listener = listener_open((uint16_t)port);
    const int poller = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};
    require(poller >= 0 && epoll_ctl(poller, EPOLL_CTL_ADD, listener, &event) == 0, "watch the port");
    for (;;) {
        serve_once(listener, poller, keys);
    }
}
