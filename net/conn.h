/* Inside net/: the connections and listeners behind server.h, which server.c and the files conn*.c share. Loop thread
 * only. */
#ifndef LOCKSTEP_NET_CONN_H
#define LOCKSTEP_NET_CONN_H

#include "net/list.h"
#include "net/listener.h"
#include "net/server.h"
#include "net/socket.h"
#include "net/iteration.h"
#include "net/transport/transports.h"

#define SERVER_PORTS_MAX 16u
/* Empty output buffers that are kept. A connection has one only while it has output, so few are in use at a time. */
#define SERVER_SPARE_OUTPUTS 128u
/* output_bytes_max is never above this. */
#define CONN_WRITE_BYTES_MAX (1024u * 1024 * 1024)
/* A connection buffers this much input without asking for memory (conn_intake.c). */
#define CONN_LARGE_BYTES ((size_t)256 * 1024)

struct server_port {
    struct listener listener;         /* must be the first member */
    struct tls_keys *keys;            /* borrowed; NULL if clients don't speak TLS here */
    bool takes_plain;                 /* clients without TLS are served */
    const struct server_codec *codec; /* NULL if clients speak RESP */
    struct server_port *next;
};

struct server {
    struct server_config config;
    struct server_stats stats;
    struct iteration iteration;
    struct transports *transports;
    struct server_port *ports;
    unsigned n_ports;
    unsigned port;                         /* number of the first port */
    char unix_name[LISTENER_HOST_MAX + 1]; /* name of all connections to the Unix socket */
    struct list conns;
    uint32_t n_regular;   /* connections that count for clients_max */
    struct list reserved; /* the reserved connections, oldest first */
    unsigned n_reserved;
    struct list yielding; /* regular connections after conn_yield, the oldest first */
    struct list ready;    /* connections with requests for the next iteration */
    struct list lingering;
    struct list departing;        /* closing connections that have their sessions and buffers, linked by `ready` */
    size_t departing_bytes;       /* what those had when they began to close, since the list was last empty */
    uint64_t released_iteration;  /* the last one in which server_release_departing had work */
    uint64_t socket_memory_bytes; /* from server_limit_sockets */
    uint64_t socket_used_bytes;   /* the same */
    uint64_t reported_bytes;      /* the traffic that checkpoints have reported */
    uint64_t probe_due_ns;        /* server_probe_sockets does nothing before this time */
    uint64_t probed_bytes;        /* its last result */
    uint64_t grown_bytes;         /* the sum over the connections */
    unsigned tuned_bytes_max;     /* socket_tuned_bytes_max when the limit began */
    uint64_t unix_bytes;          /* the part of stats.promised_bytes that is for Unix sockets */
    struct list intake;           /* connections with large input, the oldest first */
    uint64_t granted_bytes;       /* bytes granted to those connections that have not arrived yet */
    struct list handshaking;      /* connections in the TLS handshake */
    unsigned n_handshake;
    uv_timer_t sweep;  /* checks lingering, handshaking and large-input connections, and fetches late reports */
    struct list dirty; /* connections with output to write at the end of this iteration */
    struct resp_buffer spare[SERVER_SPARE_OUTPUTS];
    unsigned n_spare;
    uint64_t next_id;
    unsigned handles; /* open on the loop: listeners, connections, refusals, the iteration, the timer */
    bool closing;
    void (*closed)(void *ctx);
    void *closed_ctx;
    struct resp_batch batch; /* the requests of one connection that are being given to the owner */
};

/*
 *            conn_close_after_write            all written, and perhaps LINGERING
 *   OPEN ------------------------> DRAINING ----------------+
 *     |                               |                     v
 *     +-------- conn_close -----------+-------------> CLOSING -- close callback --> closed(), freed
 */
enum conn_state {
    CONN_OPEN,
    CONN_DRAINING,  /* gives no more requests, and ends when all output has been written */
    CONN_LINGERING, /* conn_linger.c: the client may still be sending */
    CONN_CLOSING    /* waits until its transport has left, and then for uv_close */
};

/* All states but CONN_REGULAR are those of reserved connections (conn_reserve.c). */
enum conn_admission { CONN_REGULAR, CONN_CANDIDATE, CONN_GRANTED, CONN_REJECTED };

struct conn {
    struct transport transport;
    struct server *server;
    struct conn_carrier *carrier; /* NULL for a socket; with a carrier, the transport and `output` are unused */
    void *session;                /* NULL until the handshake is complete, if the port requires TLS */
    void *codec_state;            /* NULL if the client speaks RESP, or has no session yet */
    struct resp_reader *reader;
    struct list ready, dirty;
    struct outgoing output; /* replies of this iteration */
    enum conn_state state;
    uint32_t credit_owed; /* bytes read by the transport for which it has got no new credit yet */
    bool write_busy;      /* the transport has `transport.lent` */
    bool held;            /* the output ends in the middle of a reply (conn_cork) */
    bool eof;             /* the client sends nothing more */
    bool is_lost;         /* the socket has failed, and the owner still has work for it (outlives_socket) */
    bool waits_session;   /* requests are paused until conn_resume */
    bool waits_output;    /* requests are paused until the client has read enough output */
    bool refused_request; /* the client broke the protocol, and may be in the middle of a request */
    bool resumed;         /* conn_resume was called from inside the request callback */
    const char *why;
    size_t counted;        /* its bytes in server.stats.memory, where shared bytes count only once */
    size_t kernel_bytes;   /* its socket's buffers at the last server_probe_sockets; no part of `counted` */
    unsigned buffer_bytes; /* the size of its buffer for input, or what a Unix socket may hold of output */
    unsigned grown_bytes;  /* what buffer_bytes has gained since the beginning */
    unsigned burst_bytes;  /* input since burst_ms */
    unsigned burst_ms;
    bool is_tuned; /* the kernel chooses the size of its buffer */
    uint64_t id, created_ms;
    uint64_t linger_ms, heard_ms;     /* when lingering began; when the client last sent data since */
    uint64_t iteration;               /* the loop iteration to which `iteration_requests` applies */
    uint32_t iteration_requests;      /* requests that may still be delivered in that iteration */
    bool waits_memory;                /* waits for a grant of input memory (conn_intake.c) */
    size_t granted;                   /* bytes of input that it may buffer */
    uint64_t stride_ms;               /* when the client last made progress in the intake */
    size_t stride_end;                /* buffered bytes at which `stride_ms` is renewed */
    const struct server_codec *codec; /* the codec of the connection's port */
    struct resp_buffer unencoded;     /* with a codec: the owner's replies, on their way into `output` */
    enum conn_admission admission;
    struct list all, handshaking, intake, reserved, yielding;
    union { /* owns the socket, which the transport reads and writes; both begin as a uv_stream_t */
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    };
    /* A handle that exists only to be closed, so that the owner is notified in the same iteration. The socket may stay
     * open for longer. */
    uv_idle_t farewell;
    unsigned closed_handles; /* how many of the socket and `farewell` have closed */
    char peer_name[SOCKET_NAME_MAX], local_name[SOCKET_NAME_MAX];
};

