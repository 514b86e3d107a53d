#include "cmd/sync/postgres/session.h"

#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/client/connection.h"

#define STOP_CHECK_MS 100u
#define CANCEL_WAIT_S 1

/* Applies those of the settings that the server knows. Its own timeouts are meant for the application, so ours replace
 * them. They also end the work of a connector that has vanished. SQL_ASCII is not an encoding, so its bytes are read as
 * they are. */
#define SETTINGS_SQL                                                                                                   \
    "SELECT set_config(name, value, %s) FROM (VALUES ('statement_timeout', '%u'), ('lock_timeout', '0'),"              \
    " ('idle_in_transaction_session_timeout', '%u'), ('idle_session_timeout', '0'), ('transaction_timeout', '0'),"     \
    " ('wal_sender_timeout', '60s'), ('tcp_keepalives_idle', '10'), ('tcp_keepalives_interval', '3'),"                 \
    " ('client_connection_check_interval', CASE WHEN version() ~ 'linux' THEN '1s' END),"                              \
    " ('client_encoding', CASE WHEN getdatabaseencoding() = 'SQL_ASCII' THEN 'SQL_ASCII' END),"                        \
    " ('synchronous_commit', CASE WHEN %s AND current_setting('synchronous_commit') = 'off' THEN 'on' END),"           \
    " ('datestyle', 'ISO, YMD'), ('intervalstyle', 'postgres'), ('timezone', 'UTC'), ('extra_float_digits', '3'),"     \
    " ('bytea_output', 'hex'), ('standard_conforming_strings', 'on'), ('client_min_messages', 'error'),"               \
    " ('jit', 'off'), ('default_transaction_isolation', 'read committed')) s(name, value)"                             \
    " WHERE value IS NOT NULL AND current_setting(name, true) IS NOT NULL"

/* The transient SQLSTATEs and classes: connection, a read-only server, rollback, resources, an object or a lock in use,
 * operator intervention, system error, and timeouts of transactions. */
static const char *const transient_states[] = {"08", "25006", "25P03", "25P04", "40",
                                               "53", "55006", "55P03", "57",    "58"};

static void notice_cb(void *unused, const char *message)
{
    (void)unused;
    (void)message;
}

/* Copies one of libpq's multi-line messages as a single line. */
static void one_line(char *to, size_t size, const char *text)
{
    size_t n = 0;

    for (; *text != '\0' && n + 1 < size; text++) {
        if ((unsigned char)*text > ' ') {
            to[n++] = *text;
        } else if (n > 0 && to[n - 1] != ' ') {
            to[n++] = ' ';
        }
    }
    to[n > 0 && to[n - 1] == ' ' ? n - 1 : n] = '\0';
}

enum sync_status pg_failed(struct pg_session *session, const PGresult *result)
{
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char *message = result != NULL ? PQresultErrorMessage(result) : "";
    enum sync_status status = state == NULL ? SYNC_AGAIN : SYNC_STOP;
    char text[sizeof session->sync->error];

    for (size_t i = 0; state != NULL && i < sizeof transient_states / sizeof *transient_states; i++) {
        if (strncmp(state, transient_states[i], strlen(transient_states[i])) == 0) {
            status = SYNC_AGAIN;
        }
    }
    (void)snprintf(session->state, sizeof session->state, "%s", state != NULL ? state : "");
    one_line(text, sizeof text, *message != '\0' ? message : PQerrorMessage(session->connection));
    return sync_fail(session->sync, status, "PostgreSQL: %s", *text != '\0' ? text : "the connection has ended");
}

/* Classifies a failed connection. libpq gives no SQLSTATE for it, but with verbose errors the message contains one. */
static enum sync_status refused(struct pg_session *session)
{
    static const char *const lasting[] = {" 28000: ", " 28P01: ", " 3D000: ", " 42501: ", "certificate"};
    const char *message = PQerrorMessage(session->connection);
    bool is_lasting = PQconnectionNeedsPassword(session->connection) != 0;

    for (size_t i = 0; i < sizeof lasting / sizeof *lasting; i++) {
        is_lasting = is_lasting || strstr(message, lasting[i]) != NULL;
    }
    const char *flaw =
        strstr(message, " 28P01: ") != NULL ? connection_password_flaw(PQpass(session->connection)) : NULL;
    (void)pg_failed(session, NULL);
    char *location = strstr(session->sync->error, " LOCATION: ");
    if (location != NULL) {
        *location = '\0';
    }
    if (flaw != NULL) {
        return sync_fail(session->sync, SYNC_STOP, "%s; the password has %s", session->sync->error, flaw);
    }
    return is_lasting ? sync_fail(session->sync, SYNC_STOP, "%s; check --postgres, the role and pg_hba.conf",
                                  session->sync->error)
                      : SYNC_AGAIN;
}

