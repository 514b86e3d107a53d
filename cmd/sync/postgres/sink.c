/* PostgreSQL as a sink. The connector's row of lockstep_sync holds its position, and the epoch of the copy that may
 * write: each transaction begins by updating that row, and only if it has this epoch. */
#include <stdlib.h>
#include <string.h>

#include "cmd/sync/postgres/archive.h"
#include "cmd/sync/postgres/archive_queries.h"
#include "cmd/sync/postgres/journal_table.h"

static const struct pg_layout state_layout = {.columns = "name text PRIMARY KEY, epoch bigint NOT NULL, position text",
                                              .privileges = "SELECT, INSERT, UPDATE"};

struct sink {
    struct sync *sync;
    struct pg_session session;
    struct pg_table table;
    const struct pg_layout *layout;
    bool has_table, has_state;
    bool is_widened, has_queries; /* whether pg_archive_widen and pg_archive_queries_create have run */
    char role[PG_TABLE_BYTES];    /* the current user's name, quoted */
    char epoch[24];
};

static void sink_close(void *sink)
{
    struct sink *s = sink;

    pg_close(&s->session);
    free(s);
}

/* Quotes the names, and looks for the tables. */
static enum sync_status find_tables(struct sink *s)
{
    PGresult *result;
    const enum sync_status status =
        pg_run(&s->session,
               "SELECT name, to_regclass(name) IS NOT NULL, to_regclass('" PG_STATE_TABLE "') IS NOT NULL,"
               " quote_ident(current_user)"
               " FROM (SELECT string_agg(quote_ident(part::name), '.') FROM unnest(parse_ident($1)) part) AS t(name)",
               1, &s->sync->settings->maps[0].name, &result);

    if (status != SYNC_OK) {
        return status == SYNC_STOP ? sync_fail(s->sync, status, "%s; check --table", s->sync->error) : status;
    }
    (void)snprintf(s->table.name, sizeof s->table.name, "%s", PQgetvalue(result, 0, 0));
    s->has_table = *PQgetvalue(result, 0, 1) == 't';
    s->has_state = *PQgetvalue(result, 0, 2) == 't';
    (void)snprintf(s->role, sizeof s->role, "%s", PQgetvalue(result, 0, 3));
    PQclear(result);
    return SYNC_OK;
}

/* Connects, and sets `*sink`, which the caller must free with sink_close even after a failure. */
static enum sync_status connect_to(struct sync *sync, struct sink **sink)
{
    struct sink *s = *sink = allocated(calloc(1, sizeof *s));

    s->sync = sync;
    s->table.session = &s->session;
    s->layout = sync->settings->ledger != NULL ? &pg_journal_layout : &pg_keys_layout;
    const enum sync_status status = pg_open(&s->session, sync, PG_WRITING);
    return status == SYNC_OK ? find_tables(s) : status;
}

static enum sync_status create(struct sink *s, const char *name, const struct pg_layout *layout)
{
    char sql[PG_SQL_BYTES];

    (void)snprintf(sql, sizeof sql, "CREATE TABLE IF NOT EXISTS %s (%s)", name, layout->columns);
    const enum sync_status status = pg_run(&s->session, sql, 0, NULL, NULL);
    const char *state = s->session.state;
    if (status != SYNC_STOP) {
        return status;
    }
    if (strcmp(state, "23505") == 0 || strcmp(state, "42P07") == 0 || strcmp(state, "42710") == 0) {
        return SYNC_AGAIN; /* another connector has created it at the same time */
    }
    return sync_fail(s->sync, status, "can't create the table %s; --check prints the SQL for it. %s", name,
                     s->sync->error);
}

/* --- Checking ----------------------------------------------------------------------------------------------------- */

static enum sync_status try_state(struct sink *s)
{
    return pg_run(&s->session,
                  "INSERT INTO " PG_STATE_TABLE " AS o (name, epoch) SELECT '', 0 WHERE false"
                  " ON CONFLICT (name) DO UPDATE SET epoch = o.epoch, position = o.position",
                  0, NULL, NULL);
}

/* Tries what the connector would do with a table, and rolls that back. */
static enum sync_status check_table(struct sink *s, const char *name, const struct pg_layout *layout, bool exists)
{
    enum sync_status status = pg_begin(&s->session);

