#include "cmd/sync/postgres/archive.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define WIDEN_SQL                                                                                                      \
    "ALTER TABLE %s ALTER amount TYPE numeric(39), ALTER from_balance TYPE numeric(39),"                               \
    " ALTER to_balance TYPE numeric(39);"
#define COUNTED_ROWS_MAX 200000u /* the most rows that one statement counts, since it must end within --timeout-ms */

static bool is_true(const PGresult *row, int column)
{
    return *PQgetvalue(row, 0, column) == 't';
}

enum sync_status pg_archive_too_narrow(const struct pg_table *table)
{
    return sync_fail(table->session->sync, SYNC_STOP,
                     "the ledger is WIDE, and its amounts don't fit the table. Run this, which locks and rewrites the "
                     "table, and start again: " WIDEN_SQL,
                     table->name);
}

enum sync_status pg_archive_widen(const struct pg_table *table)
{
    const char *name = table->name;
    char sql[PG_SQL_BYTES];
    PGresult *row;

    /* The modifier of numeric is 4 + (precision << 16 | scale), or -1 without a limit. */
    (void)snprintf(sql, sizeof sql,
                   "SELECT count(*) = 3, NOT EXISTS (SELECT FROM %s) FROM pg_attribute WHERE attrelid = $1::regclass"
                   " AND attname IN ('amount', 'from_balance', 'to_balance') AND atttypid = 'numeric'::regtype"
                   " AND (atttypmod = -1 OR ((atttypmod - 4) >> 16) - ((atttypmod - 4) & 65535) >= 39)",
                   name);
    enum sync_status status = pg_run(table->session, sql, 1, &name, &row);
    if (status != SYNC_OK) {
        return status;
    }
    if (!is_true(row, 0)) {
        (void)snprintf(sql, sizeof sql, "SET LOCAL lock_timeout = 100; " WIDEN_SQL, name);
        status = is_true(row, 1) ? pg_run(table->session, sql, 0, NULL, NULL) : SYNC_STOP;
    }
    PQclear(row);
    return status == SYNC_STOP ? pg_archive_too_narrow(table) : status;
}

enum sync_status pg_archive_check_durable(const struct pg_table *table)
{
    const char *name = table->name;
    PGresult *row;
    enum sync_status status = pg_run(
        table->session,
        "SELECT current_setting('fsync') = 'off', current_setting('synchronous_standby_names') = '',"
        " (SELECT min(oid::regclass::text) FROM pg_class WHERE relpersistence = 'u' AND oid IN"
        " (SELECT relid FROM pg_partition_tree($1::regclass) UNION VALUES ($1::regclass), (to_regclass('" PG_STATE_TABLE
        "'))))",
        1, &name, &row);

    if (status != SYNC_OK) {
        return status;
    }
    if (is_true(row, 0)) {
        sync_warn("PostgreSQL runs with fsync = off: a power cut can destroy entries that the ledger has trimmed");
    }
    if (is_true(row, 1)) {
        sync_warn("PostgreSQL has no synchronous standby: entries that a failover or a lost disk takes can be sent "
                  "again only within the ledger's KEEP. Set synchronous_standby_names");
    }
    if (!PQgetisnull(row, 0, 2)) {
        status = sync_fail(
            table->session->sync, SYNC_STOP,
            "a crash empties an unlogged table, so it can't archive a ledger. Run: ALTER TABLE %s SET LOGGED;",
            PQgetvalue(row, 0, 2));
    }
    PQclear(row);
    return status;
}

enum sync_status pg_archive_check_rows(const struct pg_table *table, uint64_t first, uint64_t last)
{
    enum sync_status status = SYNC_OK;
    char sql[PG_SQL_BYTES];

    for (uint64_t from = first; from <= last && status == SYNC_OK; from += COUNTED_ROWS_MAX) {
        const uint64_t to = last - from < COUNTED_ROWS_MAX ? last : from + COUNTED_ROWS_MAX - 1;
        PGresult *row = NULL;
        (void)snprintf(sql, sizeof sql, "SELECT count(*) FROM %s WHERE n BETWEEN %" PRIu64 " AND %" PRIu64, table->name,
                       from, to);
        status = pg_run(table->session, sql, 0, NULL, &row);
        if (status == SYNC_OK && strtoull(PQgetvalue(row, 0, 0), NULL, 10) <= to - from) {
            status = sync_fail(table->session->sync, SYNC_STOP,
                               "the table %s has lost some of the entries %" PRIu64 " to %" PRIu64
                               ". Start once with --reset, which adds the missing rows that the journal still has",
                               table->name, from, to);
        }
        PQclear(row);
    }
    return status;
}