/* Returns the value of a connection option, or NULL if it is not set. */
static const char *option_of(const PQconninfoOption *options, const char *name)
{
    for (; options != NULL && options->keyword != NULL; options++) {
        if (strcmp(options->keyword, name) == 0) {
            return options->val;
        }
    }
    return NULL;
}

/* Returns a list option without its first `skip` items, or NULL if it has no others. */
static const char *option_rest(const PQconninfoOption *options, const char *name, unsigned skip)
{
    const char *list = option_of(options, name);

    for (; list != NULL && skip > 0; skip--) {
        list = strchr(list, ',');
        list = list != NULL ? list + 1 : NULL;
    }
    return list;
}

/* Waits for the connection. libpq leaves connect_timeout, the time for each address, to non-blocking callers. */
static enum sync_status await_connection(struct pg_session *session, const char *connect_timeout)
{
    const long seconds = connect_timeout != NULL ? strtol(connect_timeout, NULL, 10) : 0;
    const uint64_t timeout_ms = seconds > 0 ? (uint64_t)seconds * 1000 : session->sync->settings->timeout_ms;
    uint64_t deadline_ms = now_ms() + timeout_ms;
    PostgresPollingStatusType step = PGRES_POLLING_WRITING;

    (void)PQsetNoticeProcessor(session->connection, notice_cb, NULL);
    (void)PQsetErrorVerbosity(session->connection, PQERRORS_VERBOSE);
    while (step != PGRES_POLLING_OK) {
        struct pollfd fd = {PQsocket(session->connection), step == PGRES_POLLING_READING ? POLLIN : POLLOUT, 0};
        if (step == PGRES_POLLING_FAILED || PQstatus(session->connection) == CONNECTION_BAD) {
            return refused(session);
        }
        if (now_ms() >= deadline_ms && PQstatus(session->connection) == CONNECTION_STARTED) {
            (void)shutdown(fd.fd, SHUT_RDWR); /* libpq goes on with the next address */
            deadline_ms = now_ms() + timeout_ms;
        }
        if (sync_is_stopping() || now_ms() >= deadline_ms) {
            return sync_fail(session->sync, SYNC_AGAIN, "PostgreSQL: no connection within %s",
                             seconds > 0 ? "connect_timeout" : "--timeout-ms");
        }
        if (poll(&fd, 1, STOP_CHECK_MS) > 0) {
            step = PQconnectPoll(session->connection);
        }
    }
    (void)PQsetErrorVerbosity(session->connection, PQERRORS_DEFAULT);
    return PQsetnonblocking(session->connection, 1) == 0 ? SYNC_OK : pg_failed(session, NULL);
}

/* Starts to connect, skipping the first `skip` hosts of `earlier`, which may be NULL. The connection string overrides
 * the keywords before dbname. If the server vanishes, keepalives end a wait that has no deadline, such as for the rows
 * of a copy. */
static PGconn *connection_start(const struct pg_session *session, const PQconninfoOption *earlier, unsigned skip)
{
    const struct sync_settings *settings = session->sync->settings;
    PQconninfoOption *given = PQconninfoParse(settings->postgres, NULL);
    const char *plain = option_of(given, "replication") != NULL ? "false" : NULL; /* PgBouncer refuses even "false" */
    char writer[64];
    const char *const pairs[][2] = {
        {"fallback_application_name", "lockstep-sync"},
        {"keepalives_idle", "10"},
        {"keepalives_interval", "3"},
        {"target_session_attrs", getenv("PGTARGETSESSIONATTRS") == NULL ? "primary" : NULL},
        {"dbname", settings->postgres},
        {"target_session_attrs", session->purpose == PG_STANDBY ? "standby" : NULL},
        {"client_encoding", "UTF8"},
        {"application_name", session->purpose == PG_WRITING ? writer : NULL},
        {"replication", session->purpose == PG_REPLICATION ? "database" : plain},
        {"host", option_rest(earlier, "host", skip)},
        {"hostaddr", option_rest(earlier, "hostaddr", skip)},
        {"port", option_rest(earlier, "port", skip)},
        {NULL, NULL},
    };
    const char *names[sizeof pairs / sizeof *pairs], *values[sizeof pairs / sizeof *pairs];

    PQconninfoFree(given);
    (void)snprintf(writer, sizeof writer, "lockstep-sync %s", settings->name);
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        names[i] = pairs[i][0];
        values[i] = pairs[i][1];
    }
    return allocated(PQconnectStartParams(names, values, 1));
}