    if (status == SYNC_OK && !exists) {
        status = create(s, name, layout);
    }
    if (status == SYNC_OK && layout == &pg_journal_layout) {
        status = pg_journal_inspect(&s->table);
    }
    if (status == SYNC_OK) {
        status = layout->write != NULL ? layout->write(&s->table, &(struct batch){0}, true) : try_state(s);
    }
    if (status == SYNC_OK) {
        sync_print(s->sync, "PostgreSQL: the table %s %s\n", name, exists ? "can be written" : "will be created");
    } else if (status == SYNC_STOP && exists && strcmp(s->session.state, "42501") != 0) {
        sync_print(s->sync, "PostgreSQL: the table %s needs these columns: %s\n", name, layout->columns);
    } else if (status == SYNC_STOP) {
        sync_print(s->sync, "PostgreSQL: the table %s can't be %s. As an administrator, run:\n", name,
                   exists ? "written" : "created");
        if (!exists) {
            sync_print(s->sync, "  CREATE TABLE %s (%s);\n", name, layout->columns);
            (void)sync_fail(s->sync, status, "the table %s is missing: run the SQL above", name);
        }
        sync_print(s->sync, "  GRANT %s ON %s TO %s;\n", layout->privileges, name, s->role);
    }
    return status != SYNC_AGAIN && pg_run(&s->session, "ROLLBACK", 0, NULL, NULL) == SYNC_OK ? status : SYNC_AGAIN;
}

/* Checks that an existing table suits the ledger's settings, and rolls back the changes that this makes. */
static enum sync_status check_archive(struct sink *s)
{
    pg_journal_print_missing(&s->table);
    enum sync_status status = pg_archive_queries_print(&s->table);

    status = status == SYNC_OK ? pg_begin(&s->session) : status;
    status = status == SYNC_OK && s->sync->is_archive ? pg_archive_check_durable(&s->table) : status;
    status = status == SYNC_OK && s->sync->is_wide ? pg_archive_widen(&s->table) : status;
    return status == SYNC_OK ? pg_run(&s->session, "ROLLBACK", 0, NULL, NULL) : status;
}

static enum sync_status check_encoding(struct sink *s)
{
    const char *encoding = PQparameterStatus(s->session.connection, "server_encoding");

    if (encoding == NULL || strcmp(encoding, "UTF8") == 0 || strcmp(encoding, "SQL_ASCII") == 0) {
        return SYNC_OK;
    }
    return sync_fail(s->sync, SYNC_STOP,
                     "the database has the encoding %s, and a character that it lacks would stop the connector: use a "
                     "database with ENCODING 'UTF8'",
                     encoding);
}

static enum sync_status sink_peek(struct sync *sync, char **position)
{
    struct sink *s;
    PGresult *row = NULL;
    enum sync_status status = connect_to(sync, &s);

    if (status == SYNC_OK && s->has_state) {
        status = pg_run(&s->session, "SELECT position FROM " PG_STATE_TABLE " WHERE name = $1 AND position IS NOT NULL",
                        1, &sync->settings->name, &row);
    }
    *position = PQntuples(row) > 0 ? allocated(strdup(PQgetvalue(row, 0, 0))) : NULL;
    PQclear(row);
    sink_close(s);
    return status;
}

static enum sync_status sink_check(struct sync *sync)
{
    struct sink *s;
    enum sync_status status = connect_to(sync, &s);

    if (status == SYNC_OK) {
        const enum sync_status first = check_table(s, PG_STATE_TABLE, &state_layout, s->has_state);
        status = first == SYNC_AGAIN ? first : check_table(s, s->table.name, s->layout, s->has_table);
        status = status == SYNC_OK ? first : status;
    }
    status = status == SYNC_OK && !sync->is_standby ? check_encoding(s) : status;
    if (status == SYNC_OK && !sync->is_standby && sync->settings->ledger != NULL && s->has_table) {
        status = check_archive(s);
    }
    sink_close(s);
    return status;
}

enum sync_status postgres_print_journal(struct sync *sync)
{
    struct sink *s;
    enum sync_status status = connect_to(sync, &s);

