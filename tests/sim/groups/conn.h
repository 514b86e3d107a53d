/* Connections between simulated clients and processes. On the process's side they are the `struct conn` of
 * net/server.h, whose functions this module has in the server's place. Bytes take a while in both directions, and keep
 * their order. */
#ifndef LOCKSTEP_TESTS_SIM_GROUPS_CONN_H
#define LOCKSTEP_TESTS_SIM_GROUPS_CONN_H

#include "net/server.h"
#include "tests/sim/groups/process.h"

/* The client's side. */
struct conn_client {
    void *ctx;
    /* Bytes of replies have come. Returns how many of them were taken: the others come again with the next ones. */
    size_t (*received)(void *ctx, const char *bytes, size_t len);
    /* The connection has broken, and must not be used any more. */
    void (*broken)(void *ctx);
    bool is_routed; /* the client uses redirect-port */
};

/* NULL: the process is down, or takes no more clients. */
struct conn *conn_open(struct process *process, const struct conn_client *client, struct sim_random random);
/* Send a request (copied). */
void conn_send(struct conn *conn, const struct iovec *argv, unsigned argc);
/* The same with words that are separated by single spaces. */
void conn_send_line(struct conn *conn, const char *line);
/* The client sends nothing more, or with `is_malformed` bytes that are not RESP. */
void conn_end_input(struct conn *conn, bool is_malformed);
/* True if the process has read all that was sent. */
bool conn_is_read(const struct conn *conn);
/* For so long the client reads nothing, while many replies wait for it. */
void conn_stall(struct conn *conn, uint64_t duration_us);
/* After this time something between client and process resets the connection. */
void conn_reset_later(struct conn *conn, uint64_t delay_us);
/* The client closes the connection; `broken` is not called. */
void conn_hang_up(struct conn *conn);

/* What an operator sees: CLIENT LIST shows the client as blocked, and CLIENT UNBLOCK would end that. */
bool conn_is_blocked(const struct conn *conn);
/* ... and the bytes of replies that a running process holds for clients whose requests were forwarded to it. */
size_t conn_carried_bytes(const struct process *process);

/* For the process: it reads requests, its loop turn ends, or it has died. */
void conn_read(struct conn *conn);
void conn_flush_all(struct process *process);
void conn_break(struct conn *conn);
/* Neither side will use its connections any more. */
void conn_free_all(struct process *process);

#endif
