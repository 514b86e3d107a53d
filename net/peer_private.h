/* Inside net/: shared by the files behind peer.h. peer_link.c has the connections that this node opened, for sending.
 * peer_accept.c has those that it accepted, for receiving. peer.c owns both. Loop thread only. */
#ifndef LOCKSTEP_NET_PEER_PRIVATE_H
#define LOCKSTEP_NET_PEER_PRIVATE_H

#include <assert.h>

#include "net/scan/frame.h"
#include "net/list.h"
#include "net/listener.h"
#include "net/peer.h"
#include "net/socket.h"
#include "net/tls/tls.h"
#include "net/iteration.h"

#define PEER_HOST_MAX 255u
#define PEER_REASON_MAX 192u
/* The maximum number of accepted connections, whether the peer has said hello or not. */
#define PEER_ACCEPTED_MAX 128u
#define PEER_LINKS_MAX 64u
static_assert(PEER_ACCEPTED_MAX + PEER_LINKS_MAX == PEERS_CONNECTIONS_MAX, "the owner reserves descriptors for all");
/* A refusal is logged only if it is not among this many recent ones. */
#define PEER_REFUSALS_KEPT 16u
#define PEER_KEEPALIVE_S 15u
#define PEER_SEALED_BYTES (64u * 1024)

enum { PEER_LOG_ERROR = 0, PEER_LOG_WARNING = 1, PEER_LOG_INFO = 2 };

struct peers {
    struct peers_config config;
    struct iteration iteration;
    uv_timer_t sweep; /* closes accepted connections on which nothing arrives */
    uint64_t swept_ms;
    struct listener listener;
    bool listening;
    unsigned port;
    struct list links;
    unsigned n_links;
    struct list accepted;
    unsigned n_accepted;
    uint64_t connection;                   /* number of the newest accepted connection that said hello */
    uint64_t refusals[PEER_REFUSALS_KEPT]; /* hashes of remote host and reason */
    unsigned next_refusal;
    char *sealed;                       /* PEER_SEALED_BYTES for reading encrypted bytes, or NULL without TLS */
    uint64_t handshake_iteration;       /* the loop iteration to which `handshake_iteration_steps` applies */
    unsigned handshake_iteration_steps; /* TLS handshake steps of accepted connections in that iteration */
    unsigned handles;                   /* on the loop: iteration, sweep timer, listener, links, accepted connections */
    bool closing;
    void (*closed)(void *ctx);
    void *closed_ctx;
};

/* Write a line to the owner's log. */
void peers_log(struct peers *peers, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Call when one of `handles` has closed. */
void peers_handle_closed(struct peers *peers);
/* Copy text that a peer sent, for the log: what is not printable becomes a question mark. */
void peers_text_clean(char *to, size_t capacity, const void *text, size_t len);

/* --- Links (peer_link.c) ---------------------------------------------------------------------------------------- */

struct link;

struct link *link_find(const struct peers *peers, uint64_t id);
/* Add a peer and connect to it. Returns NULL if out of memory. */
struct link *link_new(struct peers *peers, uint64_t id, const char *host, unsigned port);
/* Set the peer's address, and connect to it at once if it has changed. */
void link_readdress(struct link *link, const char *host, unsigned port);
/* Close the link. It is freed when nothing of it is left on the loop. */
void link_remove(struct link *link);
/* Connect to the peer at once, since it has just connected to this node and so is up. */
void link_poke(struct link *link);
bool link_send(struct link *link, const struct iovec *pieces, unsigned n);
/* Write the frames that wait. */
void link_flush(struct link *link);
uint64_t link_queue_bytes(const struct link *link);
bool link_connected(const struct link *link);
struct link *link_of(struct list *element);

/* --- Accepted connections (peer_accept.c) ----------------------------------------------------------------------- */

void accepted_connection_cb(struct listener *listener, int fd);
void accepted_sweep_cb(uv_timer_t *timer);
/* Close the accepted connections of one peer, or of all (0). */
void accepted_close(struct peers *peers, uint64_t id);

/* --- TLS (peer_tls.c) ------------------------------------------------------------------------------------------- */

struct peer_tls {
    struct tls *tls; /* NULL without TLS, or until the first bytes arrive */
    bool ready;      /* the handshake is complete */
    bool has_more;   /* decryption has stopped at the end of a large frame: take that, and call peer_tls_resume */
};

/* Handle encrypted bytes: continue with the handshake, or decrypt them to the reader. Returns NULL, or why the
 * connection must end. */
const char *peer_tls_receive(struct peer_tls *tls, uv_tcp_t *tcp, struct frame_reader *reader, const char *bytes,
                             size_t len);
/* Call while `has_more`, before the received bytes are overwritten. Returns as peer_tls_receive. */
const char *peer_tls_resume(struct peer_tls *t, struct frame_reader *reader);
/* Write a small frame at once, with or without TLS. Returns 0, or a libuv error: UV_EAGAIN if the socket does not take
 * all of it. */
int peer_tls_put(struct peer_tls *tls, uv_tcp_t *tcp, char *frame, size_t len);
void peer_tls_fini(struct peer_tls *tls);

#endif
