#include "cmd/sync/postgres/slot.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/sync/postgres/orphans.h"

#define RETRY_MS 20u
#define COMMAND_BYTES 320u
#define FAILOVER_VERSION 170000
#define MARK "1819239275" /* "lock": the first key of the shared advisory lock that marks a user of the slot */

/* The server processes that use the slot $1. */
#define USERS_SQL                                                                                                      \
    " FROM (SELECT active_pid FROM pg_replication_slots WHERE slot_name = $1::text AND active"                         \
    "  AND database = current_database() UNION SELECT pid FROM pg_locks JOIN pg_database d ON d.oid = database"        \
    "  WHERE datname = current_database() AND locktype = 'advisory' AND classid = " MARK                               \
    "  AND objid = hashtext($1)::oid AND objsubid = 2) users(pid)"

/* Reads the range of running transactions. age() gives the distance to the next id, without allocating one. */
enum sync_status slot_horizon(struct tables *tables, struct horizon *horizon)
{
    PGresult *row = NULL;
    const enum sync_status status = pg_run(&tables->session,
                                           "SELECT x, age(x::xid), current_setting('synchronous_standby_names') <> ''"
                                           " FROM pg_snapshot_xmin(pg_current_snapshot()) x",
                                           0, NULL, &row);

    if (status == SYNC_OK) {
        horizon->ended = strtoull(PQgetvalue(row, 0, 0), NULL, 10);
        horizon->next = horizon->ended + strtoull(PQgetvalue(row, 0, 1), NULL, 10);
        horizon->has_standbys = *PQgetvalue(row, 0, 2) == 't';
    }
    PQclear(row);
    return status;
}

enum sync_status slot_identify(struct pg_session *replication, struct sync *sync, struct pg_position *server)
{
    PGresult *row = NULL;

    pg_close(replication);
    enum sync_status status = pg_open(replication, sync, PG_REPLICATION);
    status = status == SYNC_OK ? pg_run(replication, "IDENTIFY_SYSTEM", 0, NULL, &row) : status;
    if (status == SYNC_OK) {
        *server = (struct pg_position){.system = strtoull(PQgetvalue(row, 0, 0), NULL, 10),
                                       .timeline = (uint32_t)strtoul(PQgetvalue(row, 0, 1), NULL, 10),
                                       .lsn = lsn_parse(PQgetvalue(row, 0, 2))};
    }
    PQclear(row);
    return status;
}

/* Repeats a query of USERS_SQL until it has no rows. If the time runs out first, `*pid` names a remaining process. */
static enum sync_status await_no_user(struct tables *tables, const char *sql, long *pid)
{
    const char *slot = tables->publication;
    const uint64_t deadline_ms = now_ms() + tables->session.sync->settings->timeout_ms / 2;

    while (!sync_is_stopping()) {
        PGresult *rows = NULL;
        const enum sync_status status = pg_run(&tables->session, sql, 1, &slot, &rows);

        *pid = PQntuples(rows) > 0 ? strtol(PQgetvalue(rows, 0, 0), NULL, 10) : 0;
        PQclear(rows);
        if (*pid == 0 || now_ms() >= deadline_ms) {
            return status;
        }
        pause_ms(RETRY_MS);
    }
    return sync_fail(tables->session.sync, SYNC_AGAIN, "PostgreSQL: interrupted");
}

enum sync_status slot_await_unused(struct tables *tables)
{
    long pid = 0;
    const enum sync_status status = await_no_user(tables, "SELECT pid" USERS_SQL, &pid);

    if (status != SYNC_OK || pid == 0) {
        return status;
    }
    return sync_fail(tables->session.sync, SYNC_STOP,
                     "the slot %s is in use by server process %ld, and this cluster has no position in it. If that is "
                     "the connector of another cluster, give this one its own --name; otherwise end that process",
                     tables->publication, pid);
}

enum sync_status slot_check_unclaimed(struct tables *tables)
{
    const char *slot = tables->publication;
    PGresult *rows = NULL;
    enum sync_status status = slot_await_unused(tables);

    if (status == SYNC_OK) {
        status = pg_run(&tables->session, "SELECT FROM pg_replication_slots WHERE slot_name = $1", 1, &slot, &rows);
    }
    if (PQntuples(rows) > 0 && !tables->session.sync->settings->resets) {
        sync_warn("the idle slot %s will be replaced, since this cluster has no position in it. If it serves another "
                  "cluster, give this connector its own --name",
                  slot);
    }
    PQclear(rows);
    return status;
}

enum sync_status slot_take(struct tables *tables, struct pg_session *replication)
{
    char command[COMMAND_BYTES];
    long pid = 0;
    const enum sync_status status = await_no_user(tables, "SELECT pid, pg_terminate_backend(pid)" USERS_SQL, &pid);

