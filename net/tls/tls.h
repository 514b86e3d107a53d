/* TLS of one connection, without its socket: turns bytes of the network into plain bytes, and back. Owns the state of
 * OpenSSL. The owner of the socket moves the bytes. One thread at a time; tls_new belongs to the thread of the keys.
 *
 *   network --> tls_feed --> tls_read  --> plain bytes
 *   network <-- tls_output <-- tls_write <-- plain bytes
 *
 * The handshake, too, only reads and writes such bytes: after each call, send what tls_output has. */
#ifndef LOCKSTEP_NET_TLS_TLS_H
#define LOCKSTEP_NET_TLS_TLS_H

#include <stdbool.h>
#include <stddef.h>

#include "net/tls/keys.h"

enum tls_role { TLS_SERVER, TLS_CLIENT };

#define TLS_STATUS_MAP(X)                                                                                              \
    X(TLS_OK, "ok")                                                                                                    \
    X(TLS_AGAIN, "needs more bytes")                                                                                   \
    X(TLS_END, "the other side has ended the connection")                                                              \
    X(TLS_FAILED, "failed: see tls_error")
enum tls_status {
#define X(name, text) name,
    TLS_STATUS_MAP(X)
#undef X
};

struct tls;

/* Returns NULL if out of memory. The keys must outlive the connection. A client does not need a certificate. */
struct tls *tls_new(struct tls_keys *keys, enum tls_role role);
void tls_free(struct tls *tls);
/* Sets the host name that a client asks for (SNI). Call it before the handshake. An address is not sent (RFC 6066,
 * section 3). Returns false if memory is exhausted or the name is too long. */
bool tls_ask_for(struct tls *tls, const char *host);

/* True if a connection that begins with this byte speaks TLS. */
static inline bool tls_begins(char first)
{
    return first == 0x16;
}

/* Supplies bytes from the network. They are borrowed until tls_handshake or tls_read returns a status other than
 * TLS_OK. Only then may more be fed. */
void tls_feed(struct tls *tls, const void *bytes, size_t len);
/* True if bytes from tls_feed have not been read yet. */
bool tls_has_input(const struct tls *tls);
/* Continues the handshake, and returns TLS_OK once it is complete. A server calls this, and then tls_read. */
enum tls_status tls_handshake(struct tls *tls) __attribute__((warn_unused_result));
/* Decrypts into `to`, which has space for `capacity` bytes, at least one. Returns TLS_OK if it has written *len bytes;
 * more may be available. */
enum tls_status tls_read(struct tls *tls, void *to, size_t capacity, size_t *len) __attribute__((warn_unused_result));
/* Encrypts `data`. The handshake must be complete. */
enum tls_status tls_write(struct tls *tls, const void *data, size_t len) __attribute__((warn_unused_result));
/* Tell the other side that nothing more will follow. */
void tls_end(struct tls *tls);

/* Returns the number of bytes to send. `*data` points to them until the next call of a function above. */
size_t tls_output(const struct tls *tls, const char **data);
/* Reports that the first `len` bytes of tls_output were sent. */
void tls_sent(struct tls *tls, size_t len);
/* Give all pending output to the caller, who frees it. Returns NULL if there is none. */
char *tls_take_output(struct tls *tls, size_t *len);

/* Returns the reason for a failure: a sentence about the peer, or about what the peer sent. */
const char *tls_error(const struct tls *tls);
/* Returns the estimated memory of the connection, in bytes. */
size_t tls_memory(const struct tls *tls);
/* True if the other side's certificate is for this host name or address. Only subjectAltNames count. Returns false if
 * it gave no certificate. */
bool tls_peer_is(const struct tls *tls, const char *name);
/* Writes the id of the key in the peer's certificate, or "" if there is no certificate. */
void tls_peer_key_id(const struct tls *tls, char id[TLS_KEY_ID_BYTES]);
/* Writes the names in the peer's certificate, for use in messages, or "" if there is no certificate. */
void tls_peer_names(const struct tls *tls, char *text, size_t capacity);

#endif
