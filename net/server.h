/* Client connections on a libuv loop. Owns listeners, sockets and buffers. Gives complete requests to its owner, and
 * takes the bytes of replies. Knows nothing of commands, keys or Raft. Loop thread only: the I/O threads that
 * serve the sockets under load (net/transport/transports.h) never call the owner.
 *
 * No client can hold up the others: in one iteration of the loop the owner gets at most `requests_per_iteration`
 * requests of each connection, and only a bounded amount of output is written. */
#ifndef LOCKSTEP_NET_SERVER_H
#define LOCKSTEP_NET_SERVER_H

#include <uv.h>

#include "net/resp.h"
#include "net/tls/keys.h"

struct server;
struct conn;
struct shared;

/* A request that is about to be given to the owner, unless its connection waits or closes before. */
struct server_preview {
    void *session;
    const struct iovec *argv;
    unsigned argc;
};
#define SERVER_PREVIEWS_MAX (2 * RESP_BATCH_REQUESTS)

/* With `has_reserve`, at most so many connections are open above clients_max (conn_reserve.c). */
#define SERVER_RESERVED_MAX 20u
#define SERVER_ERROR_FULL "ERR max number of clients reached"

struct server_config {
    uv_loop_t *loop;
    struct resp_limits limits;
    uint32_t clients_max;            /* default 10000; further clients get SERVER_ERROR_FULL, and are closed */
    bool has_reserve;                /* accept a few more clients, which the owner may keep (conn_is_candidate) */
    uint32_t requests_per_iteration; /* default 64 */
    /* Limits on the bytes of replies that a client has not read. Above the first, its requests wait, until the waiting
     * requests themselves exceed the second. If its replies exceed the second, the connection is closed. The defaults
     * are 1 MiB and 256 MiB, and the maximum is 1 GiB. */
    uint64_t output_bytes_pause, output_bytes_max;
    /* Bytes of memory that all connections together may take before `crowded` is called, or 0 for no limit. */
    uint64_t memory_bytes_max;
    uint32_t tcp_keepalive_s; /* default 300; 0 turns keepalive off */
    uint32_t backlog;         /* default 511 */
    uint64_t first_id;        /* the first connection's id, from which the others count up; default 1 */
    /* The number of I/O threads besides the loop's own, and of cores. As many threads are active as the load needs and
     * the other cores can run. With `threads_always`, all are. */
    unsigned threads, cores;
    bool threads_always;
    void *ctx;
    /* Called for a new connection. Returns the `session` for the callbacks below, or NULL to refuse the connection. */
    void *(*accepted)(void *ctx, struct conn *conn);
    /* Handle one complete request; argv is borrowed until return. Returning false pauses this connection's requests
     * until conn_resume. */
    bool (*request)(void *session, struct conn *conn, const struct iovec *argv, unsigned argc);
    /* Optional. These requests come next, so the owner may fetch what they need into the CPU's cache. */
    void (*preview)(void *ctx, const struct server_preview *previews, unsigned n);
    /* Called once when the connection has closed, whoever closed it. `conn` must not be used afterwards. */
    void (*closed)(void *session, struct conn *conn, const char *why);
    /* Optional. Called when the client will send nothing more, and the owner has got all its requests or has paused
     * them. It may come again after conn_resume. Return true if replies are still to come, and call
     * conn_close_after_write after the last. On false, or without the callback, the connection closes when all replies
     * have been written. */
    bool (*eof)(void *session, struct conn *conn);
    /* Optional. Called when the socket has failed, as when a reply reaches a client that has closed it. Return true to
     * continue as after the end of input, discarding all output. Otherwise the connection closes at once. */
    bool (*outlives_socket)(void *session, struct conn *conn);
    /* Optional. Called when the client has broken the protocol; nothing more is read. The owner sends the error `text`,
     * which is borrowed until return, after all earlier replies, and then calls conn_close_after_write. Without the
     * callback, the error is sent at once. */
    void (*malformed)(void *session, struct conn *conn, const char *text);
    /* Optional. Bytes of memory that the owner keeps for a connection. */
    size_t (*memory)(const void *session);
    /* Optional. Called when the connections exceed memory_bytes_max, to close some (conn_counted finds large ones). */
    void (*crowded)(void *ctx);
    /* Optional. Called between the other callbacks when memory may have grown without them: after a connection was
     * accepted, and with server_limit_sockets after so many bytes were read and written. May close any connection. */
    void (*checkpoint)(void *ctx, uint64_t transferred_bytes);
    /* Optional. Called with `flushed_ctx` after output was given to sockets, so conn_backlog may have fallen. */
    void (*flushed)(void *flushed_ctx);
    /* Optional. True if large requests may take `bytes` more; otherwise they are read one at a time. Its context is
     * `flushed_ctx`. */
    bool (*reserve)(void *flushed_ctx, uint64_t bytes);
    void *flushed_ctx;
    /* Optional. True if the connection's large request must wait for `reserve`, even if it is the only one. */
    bool (*is_over_budget)(const void *session);
    /* Optional. Called when accepting pauses for a second, since no descriptor or memory is left for a connection. */
    void (*paused)(void *ctx, const char *why);
    /* Optional. Called when TLS with the client at `peer_name` has failed, and the connection is being closed. */
    void (*tls_failed)(void *ctx, const char *peer_name, const char *why);
};