/* Takes a socket that `port` has accepted. */
void conn_accept(struct server *server, struct server_port *port, int fd);
/* Report the new connection to the owner (server_config.accepted). */
void conn_begin(struct conn *conn);
/* Close the socket of a closing connection, once its transport has left its loop. */
void conn_close_socket(struct conn *conn);
/* Call when a libuv handle of the server has closed. */
void server_handle_closed(struct server *server);

/* --- Reserved connections (conn_reserve.c) ---------------------------------------------------------------------- */

bool conn_reserve_has_space(const struct server *server);
/* Make a new connection a candidate for the reserve. */
void conn_reserve_enter(struct conn *conn);
/* Call when the connection is going to close. If it is a candidate, it counts as rejected. */
void conn_reserve_reject(struct conn *conn);
/* Call when a reserved connection closes. */
void conn_reserve_leave(struct conn *conn);

/* --- Requests (conn_input.c) ------------------------------------------------------------------------------------ */

/* Handle the reports of transports. `ctx` is the server. */
void conn_receive(void *ctx, struct transport_report *const *reports, unsigned n);
/* Give the owner requests that have been read, as many as this iteration allows. */
void conn_process(struct conn *conn);
/* Continue reading, unless enough requests are already queued. */
void conn_read_on(struct conn *conn);
/* Call when the client has read output, to resume requests that were paused for that reason. */
void conn_unblock(struct conn *conn);
/* Have conn_process called in the next iteration. */
void conn_make_ready(struct conn *conn);

/* --- Large input (conn_intake.c) -------------------------------------------------------------------------------- */

/* True if a connection that has buffered CONN_LARGE_BYTES or more may be read. If not, it waits until made ready. */
bool conn_intake_allows(struct conn *conn);
void conn_intake_leave(struct conn *conn);
/* Pass memory that has become free on to connections that wait. */
void conn_intake_advance(struct server *server);

/* --- Replies (conn_output.c) and memory (conn_memory.c) --------------------------------------------------------- */

/* Write the output; called at the end of the iteration. */
void conn_flush(struct conn *conn);
/* Call when the transport has sent the output that it was lent, perhaps long ago. */
void conn_sent(struct conn *conn);
/* Stop counting the shared bytes of a connection that closes. */
void conn_output_uncount(struct conn *conn);
/* Free the output. Call this only after the transport has left its loop. */
void conn_output_fini(struct conn *conn);
/* Like conn_count, for the middle of an iteration. Does nothing if counting can wait until the iteration's end. */
void conn_count_early(struct conn *conn, size_t input_bytes);

/* Calls server_config.checkpoint, and releases the connections that it has closed. */
void server_checkpoint(struct server *server, uint64_t transferred_bytes);

/* --- The kernel's buffers (conn_kernel.c) ----------------------------------------------------------------------- */

/* True if a new connection at this port must be refused. */
bool conn_kernel_refuses(const struct server *server, const struct server_port *port);
/* Call the first for a new connection, and the second when it begins to close. */
void conn_kernel_begin(struct conn *conn, int fd);
void conn_kernel_end(struct conn *conn);
/* Call after `len` bytes were read, if socket_memory_bytes is set. */
void conn_kernel_input(struct conn *conn, size_t len);
/* True if closing now would leave output in a kernel that holds too much. conn_close then discards that output. */
bool conn_kernel_would_keep(const struct conn *conn);
/* Call after input or output if socket_memory_bytes is set, between the owner's callbacks. May close any connection. */
void conn_kernel_report(struct server *server);

/* --- The beginning (conn_handshake.c) and the end (conn_linger.c) ------------------------------------------------ */

/* Begin the connection's TLS handshake. */
void conn_handshake_begin(struct conn *conn);
/* Call when the TLS handshake has ended, or the connection has closed. */
void conn_handshake_end(struct conn *conn);
/* These close a connection whose client does not speak TLS, or whose TLS has failed. */
void conn_refuse_plain(struct conn *conn);
void conn_tls_failed(struct conn *conn, const char *why);
/* Close the connections whose handshake takes too long. */
void conn_handshake_sweep(struct server *server);
/* Close a connection whose output is all written, now or when the client has stopped sending. */
void conn_linger(struct conn *conn);
/* Start the timer that checks connections which linger, handshake or are served by I/O threads, until there are
 * none. */
void conn_sweep_start(struct server *server);

#endif
