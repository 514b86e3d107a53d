#include "cmd/sync/postgres/journal_table.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/ledger/record.h"
#include "cmd/sync/postgres/sink_arrays.h"

#define PAGE_ROWS "5000"
#define TIMESTAMP "timestamp with time zone"

/* The table's columns, in the order of an entry's fields. The column `at` is derived from the first one. */
static const struct column {
    const char *field, *name, *type;
    bool is_optional;
} columns[] = {{"entry", "entry_id", "text", false},
               {"n", "n", "bigint", false},
               {"kind", "kind", "text", false},
               {"id", "transfer_id", "text", false},
               {"from", "from_account", "text", false},
               {"to", "to_account", "text", false},
               {"amount", "amount", "numeric", false},
               {"from-balance", "from_balance", "numeric", false},
               {"to-balance", "to_balance", "numeric", false},
               {"left", "legs_left", "int", false},
               {"data", "data", "text", false},
               {"unit", "unit", "text", true},
               {"reverses", "reverses", "text", true},
               {"seconds", "hold_seconds", "bigint", true},
               {"deadline", "hold_deadline", TIMESTAMP, true},
               {"metadata", "account_metadata", "text", true}};
enum { ENTRY, N, UNIT = 11, REVERSES, SECONDS, DEADLINE, METADATA, COLUMNS };
_Static_assert(sizeof columns / sizeof *columns == COLUMNS && COLUMNS <= PG_ARRAYS_MAX, "an array for each column");

#define APPEND(text, ...) (void)snprintf((text) + strlen(text), sizeof(text) - strlen(text), __VA_ARGS__)

static bool has_column(const struct pg_table *table, unsigned i)
{
    return !columns[i].is_optional || (table->usable_columns & 1u << i) != 0;
}

/* A user's own column may have the name of an optional one. It is left alone if its type differs, or it has a default.
 */
static enum sync_status find_columns(struct pg_table *table, const char *privilege)
{
    const char *values[] = {table->name, privilege};
    PGresult *rows = NULL;
    const enum sync_status status =
        pg_run(table->session,
               "SELECT attname, format_type(atttypid, NULL), NOT atthasdef AND NOT attnotnull"
               " AND has_column_privilege(attrelid, attnum, $2)"
               " FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped",
               2, values, &rows);

    table->present_columns = table->usable_columns = 0;
    for (int row = 0; row < PQntuples(rows); row++) {
        for (unsigned i = UNIT; i < COLUMNS; i++) {
            const unsigned bit = strcmp(PQgetvalue(rows, row, 0), columns[i].name) == 0 ? 1u << i : 0;
            const bool fits =
                strcmp(PQgetvalue(rows, row, 1), columns[i].type) == 0 && *PQgetvalue(rows, row, 2) == 't';
            table->present_columns |= bit;
            table->usable_columns |= fits ? bit : 0;
        }
    }
    PQclear(rows);
    return status;
}

enum sync_status pg_journal_inspect(struct pg_table *table)
{
    const enum sync_status status = find_columns(table, "INSERT");

    table->session->sync->needs_terms = (table->usable_columns & ~(1u << REVERSES)) != 0;
    return status;
}

void pg_journal_print_missing(const struct pg_table *table)
{
    char additions[PG_SQL_BYTES] = "";

    for (unsigned i = UNIT; i < COLUMNS; i++) {
        if ((table->present_columns & 1u << i) == 0) {
            APPEND(additions, ", ADD %s %s", columns[i].name, columns[i].type);
        } else if (!has_column(table, i)) {
            sync_print(table->session->sync,
                       "PostgreSQL: the column %s is not filled: it must be a nullable %s without a default that this "
                       "role may insert\n",
                       columns[i].name, columns[i].type);
        }
    }
    if (additions[0] != '\0') {
        sync_print(table->session->sync,
                   "PostgreSQL: optional, for units, refunds and a replay from the table. As its owner, run this, and "
                   "restart the connector:\n  ALTER TABLE %s%s;\n",
                   table->name, additions + 1);
    }
}

/* Formats the INSERT. After --reset the table may have some entries already; a different entry with the same number is
 * an error. */
static void format_insert(char sql[PG_SQL_BYTES], const struct pg_table *table)
{
    char names[256] = "", values[512] = "", arrays[128] = "", aliases[128] = "";

    for (unsigned i = 0; i < COLUMNS; i++) {
        APPEND(arrays, ", $%u", i + 1);
        APPEND(aliases, ", c%u", i);
        if (has_column(table, i) && i == DEADLINE) {
            APPEND(values, ", to_timestamp(c%u::float8 / 1000)", i);
        } else if (has_column(table, i)) {
            APPEND(values, ", c%u::%s", i, columns[i].type);
        }
        if (has_column(table, i)) {
            APPEND(names, ", %s", columns[i].name);
        }
    }
    if (snprintf(sql, PG_SQL_BYTES,
                 "INSERT INTO %s (at%s) SELECT to_timestamp(split_part(c0, '-', 1)::float8 / 1000)%s"
                 " FROM unnest(%s) AS u(%s)"
                 " WHERE CASE WHEN u.c1::bigint > (SELECT coalesce(max(n), 0) FROM %s) THEN true"
                 " ELSE u.c0 IS DISTINCT FROM (SELECT o.entry_id FROM %s o WHERE o.n = u.c1::bigint) END",
                 table->name, names, values, arrays + 2, aliases + 2, table->name, table->name) >= (int)PG_SQL_BYTES) {
        abort();
    }
}