/* What a codec has done with the input. */
enum codec_step {
    CODEC_NEEDS_INPUT, /* the codec did nothing, since no request is complete */
    CODEC_GO_ON,
    CODEC_WAIT /* the codec takes no further input until conn_resume */
};

/* Lets the clients of a port speak another protocol. The codec gives their requests to the owner by itself. The owner
 * writes RESP to the connection as ever, and the codec rewrites it before it is sent. */
struct server_codec {
    /* Called after server_config.accepted. Returns the `state` of the other calls; NULL refuses the connection. */
    void *(*open)(void *session);
    /* A guess at the key of the request with which `input` begins, for server_config.preview. It may be empty. */
    struct iovec (*guess_key)(struct iovec input);
    /* Handles the request with which `input` begins, or a part of it. `*used` bytes are not offered again. */
    enum codec_step (*decode)(void *state, struct iovec input, size_t *used);
    /* Appends the translation of the complete replies in `resp` to `out`, and sets `*used` to their length. Returning
     * false closes the connection once `out` has been sent. */
    bool (*encode)(void *state, struct iovec resp, size_t *used, struct resp_buffer *out);
    size_t (*memory)(const void *state);
    void (*close)(void *state); /* called before server_config.closed */
    const char *full;           /* the reply to a client that is refused at once, above clients_max */
};

/* Creates a server. Returns NULL if memory, threads or descriptors are exhausted. */
struct server *server_new(const struct server_config *config);
/* Listen on numeric addresses ("127.0.0.1 ::1", "0.0.0.0") and a port (0: any free one; see server_port). May be
 * called several times. Returns 0 or a negative errno; then *error says what to do. */
int server_listen(struct server *server, const char *host, unsigned port, const char **error);
/* Like server_listen, for clients that speak TLS. The keys are borrowed until the server has closed. */
int server_listen_tls(struct server *server, const char *host, unsigned port, struct tls_keys *keys,
                      const char **error);
/* Like server_listen_tls, for clients with and without TLS, which their first byte tells apart. A connection is
 * accepted before that byte, and has no TLS if the server writes first. */
int server_listen_mixed(struct server *server, const char *host, unsigned port, struct tls_keys *keys,
                        const char **error);
/* The clients of the port that was opened last speak the protocol of `codec`, which is borrowed. */
void server_set_codec(struct server *server, const struct server_codec *codec);
/* Stop listening on the port with this codec. Connections that the owner has accepted stay open. */
void server_close_port(struct server *server, const struct server_codec *codec);
/* Listen on one Unix socket (socket_listen_unix). Both ends of its connections are named "PATH:0", as in Redis. */
int server_listen_unix(struct server *server, const char *path, unsigned mode, const char **error);
unsigned server_port(const struct server *server);
/* As listener_suspend, for all ports that are open. */
void server_suspend_ports(struct server *server, bool is_suspended);
void server_stop_listening(struct server *server);
void server_set_memory_max(struct server *server, uint64_t bytes);
/* Call it if the kernel's buffers of sockets count towards the process's memory limit. New connections then get buffers
 * that take about `bytes` together. 0 ends that. `used_bytes` is what the kernel holds now. */
void server_limit_sockets(struct server *server, uint64_t bytes, uint64_t used_bytes);
/* With server_limit_sockets, this makes conn_counted include what the kernel holds now. Call it before choosing which
 * connections to close. Returns how much of server_stats.promised_bytes the kernel holds. */
uint64_t server_probe_sockets(struct server *server);
/* Calls `crowded` if the connections exceed memory_bytes_max. Otherwise it is called only when one of them grows. */
void server_check_memory(struct server *server);
/* Frees the output of connections that are closing, and has the next server_release_departing end them all. */
void server_free_lost_output(struct server *server);
/* Ends the sessions of closing connections and frees their buffers, if these are large. Otherwise all the connections
 * that one loop iteration evicts would keep them until it ends. Call it only between the owner's callbacks. */
void server_release_departing(struct server *server);
void server_set_threads_always(struct server *server, bool always);
/* Close all connections. When nothing is left on the loop, calls `closed` and frees the server. */
void server_close(struct server *server, void (*closed)(void *ctx), void *ctx);

