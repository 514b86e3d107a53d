/* Inside net/: the connections and listeners behind server.h, which server.c and the files conn*.c share. Loop thread
 * only. */
#ifndef LOCKSTEP_NET_CONN_H
#define LOCKSTEP_NET_CONN_H

#include "net/list.h"
#include "net/listener.h"
#include "net/server.h"
#include "net/socket.h"
#include "net/tls/tls.h"
#include "net/turn.h"

#define SERVER_PORTS_MAX 16u
/* One buffer for reading from all connections, one after the other. */
#define SERVER_READ_BYTES (64u * 1024)
/* The same for encrypted bytes. */
#define SERVER_SEALED_BYTES (32u * 1024)
/* Empty output buffers that are kept. A connection has one only while it has output, so few are in use at a time. */
#define SERVER_SPARE_OUTPUTS 128u
/* libuv counts the bytes of a buffer in an unsigned: output_bytes_max is never above this. */
#define CONN_WRITE_BYTES_MAX (1024u * 1024 * 1024)

struct server_port {
    struct listener listener; /* first */
    struct tls_keys *keys;    /* borrowed; NULL: clients don't speak TLS here */
    struct server_port *next;
};

struct server {
    struct server_config config;
    struct server_stats stats;
    struct turn turn;
    struct server_port *ports;
    unsigned n_ports;
    unsigned port;                         /* the first one */
    char unix_name[LISTENER_HOST_MAX + 1]; /* of the connections to the Unix socket */
    struct list conns;
    struct list ready; /* connections with requests for the next turn */
    struct list lingering;
    struct list greeting; /* connections in the TLS handshake */
    unsigned n_greeting;
    uint64_t greeting_turn;       /* in this turn of the loop ... */
    unsigned greeting_turn_steps; /* ... the handshakes have made so many steps */
    uv_timer_t sweep;             /* of the connections that linger or greet */
    struct list dirty;            /* connections with output to write at the end of this turn */
    struct resp_buffer spare[SERVER_SPARE_OUTPUTS];
    unsigned n_spare;
    uint64_t next_id;
    unsigned handles; /* on the loop: listeners, connections, refusals, the turn */
    bool closing;
    void (*closed)(void *ctx);
    void *closed_ctx;
    char *sealed; /* SERVER_SEALED_BYTES; NULL: no port speaks TLS */
    char read_buffer[SERVER_READ_BYTES];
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
    CONN_CLOSING    /* uv_close was called */
};

/* What a connection has in addition if it speaks TLS. */
struct conn_tls {
    struct conn *conn;
    struct tls *tls;
    struct list greeting; /* in server.greeting until the handshake is complete; only then there is a session */
    uint64_t since_ms;
    bool has_begun; /* the client speaks TLS indeed */
    char *rest;     /* encrypted bytes that uv_write is sending */
    size_t sealed;  /* how many bytes of `writing` are encrypted */
};

/* Shared bytes that belong between those of a connection's `output` (conn_shared.c). All zero: none. */
struct conn_splices {
    struct resp_buffer list; /* struct splice */
    size_t first;            /* those before it have been sent */
    size_t shared_sent;      /* bytes of the first one */
    size_t output_sent;      /* bytes of `output` */
    size_t bytes;            /* of all splices, not sent yet */
};

struct conn {
    union { /* both begin as a uv_stream_t */
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    };
    struct server *server;
    struct conn_tls *tls; /* NULL: it does not speak TLS */
    struct list all, ready, dirty;
    void *session;
    struct resp_reader *reader;
    struct resp_buffer output;  /* replies of this turn */
    struct resp_buffer writing; /* uv_write is sending this, or it is being encrypted */
    struct conn_splices splices;
    uv_write_t write;
    enum conn_state state;
    bool write_busy;
    bool held;            /* conn_hold: the output ends in the middle of a reply */
    bool reading;         /* between uv_read_start and uv_read_stop */
    bool eof;             /* the client sends nothing more */
    bool waits_session;   /* for conn_resume */
    bool waits_output;    /* until the client has taken enough of the output */
    bool no_memory;       /* to read into */
    bool refused_request; /* the client broke the protocol, and may be in the middle of a request */
    bool resumed;         /* conn_resume was called from inside the request callback */
    const char *why;
    size_t counted; /* in server.stats.memory, where shared bytes count once for all */
    uint64_t id, created_ms;
    uint64_t linger_ms, heard_ms; /* since when it lingers; when the client last sent something meanwhile */
    uint64_t turn;                /* in this turn of the loop the connection may still ... */
    uint32_t turn_requests;       /* ... give so many requests ... */
    uint32_t turn_bytes;          /* ... and read so many bytes */
    char peer_name[SOCKET_NAME_MAX], local_name[SOCKET_NAME_MAX];
};

/* Accept the connection that `stream`, of `port`, announces. */
void conn_accept(struct server *server, struct server_port *port, uv_stream_t *stream);
/* Tell the owner of the connection. */
void conn_begin(struct conn *conn);
/* Give the owner requests that have been read, as many as this turn allows. */
void conn_process(struct conn *conn);
/* Write the output; called at the end of the turn. */
void conn_flush(struct conn *conn);
void conn_output_fini(struct conn *conn);
void conn_write_cb(uv_write_t *req, int status);
/* Write what the socket takes now: `*written` bytes. False: the connection was closed. */
bool conn_try_write(struct conn *conn, const uv_buf_t *pieces, unsigned n, size_t *written);
/* Have uv_write send `writing` from `offset` on. */
void conn_writing_start(struct conn *conn, size_t offset);
/* Send the next part of an output that has splices. */
void conn_shared_send(struct conn *conn);
void conn_shared_fini(struct conn *conn);
/* `writing` is not needed any more. */
void conn_writing_done(struct conn *conn);
/* conn_count in the middle of a turn: does nothing if the end of the turn is early enough. */
void conn_count_early(struct conn *conn);
/* The client sends nothing more. */
void conn_eof(struct conn *conn);
/* Read on, unless enough requests wait already. */
void conn_read_on(struct conn *conn);
/* All output is written: close the connection, now or when the client has stopped sending. */
void conn_linger(struct conn *conn);
/* Bytes that nobody wants were read, or the client has gone. */
void conn_discard(struct conn *conn, ssize_t nread);
/* The client has taken output: go on with its requests if that was why they waited. */
void conn_unblock(struct conn *conn);
/* Close connections that have lingered or greeted for too long, from now on until there are none. */
void conn_sweep_start(struct server *server);
/* A libuv handle of the server has closed. */
void server_handle_closed(struct server *server);

/* --- TLS (conn_tls.c) ------------------------------------------------------------------------------------------- */

/* False: out of memory. */
bool conn_tls_begin(struct conn *conn, struct tls_keys *keys);
void conn_tls_fini(struct conn *conn);
/* The handshake is over, or the connection is. */
void conn_tls_greeted(struct conn *conn);
/* Where to read encrypted bytes to; none: not in this turn. */
uv_buf_t conn_tls_buffer(struct conn *conn);
/* Encrypted bytes have arrived. True: plain bytes may have reached the reader, or the client has ended. */
bool conn_tls_read(struct conn *conn, const char *bytes, size_t len);
/* Encrypt `writing`, and send it. Sets write_busy if the socket does not take everything. */
void conn_tls_send(struct conn *conn);
/* Bytes of `writing` that are not encrypted yet. */
size_t conn_tls_unsealed(const struct conn *conn);
/* Tell the client that nothing more will follow. */
void conn_tls_end(struct conn *conn);
/* Close the connections whose handshake takes too long. */
void conn_tls_sweep(struct server *server);

#endif
