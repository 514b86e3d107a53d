/* Helpers for sockets: listening, options and names. Loop thread only. */
#ifndef LOCKSTEP_NET_SOCKET_H
#define LOCKSTEP_NET_SOCKET_H

#include <uv.h>

#include <stdbool.h>
#include <stddef.h>

/* The size of the longest name, "[ffff:...:255.255.255.255]:65535", with the NUL. */
#define SOCKET_NAME_MAX 64u
/* About the size with which Linux starts a buffer. */
#define SOCKET_USUAL_BYTES (128u * 1024)

struct socket_queues {
    size_t input, output;
};

/* Gives a non-blocking socket that listens on one numeric address. Or returns a libuv error, which is negative; then
 * *error, a static text, says what to do. */
int socket_listen(const char *host, unsigned port, int backlog, const char **error);
/* Listen on a Unix socket with these permissions (0: as the umask allows). Replaces a socket on which nobody
 * listens any more, and no other file. The caller unlinks the path when it closes the socket. */
int socket_listen_unix(const char *path, unsigned mode, int backlog, const char **error);
bool socket_is_numeric(const char *host);
/* Returns a static text that says why nothing can listen on this numeric address, or NULL if it can. Needs no loop. */
const char *socket_probe(const char *host);
/* The port a listening socket is bound to, 0 if none. */
unsigned socket_port(int fd);
/* Send data without delay, and probe a connection that is idle for `keepalive_s` seconds (0: never) three times, a
 * third of that time apart. Errors are ignored: a connection works without these options. */
void socket_options(uv_tcp_t *tcp, unsigned keepalive_s);
/* Tune a connection that carries few packets at a time. A lost packet is retransmitted soon, even the third time, so
 * that the connection works at once after a short partition. It ends after `unacked_ms` without an acknowledgement,
 * when reconnecting is faster than the next retransmission. Errors are ignored. */
void socket_thin_stream(uv_tcp_t *tcp, unsigned unacked_ms);
/* Later connections of a listening TCP socket keep about `bytes` of unsent output, and their buffers for input begin
 * with at most that size. 0 leaves both to the kernel. */
void socket_limit_buffers(int fd, unsigned bytes);
/* Lowers the size of a connection's buffer for output. */
void socket_limit_send(int fd, unsigned bytes);
/* Sets the size of a connection's buffer for input, and fixes it. The kernel enlarges only one that is not fixed. */
void socket_set_receive_bytes(int fd, unsigned bytes);
void socket_fix_receive(int fd);
/* False if the kernel can't do that, as before Linux 5.15. */
bool socket_unfix_receive(int fd);
/* Returns the size up to which the kernel enlarges such buffers, or 0 if that is unknown. */
unsigned socket_tuned_bytes_max(void);
unsigned socket_round_trip_us(int fd);
/* True if output of a TCP connection waits for the client to read. */
bool socket_has_unsent(int fd);
/* Returns the size of a connection's buffer for input. */
unsigned socket_receive_bytes(int fd);
/* Returns the memory of a connection's buffers in the kernel. */
struct socket_queues socket_buffered(int fd);
/* Resets a TCP connection, which frees its buffers at once, or else when it is closed. The descriptor stays open. */
void socket_reset(int fd);
/* Both write "1.2.3.4:80" or "[::1]:80", as Redis does, or "?:0" if the address is unknown. */
void socket_peer_name(const uv_tcp_t *tcp, char name[SOCKET_NAME_MAX]);
void socket_local_name(const uv_tcp_t *tcp, char name[SOCKET_NAME_MAX]);

#endif