struct server_stats {
    uint64_t accepted, rejected, current, requests, bytes_in, bytes_out, output_limit_closed, protocol_errors;
    uint64_t sockets; /* like `current`, with the connections that are reserved or still closing */
    /* With server_limit_sockets: what the kernel may come to hold for them, whatever the server does. */
    uint64_t promised_bytes;
    uint64_t memory;                          /* the bytes that all connections use */
    uint64_t waiting;                         /* connections that are not read for lack of memory */
    uint64_t threaded_reads, threaded_writes; /* the reads and writes that I/O threads have made */
    uint64_t threads_active;                  /* I/O threads that currently get connections */
};
void server_stats(const struct server *server, struct server_stats *stats);

/* Send reply bytes (copied). All replies of a loop iteration are written at its end, with one system call. */
void conn_write(struct conn *conn, const void *data, size_t len);
/* Like conn_write, without a copy: takes a reference until the bytes are sent. They count once in server_stats.memory,
 * and for each connection against output_bytes_max. */
void conn_write_shared(struct conn *conn, struct shared *shared);
/* Send a long bulk string, which is borrowed until return. Only what the socket can't take at once is copied. */
void conn_write_bulk(struct conn *conn, struct iovec string);
/* Update the total memory of all connections, after this one's may have changed. May call `crowded`. */
void conn_count(struct conn *conn);
/* The output buffer, for writing a reply in place. Ask for it again for each reply: this call also checks the limits,
 * and writes early when there is much output. */
struct resp_buffer *conn_output(struct conn *conn);
/* Send nothing until conn_uncork, since the reply being written in place continues in a later iteration. If it grows
 * beyond output_bytes_max, the connection is closed at the end of the iteration. */
void conn_cork(struct conn *conn);
void conn_uncork(struct conn *conn);
/* In strict mode, only small requests are read (resp_reader_set_strict). */
void conn_set_strict(struct conn *conn, bool strict);
/* Resume delivering this connection's requests. They come later, never from inside this call. */
void conn_resume(struct conn *conn);
/* Close after all replies have been written, or at once. May be called from any callback; a second call changes
 * nothing. `closed` is called later. `why` is borrowed until then, so it should be a literal. */
void conn_close_after_write(struct conn *conn);
void conn_close(struct conn *conn, const char *why);
/* Like conn_close, for a connection that holds too much. With server_limit_sockets, it also discards the output that
 * the kernel has not sent, which would stay charged to the process. */
void conn_abort(struct conn *conn, const char *why);
/* True if the connection is being closed, so that further output would be lost. */
bool conn_is_closing(const struct conn *conn);
/* Call after `eof` if the client may have gone, and the owner has only replies left for it. The connection is then
 * closed if a new one needs its place under clients_max. */
void conn_yield(struct conn *conn);
/* True if the connection is above clients_max, and has not been granted. The owner must soon grant it or close it. It
 * counts in server_stats as accepted or as rejected only then. */
bool conn_is_candidate(const struct conn *conn);
/* Lets a candidate stay. Does nothing for other connections. */
void conn_grant_reserved(struct conn *conn);
uint64_t conn_id(const struct conn *conn);
const char *conn_peer_name(const struct conn *conn); /* "127.0.0.1:40412" */
const char *conn_local_name(const struct conn *conn);
/* True if the client has closed its side, or conn_close was called. Asks the socket, so it may be true before all
 * requests have been read. */
bool conn_has_hung_up(const struct conn *conn);
/* True if no reply can reach the client. Over TCP, a closed socket looks half-closed until it sends a reset. */
bool conn_is_broken(const struct conn *conn);
int conn_fd(const struct conn *conn);
size_t conn_query_bytes(const struct conn *conn);
size_t conn_output_bytes(const struct conn *conn);
/* Like conn_output_bytes, but 0 if so many requests are queued that the client won't read until it has sent all. */
size_t conn_backlog(const struct conn *conn);
size_t conn_memory(const struct conn *conn); /* includes what the owner keeps for the connection */
/* Returns the connection's part of server_stats.memory, with all bytes that it shares and those of
 * server_probe_sockets, or 0 if it is being closed. */
size_t conn_counted(const struct conn *conn);
uint64_t conn_created_ms(const struct conn *conn); /* on the scale of uv_now */

/* A carrier replaces the socket of a virtual connection. The carrier's owner hands out the requests, and takes the
 * replies. Of the statistics, it counts only in the memory, and `crowded` is its only callback. Embedded by its owner.
 */
struct conn_carrier {
    /* public */
    void (*wake)(struct conn_carrier *carrier); /* called when output or requests may follow, or after a close */
    struct resp_buffer output;                  /* the owner empties it, unless `is_held` */
    size_t unsent_bytes;                        /* bytes that the owner has taken from `output` but not sent yet */
    size_t memory;                              /* for conn_count: all bytes that the owner keeps for it */
    /* public, read only */
    bool is_held;   /* set by conn_cork */
    bool is_closed; /* set by conn_close or conn_close_after_write; the output stays */
};
/* Creates a virtual connection on a carrier. Returns NULL if out of memory. */
struct conn *conn_new_carried(struct server *server, struct conn_carrier *carrier, const char *peer_name);
void conn_free_carried(struct conn *conn);

#endif
