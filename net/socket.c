#include "net/socket.h"

#include <errno.h>
#include <linux/sock_diag.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define RECEIVE_LOCK 2 /* SOCK_RCVBUF_LOCK */
#ifndef SO_BUF_LOCK
#define SO_BUF_LOCK 72 /* not in the headers of older systems */
#endif

#define NOT_NUMERIC "not a numeric IPv4 or IPv6 address"

static const char *listen_advice(int status)
{
    switch (status) {
    case UV_EADDRINUSE:
        return "address in use: another process listens on this port; stop it or choose another port";
    case UV_EACCES:
    case UV_EPERM:
        return "permission denied: choose a port above 1023 or grant CAP_NET_BIND_SERVICE";
    case UV_EADDRNOTAVAIL:
        return "no interface of this machine has this address; bind one that it has, or 0.0.0.0";
    case UV_EAFNOSUPPORT:
        return "this machine does not support this kind of address (IPv6 off?)";
    case UV_EMFILE:
    case UV_ENFILE:
        return "too many open files: raise the limit (ulimit -n)";
    default:
        return uv_strerror(status);
    }
}

static bool parse(const char *host, unsigned port, struct sockaddr_storage *address)
{
    return uv_ip4_addr(host, (int)port, (struct sockaddr_in *)address) == 0 ||
           uv_ip6_addr(host, (int)port, (struct sockaddr_in6 *)address) == 0;
}

bool socket_is_numeric(const char *host)
{
    struct sockaddr_storage address;
    return parse(host, 0, &address);
}

const char *socket_probe(const char *host)
{
    struct sockaddr_storage address;
    if (!parse(host, 0, &address)) {
        return NOT_NUMERIC;
    }
    const int fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const socklen_t len = address.ss_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
    const int error = fd >= 0 && bind(fd, (const struct sockaddr *)&address, len) == 0 ? 0 : errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    return error == 0 ? NULL : listen_advice(uv_translate_sys_error(error));
}

/* After a failed system call: closes the socket, if there is one, and returns errno as a libuv error. */
static int close_failed(int fd)
{
    const int status = uv_translate_sys_error(errno);
    if (fd >= 0) {
        (void)close(fd);
    }
    return status;
}

int socket_listen(const char *host, unsigned port, int backlog, const char **error)
{
    struct sockaddr_storage address;
    *error = NULL;
    if (port > 65535) {
        *error = "a port is a number from 0 to 65535";
        return UV_EINVAL;
    }
    if (!parse(host, port, &address)) {
        *error = NOT_NUMERIC;
        return UV_EINVAL;
    }
    const int on = 1, fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    /* IPV6_V6ONLY lets "0.0.0.0" and "::" be bound side by side. */
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        (address.ss_family != AF_INET6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on)) == 0) &&
        bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0 && listen(fd, backlog) == 0) {
        return fd;
    }
    const int status = close_failed(fd);
    *error = listen_advice(status);
    return status;
}

/* Removes a socket file that a killed process has left behind. */
static void remove_if_abandoned(const struct sockaddr_un *address)
{
    struct stat st;
    if (lstat(address->sun_path, &st) != 0 || !S_ISSOCK(st.st_mode)) {
        return;
    }
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return;
    }
    if (connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 && errno == ECONNREFUSED) {
        (void)unlink(address->sun_path);
    }
    (void)close(fd);
}

static int listen_unix(const char *path, unsigned mode, int backlog)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof(address.sun_path)) {
        return UV_ENAMETOOLONG;
    }
    memcpy(address.sun_path, path, strlen(path));
    remove_if_abandoned(&address);
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || bind(fd, (const struct sockaddr *)&address, sizeof(address)) != 0) {
        return close_failed(fd);
    }
    if ((mode == 0 || chmod(path, mode) == 0) && listen(fd, backlog) == 0) { /* chmod before anybody can connect */
        return fd;
    }
    const int status = close_failed(fd);
    (void)unlink(path);
    return status;
}

int socket_listen_unix(const char *path, unsigned mode, int backlog, const char **error)
{
    const int fd = listen_unix(path, mode, backlog);
    *error = fd >= 0                              ? NULL
             : fd == UV_EADDRINUSE                ? "another process listens there, or another file has this name"
             : fd == UV_EACCES || fd == UV_ENOENT ? "its directory does not exist, or this user may not write to it"
                                                  : uv_strerror(fd);
    return fd;
}

unsigned socket_port(int fd)
{
    union {
        struct sockaddr_in6 in6;
        struct sockaddr_in in4;
    } address;
    socklen_t len = sizeof(address);
    memset(&address, 0, sizeof(address));
    if (getsockname(fd, (struct sockaddr *)&address, &len) != 0) {
        return 0;
    }
    return ntohs(address.in6.sin6_family == AF_INET6 ? address.in6.sin6_port : address.in4.sin_port);
}

void socket_options(uv_tcp_t *tcp, unsigned keepalive_s)
{
    uv_os_fd_t fd;
    uv_tcp_nodelay(tcp, 1);
    if (keepalive_s == 0 || uv_tcp_keepalive(tcp, 1, keepalive_s) != 0 || uv_fileno((uv_handle_t *)tcp, &fd) != 0) {
        return;
    }
    int interval = (int)(keepalive_s / 3 > 0 ? keepalive_s / 3 : 1);
    int probes = 3;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof(interval));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
}

