/* Relays TCP connections from one loopback port to another, and delays all bytes in each direction.
 *
 * usage: slow_link DELAY_US PORT TARGET_PORT */
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/bench/delay.h"

#define PIECES_MAX 64u

struct piece {
    uint64_t due_us;
    ssize_t len;
    char bytes[16384];
};

/* Each has a thread, and descriptors of its own. */
struct direction {
    int from, to;
    uint64_t delay_us;
    struct piece pieces[PIECES_MAX];
};

static void *carry(void *arg)
{
    struct direction *d = arg;
    uint64_t first = 0, end = 0;

    for (bool is_open = true; is_open || first < end;) {
        const struct piece *oldest = first < end ? &d->pieces[first % PIECES_MAX] : NULL;

        if (oldest != NULL && oldest->due_us <= delay_now_us()) {
            if (write(d->to, oldest->bytes, (size_t)oldest->len) != oldest->len) {
                break;
            }
            first++;
        } else if (delay_wait(is_open && end - first < PIECES_MAX ? d->from : -1,
                              oldest != NULL ? oldest->due_us : 0)) {
            struct piece *piece = &d->pieces[end % PIECES_MAX];
            piece->due_us = delay_now_us() + d->delay_us;
            piece->len = read(d->from, piece->bytes, sizeof piece->bytes);
            is_open = piece->len > 0;
            end += is_open;
        }
    }
    shutdown(d->to, SHUT_WR);
    close(d->from);
    close(d->to);
    free(d);
    return NULL;
}

static void start_direction(int from, int to, uint64_t delay_us)
{
    struct direction *d = malloc(sizeof *d);
    pthread_t thread;

    if (d == NULL || setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0) {
        err(1, "a new connection");
    }
    d->from = dup(from);
    d->to = dup(to);
    d->delay_us = delay_us;
    if (d->from < 0 || d->to < 0 || pthread_create(&thread, NULL, carry, d) != 0) {
        errx(1, "too many connections");
    }
    pthread_detach(thread);
}

static struct sockaddr_in loopback(const char *port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        errx(2, "usage: slow_link DELAY_US PORT TARGET_PORT");
    }
    const uint64_t delay_us = strtoull(argv[1], NULL, 10);
    const struct sockaddr_in own = loopback(argv[2]), target = loopback(argv[3]);
    const int listener = socket(AF_INET, SOCK_STREAM, 0);

    if (listener < 0 || setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) != 0 ||
        bind(listener, (const struct sockaddr *)&own, sizeof own) != 0 || listen(listener, SOMAXCONN) != 0) {
        err(1, "port %s", argv[2]);
    }
    (void)signal(SIGPIPE, SIG_IGN);
    delay_init();
    for (;;) {
        const int client = accept(listener, NULL, NULL), server = socket(AF_INET, SOCK_STREAM, 0);
        if (client < 0 || server < 0) {
            err(1, "a new connection");
        }
        if (connect(server, (const struct sockaddr *)&target, sizeof target) == 0) {
            start_direction(client, server, delay_us);
            start_direction(server, client, delay_us);
        }
        close(client);
        close(server);
    }
}