    status = status == SYNC_OK ? pg_journal_print_entries(&s->table, sync->settings->print_from) : status;
    sink_close(s);
    return status;
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

/* Ends the sessions of earlier copies with the same role, since a paused copy may hold locks in an open transaction.
 * Copies with other roles are left to the idle timeout, which does not run while a statement has arrived in part. */
static enum sync_status end_earlier_copies(struct sink *s)
{
    return pg_run(&s->session,
                  "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                  " WHERE application_name = current_setting('application_name')"
                  " AND datname = current_database() AND usename = current_user"
                  " AND pid <> pg_backend_pid() AND xact_start IS NOT NULL",
                  0, NULL, NULL);
}

/* Fences earlier copies by storing a new epoch, and reads the position. The epoch is the id of this transaction: unlike
 * the lease's token, it is new even after the cluster was restored. */
static enum sync_status fence(struct sink *s, char **position)
{
    const struct sync_settings *settings = s->sync->settings;
    PGresult *result;
    enum sync_status status = pg_run(&s->session,
                                     "INSERT INTO " PG_STATE_TABLE " (name, epoch) VALUES ($1, txid_current())"
                                     " ON CONFLICT (name) DO UPDATE SET epoch = excluded.epoch"
                                     " RETURNING epoch, position",
                                     1, &settings->name, &result);
    if (status != SYNC_OK) {
        return status;
    }
    const bool has_position = !PQgetisnull(result, 0, 1);
    (void)snprintf(s->epoch, sizeof s->epoch, "%s", PQgetvalue(result, 0, 0));
    s->table.is_foreign = !has_position && !s->sync->must_reset;
    if (has_position && !s->sync->must_reset && !s->has_table) {
        status = sync_fail(s->sync, SYNC_STOP, "the table %s was dropped: restore it, or begin anew with --reset",
                           s->table.name);
    } else if (has_position) {
        *position = allocated(strdup(PQgetvalue(result, 0, 1)));
    }
    PQclear(result);
    return status;
}

static enum sync_status sink_open(struct sync *sync, void **sink, char **position, size_t *bytes_max)
{
    struct sink *s;
    enum sync_status status = connect_to(sync, &s);

    (void)bytes_max;
    *position = NULL;
    if (status == SYNC_OK && check_encoding(s) != SYNC_OK) {
        sync_warn("%s", sync->error);
    }
    if (status == SYNC_OK) {
        status = end_earlier_copies(s);
    }
    if (status == SYNC_OK && !s->has_state) {
        status = create(s, PG_STATE_TABLE, &state_layout);
    }
    if (status == SYNC_OK) {
        status = fence(s, position);
    }
    if (status == SYNC_OK && !s->has_table) {
        status = create(s, s->table.name, s->layout);
        status = status == SYNC_OK && sync->settings->ledger != NULL ? pg_archive_queries_create(&s->table) : status;
    }
    if (status == SYNC_OK && sync->settings->ledger != NULL) {
        status = pg_journal_inspect(&s->table);
    }
    if (status == SYNC_OK) {
        *sink = s;
    } else {
        free(*position);
        *position = NULL;
        sink_close(s);
    }
    return status;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static enum sync_status write_rows(struct sink *s, const struct batch *batch)
{
    enum sync_status status = s->sync->is_wide && !s->is_widened ? pg_archive_widen(&s->table) : SYNC_OK;

    s->is_widened = s->sync->is_wide;
    status = status == SYNC_OK ? s->layout->write(&s->table, batch, false) : status;
    /* Numeric overflow: the ledger is WIDE, but the source has not noticed yet, or lacks the permission to ask. */
    return status == SYNC_STOP && s->sync->settings->ledger != NULL && strcmp(s->session.state, "22003") == 0
               ? pg_archive_too_narrow(&s->table)
               : status;
}

/* Checks the table, and commits durably, since afterwards the table may have the only copy of the entries. */
static enum sync_status commit_for_release(struct sink *s)
{
    enum sync_status status = pg_archive_check_durable(&s->table);

    status =
        status == SYNC_OK ? pg_archive_check_rows(&s->table, s->sync->release_first, s->sync->release_last) : status;
    status = status == SYNC_OK ? pg_commit_durably(&s->session) : status;
    status = status == SYNC_OK && !s->has_queries ? pg_archive_queries_create(&s->table) : status;
    s->has_queries = true;
    return status;
}

/* After a failure the loop closes the session, which rolls the transaction back. */
static enum sync_status sink_write(void *sink, const struct batch *batch)
{
    struct sink *s = sink;
    const char *values[] = {s->sync->settings->name, s->epoch, batch->position};
    PGresult *result = NULL;
    enum sync_status status = pg_begin(&s->session);

    if (status == SYNC_OK) {
        status = pg_run(&s->session,
                        "UPDATE " PG_STATE_TABLE " SET position = $3 WHERE name = $1 AND epoch = $2 RETURNING 1", 3,
                        values, &result);
    }
    if (status == SYNC_OK && PQntuples(result) != 1) {
        status = sync_fail(s->sync, SYNC_AGAIN, "PostgreSQL: this copy is fenced: another one has taken over");
    }
    PQclear(result);
    if (status == SYNC_OK) {
        status = write_rows(s, batch);
    }
    s->table.is_foreign = false;
    if (status == SYNC_OK && s->sync->release_last != 0) {
        return commit_for_release(s);
    }
    return status == SYNC_OK ? pg_run(&s->session, "COMMIT", 0, NULL, NULL) : status;
}

const struct sink_ops postgres_sink = {
    .check = sink_check, .open = sink_open, .write = sink_write, .close = sink_close, .peek = sink_peek};