static bool lock_sizes(int fd, int locks)
{
    return setsockopt(fd, SOL_SOCKET, SO_BUF_LOCK, &locks, sizeof(locks)) == 0;
}

static void set_size(int fd, int option, unsigned bytes)
{
    const unsigned half = bytes / 2; /* the kernel doubles it */

    (void)setsockopt(fd, SOL_SOCKET, option, &half, sizeof(half));
}

/* Setting a size also fixes it, which can't be undone before Linux 5.15. There the size also bounds all later windows,
 * so it may be larger than usual. */
void socket_limit_buffers(int fd, unsigned bytes)
{
    const unsigned most = socket_unfix_receive(fd) ? SOCKET_USUAL_BYTES : INT32_MAX;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
    set_size(fd, SO_RCVBUF, bytes != 0 && bytes < most ? bytes : most);
    (void)socket_unfix_receive(fd);
}

void socket_limit_send(int fd, unsigned bytes)
{
    if (bytes < SOCKET_USUAL_BYTES) {
        set_size(fd, SO_SNDBUF, bytes);
    }
}

void socket_set_receive_bytes(int fd, unsigned bytes)
{
    set_size(fd, SO_RCVBUF, bytes);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, &bytes, sizeof(bytes)); /* it was set for the first size */
}

void socket_fix_receive(int fd)
{
    if (!lock_sizes(fd, RECEIVE_LOCK)) {
        set_size(fd, SO_RCVBUF, socket_receive_bytes(fd));
    }
}

bool socket_unfix_receive(int fd)
{
    return lock_sizes(fd, 0);
}

unsigned socket_tuned_bytes_max(void)
{
    FILE *file = fopen("/proc/sys/net/ipv4/tcp_rmem", "re");
    char third[16] = "";

    if (file != NULL) {
        (void)fscanf(file, "%*s %*s %15s", third);
        (void)fclose(file);
    }
    return (unsigned)strtoul(third, NULL, 10);
}

/* The beginning of the kernel's struct tcp_info, which is longer than that of the C library. */
struct tcp_facts {
    uint8_t state, others[147];
    uint32_t least_round_trip_us;
};

static struct tcp_facts facts_of(int fd)
{
    struct tcp_facts facts = {0};
    socklen_t len = sizeof(facts);

    (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &facts, &len);
    return facts;
}

/* The average would include the client's delayed acknowledgements. */
unsigned socket_round_trip_us(int fd)
{
    return facts_of(fd).least_round_trip_us;
}

bool socket_has_unsent(int fd)
{
    int bytes = 0;

    return ioctl(fd, SIOCOUTQNSD, &bytes) == 0 && bytes > 0 && facts_of(fd).state != TCP_CLOSE;
}

unsigned socket_receive_bytes(int fd)
{
    unsigned bytes = 0;
    socklen_t len = sizeof(bytes);

    (void)getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, &len);
    return bytes;
}

struct socket_queues socket_buffered(int fd)
{
    uint32_t memory[SK_MEMINFO_VARS] = {0};
    socklen_t len = sizeof(memory);

    (void)getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory, &len);
    const uint32_t queued = memory[SK_MEMINFO_WMEM_QUEUED], sent = memory[SK_MEMINFO_WMEM_ALLOC];
    /* Unix sockets queue nothing. */
    return (struct socket_queues){.input = memory[SK_MEMINFO_RMEM_ALLOC], .output = queued > sent ? queued : sent};
}

void socket_reset(int fd)
{
    const struct linger at_close = {.l_onoff = 1};

    if (connect(fd, &(struct sockaddr){.sa_family = AF_UNSPEC}, sizeof(struct sockaddr)) != 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_close, sizeof(at_close));
    }
}

void socket_thin_stream(uv_tcp_t *tcp, unsigned unacked_ms)
{
    uv_os_fd_t fd;
    const int on = 1;

    if (uv_fileno((uv_handle_t *)tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, &on, sizeof(on));
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unacked_ms, sizeof(unacked_ms));
    }
}

static void name_format(int status, const struct sockaddr_storage *address, char name[SOCKET_NAME_MAX])
{
    char ip[INET6_ADDRSTRLEN];
    if (status == 0 && address->ss_family == AF_INET) {
        const struct sockaddr_in *in4 = (const struct sockaddr_in *)address;
        if (uv_ip4_name(in4, ip, sizeof(ip)) == 0) {
            snprintf(name, SOCKET_NAME_MAX, "%s:%u", ip, (unsigned)ntohs(in4->sin_port));
            return;
        }
    } else if (status == 0 && address->ss_family == AF_INET6) {
        const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)address;
        if (uv_ip6_name(in6, ip, sizeof(ip)) == 0) {
            snprintf(name, SOCKET_NAME_MAX, "[%s]:%u", ip, (unsigned)ntohs(in6->sin6_port));
            return;
        }
    }
    snprintf(name, SOCKET_NAME_MAX, "?:0");
}

void socket_peer_name(const uv_tcp_t *tcp, char name[SOCKET_NAME_MAX])
{
    struct sockaddr_storage address;
    int len = (int)sizeof(address);
    int status = uv_tcp_getpeername(tcp, (struct sockaddr *)&address, &len);
    name_format(status, &address, name);
}

void socket_local_name(const uv_tcp_t *tcp, char name[SOCKET_NAME_MAX])
{
    struct sockaddr_storage address;
    int len = (int)sizeof(address);
    int status = uv_tcp_getsockname(tcp, (struct sockaddr *)&address, &len);
    name_format(status, &address, name);
}
