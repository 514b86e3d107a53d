/* TLS on a connected, blocking socket, for programs that send one request at a time. Borrows the socket. */
#ifndef LOCKSTEP_NET_TLS_CLIENT_H
#define LOCKSTEP_NET_TLS_CLIENT_H

#include <stdbool.h>
#include <sys/types.h>

#include "net/tls/tls.h"

struct tls_client;

/* Make the handshake, within `timeout_ms`. The server's certificate must be for `host`, unless that is NULL. Returns
 * the client, or NULL with the reason in `error`. */
struct tls_client *tls_client_open(int fd, struct tls_keys *keys, const char *host, unsigned timeout_ms,
                                   char error[TLS_ERROR_MAX]);
void tls_client_free(struct tls_client *client);
/* Send all of the data. Returns false and sets errno on failure. */
bool tls_client_send(struct tls_client *client, const void *data, size_t len);
/* Like recv(2), but reads the socket at most once. Returns -1 with EAGAIN if not enough has arrived yet, or with EPROTO
 * after an error that tls_client_error describes. */
ssize_t tls_client_recv(struct tls_client *client, void *to, size_t capacity);
/* True if input may already be buffered in memory. Then the caller must not wait for the socket. */
bool tls_client_has_more(const struct tls_client *client);
const char *tls_client_error(const struct tls_client *client);

#endif
