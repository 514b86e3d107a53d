/* Links between nodes. Owns the port for nodes, one connection to each peer, and the frames that wait to be sent. Knows
 * nothing of what frames mean. Loop thread only.
 *
 * Two nodes have two TCP connections, one opened by each of them. A node sends frames only on the connection that it
 * opened, and receives frames only on those that it accepted. So frames arrive in order. A connection begins with a
 * hello from the node that opened it, and the other node answers with its own hello. Each owner decides whether to
 * accept the other's hello. Wire format: docs/internals/FORMATS.md, section Links. */
#ifndef LOCKSTEP_NET_PEER_H
#define LOCKSTEP_NET_PEER_H

#include <uv.h>

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "net/tls/tls.h"

#define PEER_HELLO_BYTES_MAX 1024u
/* Connections that the peer port can have at a time, identified or not. */
#define PEERS_CONNECTIONS_MAX 192u

struct peers;

struct peers_config {
    uv_loop_t *loop;
    uint32_t frame_bytes_max; /* a larger incoming frame ends the connection; default 80 MiB, at most 1 GiB */
    /* Bytes that wait to be sent to one peer, default 64 MiB. A frame that exceeds this is dropped, unless nothing else
     * waits. */
    uint64_t queue_bytes_max;
    /* Time between attempts to connect: begins with the first value, doubles with each failure, and ends with the
     * second. Default 20 and 1000. Most attempts are given up after backoff_max_ms, and some after half of idle_ms. */
    uint32_t backoff_min_ms, backoff_max_ms;
    uint32_t idle_ms; /* a link on which nothing arrives for so long is dropped; default 10000. Links send pings */
    /* A link is dropped, and connected again, when the peer's machine has not acknowledged data for so long. Otherwise
     * TCP would repeat the data at ever longer intervals, and the link would stay dead for seconds after a partition.
     * Default 2000, or three times as long as connecting took. */
    uint32_t unacked_ms;
    /* The maximum number of peers, default 64. Each one above 64 takes two connections beyond PEERS_CONNECTIONS_MAX. */
    uint32_t links_max;
    void *ctx;
    uint64_t (*random)(void *ctx); /* varies the time between attempts */
    /* Write this node's hello for a connection with `peer_id` (0 if not known yet), and return its length. */
    size_t (*hello)(void *ctx, uint64_t peer_id, void *buf, size_t capacity);
    /* Validate a peer's hello. `expected_id` is the peer that this node connected to; 0 on accepted connections.
     * Returns the id of the peer, or 0 to refuse it, with the reason in *why. If this callback is NULL, there are no
     * peers, and a connection that brings no query is closed without a reply. */
    uint64_t (*judge)(void *ctx, uint64_t expected_id, const void *hello, size_t len, const char **why);
    /* Several `struct peers` on one loop, each with its own links, may share one port. The instance that listens calls
     * this with the hello of a new connection; it returns the instance that validates the hello and owns the
     * connection. Optional; without it, or if it returns NULL, the listening instance keeps the connection. */
    struct peers *(*owner)(void *ctx, const void *hello, size_t len);
    /* Answer the first frame of a connection if it is a query, not a hello. Writes up to PEER_HELLO_BYTES_MAX bytes and
     * returns their length, after which the connection is closed. Returns 0 if the frame is no query. `tls` is NULL
     * without TLS, and `certified` is not called. Optional. */
    size_t (*query)(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer);
    /* Handle a frame, which is 8-byte aligned and borrowed until return. `connection` is higher for each new connection
     * of the peer. Returning false marks the frame as malformed, and closes the connection. */
    bool (*frame)(void *ctx, uint64_t peer_id, uint64_t connection, const void *frame, size_t len);
    /* Called when part of a large frame has arrived, at most every 10 ms for each connection. Frames keep their order,
     * so until the rest is there, this may be the only sign of life. Optional. */
    void (*arriving)(void *ctx, uint64_t peer_id);
    /* Called for a frame of `len` bytes that was skipped for lack of memory, with its first FRAME_SKIPPED_BYTES.
     * Returning false closes the connection, as happens without this callback. */
    bool (*skipped)(void *ctx, uint64_t peer_id, const void *head, size_t len);
    /* True if the owner has no time for frames in this loop iteration. Then connections are read at most every other
     * iteration, and only a little, so that TCP holds the peers back. Optional. */
    bool (*busy)(void *ctx);
    /* Called when the link to a peer has come up, so that frames can be sent, or gone down, but never from inside a
     * function of this header. Optional. */
    void (*state)(void *ctx, uint64_t peer_id, bool connected);
    /* Called when a peer has refused this node's hello; `why` is the reason that its `judge` gave. Attempts continue.
     * Never called from inside a function of this header. Optional. */
    void (*refused)(void *ctx, uint64_t peer_id, const char *why);
    /* Called when a connection to a peer has failed or ended. `has_answered` is set after a refusal or a TLS error,
     * which shows that somebody is there. Attempts continue. It must call no function of this header. Optional. */
    void (*failed)(void *ctx, uint64_t peer_id, const char *why, bool has_answered);
    void (*log)(void *ctx, int level, const char *text);
    /* Connections are encrypted with these keys, which are borrowed until `closed`. NULL disables TLS. */
    struct tls_keys *keys;
    bool plain_too; /* connections without TLS are allowed beside those with TLS */
    /* Checks that the peer's certificate matches its hello, before `judge` is called. Returns NULL if so, or else the
     * reason, valid until the next call. Required if `keys` is set. */
    const char *(*certified)(void *ctx, const void *hello, size_t len, const struct tls *tls);
};

struct peers *peers_new(const struct peers_config *config);
int peers_listen(struct peers *peers, const char *host, unsigned port, const char **error);
unsigned peers_port(const struct peers *peers);
/* Add a peer, or give it another address. Connects at once. */
void peers_add(struct peers *peers, uint64_t id, const char *host, unsigned port);
/* Close all connections with a peer. `state` is not called. */
void peers_remove(struct peers *peers, uint64_t id);
/* Like peers_remove, but the connection that the peer has opened stays. */
void peers_remove_outgoing(struct peers *peers, uint64_t id);
/* Send one frame, made of n chunks (copied). All frames of a loop iteration are written together at its end, but a
 * large one may leave at once. Returns false, and drops the frame, if the peer is not connected or its queue is
 * full. */
bool peers_send(struct peers *peers, uint64_t id, const struct iovec *pieces, unsigned n);
/* Returns the bytes that wait to be sent to this peer. */
uint64_t peers_queue_bytes(const struct peers *peers, uint64_t id);
bool peers_connected(const struct peers *peers, uint64_t id);
/* Write all frames now, instead of at the end of the iteration. */
void peers_flush(struct peers *peers);
/* Close everything. No other callback is called any more; after `closed` the object is freed. */
void peers_close(struct peers *peers, void (*closed)(void *ctx), void *ctx);

#endif