    if (pid != 0 || strcmp(tables->session.state, "42501") == 0) { /* insufficient_privilege */
        return sync_fail(replication->sync, SYNC_AGAIN, "another connection holds the slot %s: waiting for it to end",
                         tables->publication);
    }
    (void)snprintf(command, sizeof command, "SELECT pg_try_advisory_lock_shared(" MARK ", hashtext('%s'))",
                   tables->publication);
    return status == SYNC_OK ? pg_run(replication, command, 0, NULL, NULL) : status;
}

enum sync_status slot_replace(struct tables *tables, struct pg_session *replication)
{
    const char *slot = tables->publication;
    char command[COMMAND_BYTES];
    const enum sync_status status = pg_run(
        &tables->session, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1",
        1, &slot, NULL);

    if (status != SYNC_OK) {
        return status;
    }
    sync_log("creating the slot %s, which waits for running transactions to end", slot);
    (void)snprintf(command, sizeof command, "CREATE_REPLICATION_SLOT \"%s\" LOGICAL pgoutput NOEXPORT_SNAPSHOT", slot);
    return PQsendQuery(replication->connection, command) ? SYNC_OK : pg_failed(replication, NULL);
}

enum sync_status slot_start(struct tables *tables, struct pg_session *replication, uint64_t lsn)
{
    const char *slot = tables->publication, *loss = NULL;
    char command[COMMAND_BYTES];
    enum sync_status status = SYNC_OK;

    if (PQserverVersion(replication->connection) >= FAILOVER_VERSION) {
        orphans_watch(tables);
        (void)snprintf(command, sizeof command, "ALTER_REPLICATION_SLOT \"%s\" (FAILOVER true)", slot);
        status = pg_run(replication, command, 0, NULL, NULL);
    }
    (void)snprintf(command, sizeof command,
                   "START_REPLICATION SLOT \"%s\" LOGICAL " LSN_FORMAT " (proto_version '1', publication_names '%s')",
                   slot, LSN_PARTS(lsn), slot);
    status = status == SYNC_OK ? pg_run(replication, command, 0, NULL, NULL) : status;
    const enum sync_status verified = slot_verify(tables, lsn, &loss); /* now nobody else can move it */
    if (loss != NULL) {
        return sync_fail(replication->sync, SYNC_AGAIN, "%s", loss);
    }
    return verified != SYNC_OK ? verified : status;
}

/* Checks that the slot can still stream from `lsn`. If the slot's position is later, PostgreSQL would silently begin
 * there. An earlier one is normal: it is confirmed after the stored one, and a crash sets it back. */
enum sync_status slot_verify(struct tables *tables, uint64_t lsn, const char **loss)
{
    const char *slot = tables->publication;
    PGresult *row = NULL;
    const enum sync_status status =
        pg_run(&tables->session,
               "SELECT confirmed_flush_lsn FROM pg_replication_slots s WHERE slot_name = $1 AND NOT temporary"
               " AND confirmed_flush_lsn IS NOT NULL AND wal_status IS DISTINCT FROM 'lost'"
               " AND to_jsonb(s) ->> 'invalidation_reason' IS NULL",
               1, &slot, &row);

    if (status == SYNC_OK && PQntuples(row) == 0) {
        *loss = "the slot is missing or invalidated, so changes are lost";
    } else if (status == SYNC_OK && lsn_parse(PQgetvalue(row, 0, 0)) > lsn) {
        *loss = "the slot is ahead of the stored position (the cache was restored, or another one has this --name)";
    }
    PQclear(row);
    return status;
}

/* Returns the LSN at which `timeline` ended, or 0 if it is not an ancestor. A history has a line for each ancestor: its
 * number, that LSN, and a reason. */
static uint64_t timeline_end(const char *history, uint32_t timeline)
{
    for (const char *line = history; line != NULL && *line != '\0'; line = strchr(line + 1, '\n')) {
        char *rest = NULL;
        if (strtoul(line, &rest, 10) == timeline) {
            return lsn_parse(rest);
        }
    }
    return 0;
}

enum sync_status slot_verify_history(struct pg_session *replication, const struct pg_position *stored,
                                     const struct pg_position *server, const char **loss)
{
    uint64_t end = server->timeline == stored->timeline ? server->lsn : 0;
    enum sync_status status = SYNC_OK;

    if (server->timeline > stored->timeline) {
        char command[COMMAND_BYTES];
        PGresult *row = NULL;
        (void)snprintf(command, sizeof command, "TIMELINE_HISTORY %" PRIu32, server->timeline);
        status = pg_run(replication, command, 0, NULL, &row);
        end = status == SYNC_OK ? timeline_end(PQgetvalue(row, 0, 1), stored->timeline) : 0;
        status = strcmp(replication->state, "58P01") == 0 ? SYNC_OK : status; /* undefined_file */
        PQclear(row);
    }
    bool is_ahead = end < stored->lsn || end <= stored->split_lsn;
    for (unsigned i = 0; i < stored->shapes.n; i++) {
        is_ahead = is_ahead || end < stored->shapes.copies[i].flushed_lsn;
    }
    if (status == SYNC_OK && is_ahead) {
        *loss = "PostgreSQL was restored or has failed over, and lacks changes that the cache has";
    }
    return status;
}
