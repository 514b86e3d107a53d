/* Helpers for sockets: listening, options and names. Loop thread only. */
#ifndef LOCKSTEP_NET_SOCKET_H
#define LOCKSTEP_NET_SOCKET_H

#include <uv.h>

#include <stdbool.h>
#include <stddef.h>

/* The size of the longest name, "[ffff:...:255.255.255.255]:65535", with the NUL. */
#define SOCKET_NAME_MAX 64u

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
/* Bounds what the kernel buffers for each connection of a listening socket: `bytes` of input, and as many unsent ones.
 * 0 leaves the sizes to the kernel. It applies to later connections only: a TCP window can't be taken back. */
void socket_limit_buffers(int fd, unsigned bytes);
/* Returns the size of a connection's buffer for input. */
unsigned socket_receive_bytes(int fd);
/* Returns the memory of a connection's buffers in the kernel. */
size_t socket_buffered(int fd);
/* Resets a TCP connection, which frees its buffers at once. The descriptor stays open. */
void socket_reset(int fd);
/* Both write "1.2.3.4:80" or "[::1]:80", as Redis does, or "?:0" if the address is unknown. */
void socket_peer_name(const uv_tcp_t *tcp, char name[SOCKET_NAME_MAX]);
void socket_local_name(const uv_tcp_t *tcp, char name[SOCKET_NAME_MAX]);

#endif
