#include "cmd/sync/postgres/sink_rows.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/cluster/feed_entry.h"
#include "cmd/sync/postgres/sink_arrays.h"
#include "cmd/sync/text.h"

enum statement { DELETES, MARKS, UPSERTS, STATEMENTS };

static bool is_mark(const struct change *change)
{
    return change->kind == CHANGE_DELETE && change->value.iov_base != NULL;
}

/* Makes one row of the `n` changes of a key: a statement can't change a row twice. In jsonb the last of equal names
 * wins, so patches are simply listed. An empty patch stands for a change whose result is unknown. */
static void fold(struct pg_arrays arrays[STATEMENTS], const struct change *changes, size_t n)
{
    const struct change *last = &changes[n - 1];
    const struct iovec none = {0}, gone = is_mark(last) ? last->value : none;

    while (n > 0 && is_mark(&changes[n - 1])) {
        n--;
    }
    if (n == 0) {
        pg_array_add(&arrays[MARKS].at[0], last->key);
        pg_array_add(&arrays[MARKS].at[1], gone);
        return;
    }
    last = &changes[n - 1];
    if (last->kind == CHANGE_DELETE) {
        pg_array_add(&arrays[DELETES].at[0], last->key);
        return;
    }
    size_t first = n - 1;
    while (first > 0 && changes[first].kind == CHANGE_PATCH) {
        first--;
    }
    bool has_fields = false, is_stale = false;
    for (size_t i = first; i < n; i++) {
        has_fields = has_fields || changes[i].n_fields > 0;
        is_stale = is_stale || (changes[i].kind == CHANGE_PATCH && changes[i].n_fields == 0);
    }
    struct pg_array *columns = arrays[UPSERTS].at;
    pg_array_add(&columns[0], last->key);
    pg_array_add(&columns[1], changes[first].kind == CHANGE_STRING ? changes[first].value : none);
    if (has_fields) {
        pg_array_add_fields(&columns[2], changes + first, n - first);
    } else {
        pg_array_add(&columns[2], none);
    }
    pg_array_add(&columns[3], gone);
    pg_array_add(&columns[4], changes[first].kind == CHANGE_PATCH ? request_arg("") : none);
    pg_array_add(&columns[5], is_stale ? request_arg("") : none);
}

static void format_statement(char sql[PG_SQL_BYTES], enum statement statement, const char *table)
{
    if (statement == DELETES) {
        (void)snprintf(sql, PG_SQL_BYTES, "DELETE FROM %s WHERE key = ANY($1)", table);
    } else if (statement == MARKS) {
        (void)snprintf(sql, PG_SQL_BYTES,
                       "UPDATE %s o SET gone = u.gone FROM unnest($1, $2) AS u(key, gone) WHERE o.key = u.key", table);
    } else {
        (void)snprintf(sql, PG_SQL_BYTES,
                       "INSERT INTO %s (key, value, fields, gone, stale)"
                       " SELECT u.key, CASE WHEN u.fields IS NULL THEN coalesce(u.value, o.value) END,"
                       " coalesce(jsonb_strip_nulls(coalesce(o.fields, '{}') || u.fields::jsonb), o.fields), u.gone,"
                       " u.stale IS NOT NULL OR o.stale IS TRUE"
                       " FROM unnest($1, $2, $3, $4, $5, $6) AS u(key, value, fields, gone, patch, stale)"
                       " LEFT JOIN LATERAL (SELECT value, fields, stale FROM %s t"
                       " WHERE u.patch IS NOT NULL AND t.key = u.key AND t.gone IS NULL LIMIT 1) o ON true"
                       " ON CONFLICT (key) DO UPDATE SET value = excluded.value, fields = excluded.fields,"
                       " gone = excluded.gone, stale = excluded.stale",
                       table, table);
    }
}

