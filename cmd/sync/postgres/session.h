/* A connection to the database of --postgres, whose calls end after --timeout-ms, or when the program is to stop. Text
 * is UTF-8, and the formats of dates, numbers and bytes don't depend on the server's settings. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_SESSION_H
#define LOCKSTEP_SYNC_POSTGRES_SESSION_H

#include <libpq-fe.h>

#include "cmd/sync/sync.h"

enum pg_purpose {
    PG_CATALOG,
    PG_REPLICATION, /* takes no parameters, and the server does not limit its time */
    PG_WRITING,
    PG_STANDBY /* only this purpose connects to a standby */
};

struct pg_session {
    /* public, read only */
    struct sync *sync;  /* borrowed; gets the messages */
    PGconn *connection; /* does not block */
    char state[6];      /* the SQLSTATE of the last failure; empty if the server gave none */
    int pid;            /* the id of the server process */
    bool is_pooled;     /* other clients may get its server process between transactions: it must leave nothing there */
    /* private */
    enum pg_purpose purpose;
};

enum sync_status pg_open(struct pg_session *session, struct sync *sync, enum pg_purpose purpose);
/* Connects to the first standby among the hosts of --postgres, leaving out the first `skip` hosts. */
enum sync_status pg_open_standby(struct pg_session *session, struct sync *sync, unsigned skip);
/* Closes the session, and cancels a statement that still runs. The session may be all zero, or closed already. */
void pg_close(struct pg_session *session);

/* Begins a transaction, which the caller ends with pg_run. */
enum sync_status pg_begin(struct pg_session *session);
/* Commits a transaction that has written. On success, it and all earlier commits are on the disks of the server and of
 * its synchronous standbys, whatever synchronous_commit says. */
enum sync_status pg_commit_durably(struct pg_session *session);
/* Runs one statement with `n` parameters as text. Gives `*result` (PQclear) on success, unless `result` is NULL. */
enum sync_status pg_run(struct pg_session *session, const char *sql, int n, const char *const *values,
                        PGresult **result);
/* Sends what libpq still holds, and waits at most `wait_ms` for input, which libpq then has. It may return earlier. */
enum sync_status pg_wait(struct pg_session *session, unsigned wait_ms);
/* Waits for the outcome of what was sent with one of libpq's PQsend calls, or for the start of its COPY. Gives
 * `*result` as pg_run does. */
enum sync_status pg_finish(struct pg_session *session, PGresult **result);
/* Sets the message for a failed statement, or for the connection if `result` is NULL. Returns SYNC_AGAIN if the failure
 * is transient. */
enum sync_status pg_failed(struct pg_session *session, const PGresult *result);

#endif