/* libpq can't be made to leave a host that accepts and then hangs, so it is started again with the rest of the list. */
static enum sync_status connect_to(struct pg_session *session, unsigned skip)
{
    PQconninfoOption *options = PQconninfoParse(session->sync->settings->postgres, NULL);
    enum sync_status status;
    const char *rest;

    do {
        PQfinish(session->connection);
        session->connection = connection_start(session, options, skip);
        skip = 1;
        PQconninfoFree(options);
        options = PQconninfo(session->connection);
        status = await_connection(session, option_of(options, "connect_timeout"));
        rest = option_rest(options, option_rest(options, "host", skip) != NULL ? "host" : "hostaddr", skip);
    } while (status == SYNC_AGAIN && PQstatus(session->connection) != CONNECTION_BAD && !sync_is_stopping() &&
             rest != NULL && *rest != '\0');
    PQconninfoFree(options);
    return status;
}

static enum sync_status execute(struct pg_session *session, const char *sql, int n, const char *const *values,
                                PGresult **result)
{
    const int is_sent = n == 0 ? PQsendQuery(session->connection, sql)
                               : PQsendQueryParams(session->connection, sql, n, NULL, values, NULL, NULL, 0);

    return is_sent ? pg_finish(session, result) : pg_failed(session, NULL);
}

/* Applies the settings to the session, or with a connection pooler to the transaction. */
static enum sync_status configure(struct pg_session *session)
{
    const unsigned timeout_ms = session->purpose == PG_REPLICATION ? 0 : session->sync->settings->timeout_ms;
    char sql[sizeof SETTINGS_SQL + 32];

    (void)snprintf(sql, sizeof sql, SETTINGS_SQL, session->is_pooled ? "true" : "false", timeout_ms, timeout_ms,
                   session->purpose == PG_WRITING ? "true" : "false");
    return execute(session, sql, 0, NULL, NULL);
}

static enum sync_status open_for(struct pg_session *session, struct sync *sync, enum pg_purpose purpose, unsigned skip)
{
    PGresult *pid = NULL;

    *session = (struct pg_session){.sync = sync, .purpose = purpose};
    enum sync_status status = connect_to(session, skip);
    status = status == SYNC_OK ? execute(session, "SELECT pg_backend_pid()", 0, NULL, &pid) : status;
    if (status == SYNC_OK) { /* a pooler invents the pid in its handshake; replication is never pooled */
        session->pid = (int)strtol(PQgetvalue(pid, 0, 0), NULL, 10);
        session->is_pooled = purpose != PG_REPLICATION && session->pid != PQbackendPID(session->connection);
        status = session->is_pooled ? SYNC_OK : configure(session);
    }
    PQclear(pid);
    if (status != SYNC_OK) {
        pg_close(session);
    }
    return status;
}

enum sync_status pg_open(struct pg_session *session, struct sync *sync, enum pg_purpose purpose)
{
    return open_for(session, sync, purpose, 0);
}

enum sync_status pg_open_standby(struct pg_session *session, struct sync *sync, unsigned skip)
{
    return open_for(session, sync, PG_STANDBY, skip);
}

static void *cancel_run(void *cancel)
{
    char error[256];

    (void)PQcancel(cancel, error, sizeof error);
    PQfreeCancel(cancel);
    return NULL;
}

/* Cancels the running statement, since a server process that waits, as for a standby, does not notice that its client
 * is gone. PQcancel has no timeout, so it runs in a thread. */
static void cancel_statement(PGconn *connection)
{
    PGcancel *cancel = PQgetCancel(connection);
    struct timespec until;
    pthread_t thread;

    (void)clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += CANCEL_WAIT_S;
    if (pthread_create(&thread, NULL, cancel_run, cancel) != 0) {
        PQfreeCancel(cancel);
    } else if (pthread_timedjoin_np(thread, NULL, &until) != 0) {
        (void)pthread_detach(thread);
    }
}

void pg_close(struct pg_session *session)
{
    if (PQstatus(session->connection) == CONNECTION_OK && PQisBusy(session->connection)) {
        cancel_statement(session->connection);
    }
    PQfinish(session->connection);
    session->connection = NULL;
}

enum sync_status pg_wait(struct pg_session *session, unsigned wait_ms)
{
    const int unsent = PQflush(session->connection);
    struct pollfd fd = {PQsocket(session->connection), unsent > 0 ? POLLIN | POLLOUT : POLLIN, 0};