/* Deletes those of the `keys` that begin with the prefix, and are in the slots unless that is NULL. */
static enum sync_status clear_step(const struct pg_table *table, const PGresult *keys, struct iovec prefix,
                                   const struct feed_flush *slots)
{
    char sql[PG_SQL_BYTES];
    struct pg_arrays doomed;
    enum sync_status status = SYNC_OK;

    pg_arrays_init(&doomed, 1);
    for (int i = 0; i < PQntuples(keys); i++) {
        struct iovec key = request_arg(PQgetvalue(keys, i, 0));
        void *decoded = NULL;
        if (strncmp(key.iov_base, "\\x", 2) == 0) {
            key.iov_base = decoded = allocated(PQunescapeBytea(key.iov_base, &key.iov_len));
        }
        if (key.iov_len >= prefix.iov_len && memcmp(key.iov_base, prefix.iov_base, prefix.iov_len) == 0 &&
            (slots == NULL || feed_flush_has(slots, key))) {
            pg_array_add(&doomed.at[0], key);
        }
        PQfreemem(decoded);
    }
    if (doomed.at[0].n > 0 && table->is_foreign) {
        status = sync_fail(table->session->sync, SYNC_STOP,
                           "the table %s has rows of this prefix already, which the initial copy would delete: use "
                           "another --table, or start once with --reset to delete them",
                           table->name);
    } else if (doomed.at[0].n > 0) {
        format_statement(sql, DELETES, table->name);
        status = pg_arrays_run(&doomed, table->session, sql);
    }
    pg_arrays_fini(&doomed);
    return status;
}

/* Deletes the keys of a flush in steps, so that no statement outlasts --timeout-ms. */
static enum sync_status clear(const struct pg_table *table, const struct change *change)
{
    const bool has_slots = change->value.iov_base != NULL;
    struct feed_flush slots;
    char sql[PG_SQL_BYTES];
    enum sync_status status = SYNC_OK;
    PGresult *keys = NULL;

    if (!feed_flush_read(&slots, change->value, fields_find(change->fields, change->n_fields, "together"))) {
        return sync_fail(table->session->sync, SYNC_STOP, "a node has sent a flush of malformed slots: report this");
    }
    (void)snprintf(sql, sizeof sql, "SELECT key FROM %s WHERE key >= $1 ORDER BY key LIMIT 20000", table->name);
    do {
        const char *from = keys != NULL ? PQgetvalue(keys, PQntuples(keys) - 1, 0) : "";
        PGresult *next = NULL;
        status = pg_run(table->session, sql, 1, &from, &next);
        PQclear(keys);
        keys = next;
        status = status == SYNC_OK ? clear_step(table, keys, change->key, has_slots ? &slots : NULL) : status;
    } while (status == SYNC_OK && PQntuples(keys) > 1);
    PQclear(keys);
    return status;
}

static enum sync_status write_keys(const struct pg_table *table, const struct batch *batch, bool tries)
{
    static const unsigned widths[STATEMENTS] = {[DELETES] = 1, [MARKS] = 2, [UPSERTS] = 6};
    struct sync *sync = table->session->sync;
    struct pg_arrays arrays[STATEMENTS];
    enum sync_status status = SYNC_OK;
    char sql[PG_SQL_BYTES];

    if (batch->n == 1 && batch->changes[0].kind == CHANGE_CLEAR) {
        return clear(table, &batch->changes[0]);
    }
    struct change *sorted = batch_sorted(batch);
    for (enum statement s = 0; s < STATEMENTS; s++) {
        pg_arrays_init(&arrays[s], widths[s]);
    }
    for (size_t first = 0, i = 1; i <= batch->n; i++) {
        if (i == batch->n || !text_equal(sorted[i].key, sorted[first].key)) {
            fold(arrays, sorted + first, i - first);
            first = i;
        }
    }
    free(sorted);
    for (enum statement s = 0; s < STATEMENTS; s++) {
        if (status == SYNC_OK && (tries || arrays[s].at[0].n > 0)) {
            format_statement(sql, s, table->name);
            status = pg_arrays_run(&arrays[s], table->session, sql);
        }
        pg_arrays_fini(&arrays[s]);
    }
    return status == SYNC_STOP && strcmp(table->session->state, "54000") == 0
               ? sync_fail(sync, status, "a key or a hash is too large: delete it, then start once with --reset. %s",
                           sync->error)
               : status;
}

const struct pg_layout pg_keys_layout = {.columns =
                                             "key text COLLATE \"C\" PRIMARY KEY, value text, fields jsonb, gone text, "
                                             "stale boolean NOT NULL DEFAULT false",
                                         .privileges = "SELECT, INSERT, UPDATE, DELETE",
                                         .write = write_keys};