static enum sync_status write_journal(const struct pg_table *table, const struct batch *batch, bool tries)
{
    struct sync *sync = table->session->sync;
    char sql[PG_SQL_BYTES];
    struct pg_arrays arrays;
    bool has_refund = false;

    if (batch->n == 0 && !tries) {
        return SYNC_OK;
    }
    pg_arrays_init(&arrays, COLUMNS);
    for (const struct change *entry = batch->changes; entry != NULL && entry < batch->changes + batch->n; entry++) {
        pg_array_add(&arrays.at[ENTRY], entry->value);
        for (unsigned i = N; i < COLUMNS; i++) {
            const struct iovec value = fields_find(entry->fields, entry->n_fields, columns[i].field);
            pg_array_add(&arrays.at[i], value);
            has_refund = has_refund || (i == REVERSES && value.iov_base != NULL);
        }
    }
    if (has_refund && !has_column(table, REVERSES)) {
        pg_arrays_fini(&arrays); /* a replay of rows without the link would let the payment be refunded again */
        return sync_fail(sync, SYNC_STOP,
                         "the ledger has a refund, and the table %s has no column for the payment that it reverses: "
                         "run the SQL that --check prints, and start again",
                         table->name);
    }
    format_insert(sql, table);
    const enum sync_status status = pg_arrays_run(&arrays, table->session, sql);
    pg_arrays_fini(&arrays);
    return status == SYNC_STOP && strcmp(table->session->state, "23505") == 0
               ? sync_fail(sync, status, "%s The table has entries of another journal: use a new table for each ledger",
                           sync->error)
               : status;
}

const struct pg_layout pg_journal_layout = {
    .columns = "n bigint PRIMARY KEY, entry_id text NOT NULL, at timestamptz NOT NULL, kind text NOT NULL, "
               "transfer_id text NOT NULL, from_account text NOT NULL, to_account text NOT NULL, "
               "amount bigint NOT NULL, from_balance bigint NOT NULL, to_balance bigint NOT NULL, "
               "legs_left int NOT NULL, data text, "
               "unit text, reverses text, hold_seconds bigint, hold_deadline timestamptz, account_metadata text",
    .privileges = "SELECT, INSERT",
    .write = write_journal};

/* Appends a row as JSON, decoding hexadecimal values (sink_arrays.h) in place. The unit is left out, as in an
 * archive. */
static void format_row(const PGresult *rows, int row, struct lines *to)
{
    struct record entry = {0};

    record_append(&entry, "type", request_arg("entry"));
    for (unsigned i = 0; i < COLUMNS; i++) {
        char *text = PQgetvalue(rows, row, (int)i);
        const bool is_hex = strncmp(text, "\\x", 2) == 0 && text[2 + strspn(text + 2, "0123456789abcdef")] == '\0';
        struct iovec value = request_arg(is_hex ? text + 2 : text);
        if (is_hex && !record_decode_hex(&value)) {
            value = request_arg(text);
        }
        if (i != UNIT && !PQgetisnull(rows, row, (int)i)) {
            record_append(&entry, columns[i].field, value);
        }
    }
    record_to_json(to, &entry);
}

/* Prints the rows in pages, so that no statement outlasts --timeout-ms. */
static enum sync_status print_rows(const struct pg_table *table, uint64_t first, const char *last)
{
    char sql[PG_SQL_BYTES] = "SELECT ", from[RECORD_DIGITS_MAX];
    const char *bounds[] = {from, last};
    enum sync_status status = SYNC_OK;
    struct lines page = {0};

    for (unsigned i = 0; i < COLUMNS; i++) {
        const char *value = i == DEADLINE ? "(extract(epoch FROM hold_deadline) * 1000)::bigint" : columns[i].name;
        APPEND(sql, "%s%s", i > 0 ? ", " : "", has_column(table, i) ? value : "NULL");
    }
    APPEND(sql, " FROM %s WHERE n BETWEEN $1 AND $2 ORDER BY n LIMIT " PAGE_ROWS, table->name);
    do {
        PGresult *rows = NULL;
        (void)record_digits(from, first);
        status = pg_run(table->session, sql, 2, bounds, &rows);
        page.len = 0;
        for (int row = 0; row < PQntuples(rows); row++) {
            first = strtoull(PQgetvalue(rows, row, N), NULL, 10) + 1;
            format_row(rows, row, &page);
        }
        PQclear(rows);
    } while (page.len > 0 && fwrite(page.data, page.len, 1, stdout) == 1);
    free(page.data);
    return status;
}

enum sync_status pg_journal_print_entries(struct pg_table *table, uint64_t first)
{
    char sql[PG_SQL_BYTES] = "";
    PGresult *last = NULL;
    enum sync_status status = find_columns(table, "SELECT");

    APPEND(sql, "SELECT coalesce(max(n), 0) FROM %s", table->name);
    status = status == SYNC_OK ? pg_run(table->session, sql, 0, NULL, &last) : status;
    status = status == SYNC_OK ? print_rows(table, first, PQgetvalue(last, 0, 0)) : status;
    if (status == SYNC_OK &&
        (ferror(stdout) || printf("{\"type\":\"end\",\"last\":\"%s\"}\n", PQgetvalue(last, 0, 0)) < 0 ||
         fflush(stdout) != 0)) {
        status = sync_fail(table->session->sync, SYNC_STOP, "can't write to standard output");
    }
    PQclear(last);
    if (status == SYNC_OK && !(has_column(table, REVERSES) && has_column(table, DEADLINE))) {
        sync_warn("the table %s lacks optional columns: a replay from it gives refunds no link and other hashes, and "
                  "holds the timeout of --hold-seconds",
                  table->name);
    }
    return status;
}