    if (unsent < 0 || fd.fd < 0) {
        return pg_failed(session, NULL);
    }
    if (wait_ms > 0) {
        (void)poll(&fd, 1, (int)(wait_ms < STOP_CHECK_MS ? wait_ms : STOP_CHECK_MS));
    }
    return PQconsumeInput(session->connection) == 1 ? SYNC_OK : pg_failed(session, NULL);
}

static enum sync_status await_result(struct pg_session *session, uint64_t deadline_ms)
{
    enum sync_status status = SYNC_OK;

    while (status == SYNC_OK && PQisBusy(session->connection)) {
        if (now_ms() >= deadline_ms) {
            return sync_fail(session->sync, SYNC_AGAIN, "PostgreSQL: no reply within --timeout-ms");
        }
        status = pg_wait(session, STOP_CHECK_MS);
        if (status == SYNC_OK && PQisBusy(session->connection) && sync_is_stopping()) {
            return sync_fail(session->sync, SYNC_AGAIN, "PostgreSQL: interrupted");
        }
    }
    return status;
}

enum sync_status pg_finish(struct pg_session *session, PGresult **result)
{
    const uint64_t deadline_ms = now_ms() + session->sync->settings->timeout_ms;
    enum sync_status status = SYNC_OK;
    PGresult *last = NULL, *next = NULL;
    ExecStatusType kind = PGRES_COMMAND_OK;

    session->state[0] = '\0';
    while (kind != PGRES_COPY_IN && kind != PGRES_COPY_OUT && kind != PGRES_COPY_BOTH &&
           (status = await_result(session, deadline_ms)) == SYNC_OK &&
           (next = PQgetResult(session->connection)) != NULL) {
        if (kind == PGRES_FATAL_ERROR) { /* the first error is the cause */
            PQclear(next);
            continue;
        }
        PQclear(last);
        last = next;
        kind = PQresultStatus(last);
    }
    if (kind == PGRES_FATAL_ERROR || kind == PGRES_BAD_RESPONSE || (status == SYNC_OK && last == NULL)) {
        status = pg_failed(session, last);
    }
    if (status == SYNC_OK && result != NULL) {
        *result = last;
    } else {
        PQclear(last);
    }
    return status;
}

enum sync_status pg_begin(struct pg_session *session)
{
    const enum sync_status status = execute(session, "BEGIN ISOLATION LEVEL READ COMMITTED", 0, NULL, NULL);

    return status == SYNC_OK && session->is_pooled ? configure(session) : status;
}

/* If its wait for a standby is cancelled, COMMIT succeeds with a warning, which has no SQLSTATE of its own. */
static void commit_notice_cb(void *is_local, const PGresult *notice)
{
    const char *function = PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION);

    if (function == NULL || strstr(function, "SyncRep") != NULL) {
        *(bool *)is_local = true;
    }
}

enum sync_status pg_commit_durably(struct pg_session *session)
{
    bool is_local = false;
    const PQnoticeReceiver usual = PQsetNoticeReceiver(session->connection, commit_notice_cb, &is_local);
    const enum sync_status status =
        execute(session,
                "SET LOCAL client_min_messages = warning; SELECT set_config('synchronous_commit', 'on', true)"
                " WHERE current_setting('synchronous_commit') <> 'remote_apply'; COMMIT",
                0, NULL, NULL);

    (void)PQsetNoticeReceiver(session->connection, usual, NULL);
    return status == SYNC_OK && is_local
               ? sync_fail(session->sync, SYNC_AGAIN, "PostgreSQL: a commit has not reached the synchronous standby")
               : status;
}

enum sync_status pg_run(struct pg_session *session, const char *sql, int n, const char *const *values,
                        PGresult **result)
{
    if (!session->is_pooled || PQtransactionStatus(session->connection) != PQTRANS_IDLE) {
        return execute(session, sql, n, values, result);
    }
    PGresult *rows = NULL;
    enum sync_status status = pg_begin(session);
    status = status == SYNC_OK ? execute(session, sql, n, values, &rows) : status;
    status = status == SYNC_OK ? execute(session, "COMMIT", 0, NULL, NULL) : status;
    if (PQtransactionStatus(session->connection) == PQTRANS_INERROR) {
        struct pg_session same = *session; /* the caller wants the SQLSTATE of the failure */
        (void)execute(&same, "ROLLBACK", 0, NULL, NULL);
    }
    if (status == SYNC_OK && result != NULL) {
        *result = rows;
    } else {
        PQclear(rows);
    }
    return status;
}
