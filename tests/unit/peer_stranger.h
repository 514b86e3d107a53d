/* A process that is no node, and talks to a node's port for nodes through a plain socket. */
#ifndef LOCKSTEP_TESTS_UNIT_PEER_STRANGER_H
#define LOCKSTEP_TESTS_UNIT_PEER_STRANGER_H

#include <arpa/inet.h>
#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "net/scan/frame.h"

static int stranger_new(unsigned port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_ge(fd, 0);
    inet_pton(AF_INET, "127.0.0.1", &address.sin_addr);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    fcntl(fd, F_SETFL, O_NONBLOCK);
    return fd;
}

static void stranger_send(int fd, const void *data, size_t len)
{
    ck_assert_int_eq(send(fd, data, len, MSG_NOSIGNAL), (ssize_t)len);
}

static void stranger_send_frame(int fd, enum frame_kind kind, const char *payload, size_t len)
{
    _Alignas(8) char frame[2048];
    const struct iovec piece = {(void *)(uintptr_t)payload, len};
    frame_write(frame, kind, &piece, 1, len);
    stranger_send(fd, frame, frame_wire_bytes(len));
}

static void stranger_hello(int fd, const char *hello)
{
    stranger_send_frame(fd, FRAME_HELLO, hello, strlen(hello));
}

static void stranger_expect_end(int fd, uv_loop_t *loop)
{
    char sink[4096];
    for (;;) {
        ssize_t n = recv(fd, sink, sizeof(sink), 0);
        if (n == 0 || (n < 0 && errno == ECONNRESET))
            break;
        ck_assert(n > 0 || errno == EAGAIN);
        uv_run(loop, UV_RUN_NOWAIT);
    }
    close(fd);
}

#endif
