#include "cmd/sync/postgres/tables.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

/* A row for each relation. The xmin of a catalog row changes with every ALTER, even with one that was undone since. A
 * partition that was created as one brought no rows along: it is as old as its row type, and a column is as that
 * command wrote it. ATTACH rewrites all columns, also in the transaction that has created and filled the table.
 * OFFSET keeps the planner from answering that for all relations of the database at once.
 *
 * `types` has the table's row type and all types inside it, whose attributes and labels make the text of a row. A new
 * label counts too: it may have been renamed since the stream has sent it. */
enum { MEMBER_OID, MEMBER_ENTRIES, MEMBER_WAS_BORN, MEMBER_ROWS, MEMBER_MEANING, MEMBER_FILE, MEMBER_IDENTITY };
static const char members_sql[] = TABLES_TREE_SQL
    ", types(oid) AS (SELECT reltype FROM pg_class WHERE oid = to_regclass($2::text)"
    " UNION SELECT part FROM types, LATERAL (SELECT unnest(ARRAY[typelem, typbasetype]"
    "  || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0)"
    "  || ARRAY(SELECT rngsubtype FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid)))"
    "  FROM pg_type t WHERE t.oid = types.oid) parts(part)) "
    "SELECT c.oid, concat_ws(' ', c.oid, relpersistence, attached, CASE WHEN is_root THEN concat_ws(' ',"
    "  ARRAY(SELECT ARRAY(SELECT concat(attnum, ':', a.xmin) FROM pg_type t JOIN pg_attribute a ON attrelid = typrelid"
    "    WHERE t.oid = types.oid AND attnum > 0"
    "    UNION ALL SELECT concat(e.oid, ':', e.xmin) FROM pg_enum e WHERE enumtypid = types.oid ORDER BY 1)::text"
    "   FROM types ORDER BY types.oid), p.oid, p.xmin) END,"
    "  r.oid), relispartition AND r.oid IS NULL"
    " AND EXISTS (SELECT FROM pg_type t, pg_attribute a WHERE t.oid = reltype AND attrelid = c.oid"
    "  AND attnum > 0 AND t.xmin::text = attached AND a.xmin = t.xmin AND a.cmin = t.cmin OFFSET 0),"
    " CASE relkind WHEN 'r' THEN greatest(reltuples, 0)::int8 ELSE 0 END,"
    " concat_ws(' ', c.oid, relpersistence, attached, r.oid, CASE WHEN is_root THEN concat_ws(' ', p.oid, p.xmin,"
    "  ARRAY(SELECT ARRAY(SELECT concat_ws(':', attnum, attname, atttypid, attgenerated)"
    "    FROM pg_type t JOIN pg_attribute ON attrelid = typrelid WHERE t.oid = types.oid AND attnum > 0"
    "    UNION ALL SELECT concat(e.oid, ':', e.xmin) FROM pg_enum e WHERE enumtypid = types.oid ORDER BY 1)::text"
    "   FROM types ORDER BY types.oid)) END), relfilenode,"
    " concat(c.oid, relreplident, (SELECT sum(indexrelid::int8) FROM pg_index"
    "  WHERE indrelid = c.oid AND (indisprimary OR indisreplident)))"
    " FROM tree JOIN pg_class c USING (oid) LEFT JOIN pg_publication p ON pubname = $1::text"
    " LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid";

/* A row for each column. A domain has the output function of its base type. */
enum { DESCRIBED_COLUMN, DESCRIBED_KIND, DESCRIBED_TABLE, DESCRIBED_SELECT, DESCRIBED_IS_PARTITIONED };
static const char description_sql[] =
    "SELECT attname, CASE WHEN typoutput::text IN ('int2out', 'int4out', 'int8out', 'float4out', 'float8out',"
    "  'numeric_out') THEN 'n' WHEN typoutput::text = 'boolout' THEN 'b'"
    "  WHEN typoutput::text IN ('json_out', 'jsonb_out') THEN 'j' ELSE 't' END, identity,"
    " CASE WHEN row_number() OVER w = 1 THEN format('SELECT %s FROM %s', string_agg(quote_ident(attname), ', ') OVER w,"
    "  identity) END, relkind = 'p'"
    " FROM pg_class c JOIN pg_attribute ON attrelid = c.oid JOIN pg_type t ON t.oid = atttypid,"
    "  pg_identify_object('pg_class'::regclass, c.oid, 0)"
    " WHERE c.oid = to_regclass($1) AND attnum > 0 AND NOT attisdropped AND (attgenerated = ''"
    "  OR attgenerated::text = (SELECT to_jsonb(p) ->> 'pubgencols' FROM pg_publication p WHERE pubname = $2))"
    " WINDOW w AS (ORDER BY attnum ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING) ORDER BY attnum";

static uint64_t hash_cell(const PGresult *rows, int row, int column, uint64_t seed)
{
    return XXH64(PQgetvalue(rows, row, column), (size_t)PQgetlength(rows, row, column), seed);
}

/* Seeds the hashes with the time of the last statistics reset, which a crash causes. A crash undoes asynchronous
 * commits that clients have read, and may have cached. */
static enum sync_status seed_with_last_crash(struct tables *tables)
{
    PGresult *row = NULL;
    const enum sync_status status = pg_run(&tables->session, "SELECT stats_reset FROM pg_stat_archiver", 0, NULL, &row);

    tables->seed = PQntuples(row) > 0 ? hash_cell(row, 0, 0, 0) : 0;
    PQclear(row);
    return status;
}

enum sync_status tables_open(struct tables *tables, struct sync *sync)
{
    const struct sync_settings *settings = sync->settings;
    const int len = snprintf(tables->publication, sizeof tables->publication, "lockstep_%s", settings->name);

    if ((size_t)len >= sizeof tables->publication ||
        strspn(tables->publication, "abcdefghijklmnopqrstuvwxyz0123456789_") != (size_t)len) {
        return sync_fail(sync, SYNC_STOP, "--name must be at most 54 of the characters a-z, 0-9 and _");
    }
    for (; tables->n < settings->n_maps; tables->n++) {
        tables->all[tables->n].mapping = mapping_new(sync, &settings->maps[tables->n]);
        if (tables->all[tables->n].mapping == NULL) {
            return SYNC_STOP;
        }
    }
    enum sync_status status = pg_open(&tables->session, sync, PG_CATALOG);
    status = status == SYNC_OK && settings->form == FORM_INVALIDATE ? seed_with_last_crash(tables) : status;
    if (status != SYNC_OK || tables->session.is_pooled) {
        return status;
    }
    status = pg_run(&tables->session, "SET plan_cache_mode = force_generic_plan", 0, NULL, NULL);
    if (status == SYNC_OK) { /* the stream waits for this query: plan it once */
        (void)PQsendPrepare(tables->session.connection, "members", members_sql, 0, NULL);
        status = pg_finish(&tables->session, NULL);
    }
    return status;
}

void tables_close(struct tables *tables)
{
    for (unsigned i = 0; i < tables->n; i++) {
        mapping_free(tables->all[i].mapping);
        free(tables->all[i].columns);
        free(tables->all[i].snapshot);
        PQclear(tables->all[i].description);
        PQclear(tables->all[i].members);
    }
    pg_close(&tables->session);
}

static uint32_t member_oid(const struct table *table, int i)
{
    return (uint32_t)strtoul(PQgetvalue(table->members, i, MEMBER_OID), NULL, 10);
}

static enum sync_status members_read(struct tables *tables, unsigned t)
{
    struct pg_session *session = &tables->session;
    const char *const values[] = {tables->publication, session->sync->settings->maps[t].name};
    PGresult **members = &tables->all[t].members;

    PQclear(*members);
    *members = NULL;
    if (session->is_pooled) {
        return pg_run(session, members_sql, 2, values, members);
    }
    (void)PQsendQueryPrepared(session->connection, "members", 2, values, NULL, NULL, 0);
    return pg_finish(session, members);
}

static void shape_add(struct shape *shape, const PGresult *members, int i, uint64_t seed)
{
    shape->meaning += hash_cell(members, i, MEMBER_MEANING, seed);
    shape->entries += hash_cell(members, i, MEMBER_ENTRIES, 0);
    shape->files += hash_cell(members, i, MEMBER_FILE, 0);
}

static bool is_unchanged(const struct table *table, const struct shape *old)
{
    return old->meaning == table->known.meaning &&
           (old->entries == table->known.entries || old->files == table->shape.files);
}

enum sync_status tables_refresh(struct tables *tables)
{
    const uint32_t newest = tables->newest;

    tables->stamp = tables->newest = 0;
    for (unsigned t = 0; t < tables->n; t++) {
        struct table *table = &tables->all[t];
        const struct shape old = table->shape;
        const char *prefix = mapping_prefix(table->mapping);
        const uint64_t seed = XXH64(prefix, strlen(prefix), tables->seed);
        const enum sync_status status = members_read(tables, t);

        if (status != SYNC_OK) {
            return status;
        }
        table->rows = 0;
        table->shape = table->known = (struct shape){0};
        for (int i = 0; i < PQntuples(table->members); i++) {
            const uint32_t oid = member_oid(table, i);
            shape_add(&table->shape, table->members, i, seed);
            if (oid <= newest || *PQgetvalue(table->members, i, MEMBER_WAS_BORN) != 't') {
                shape_add(&table->known, table->members, i, seed);
            }
            table->rows += strtoull(PQgetvalue(table->members, i, MEMBER_ROWS), NULL, 10);
            tables->newest = oid > tables->newest ? oid : tables->newest;
            tables->stamp += hash_cell(table->members, i, MEMBER_IDENTITY, 0);
        }
        tables->stamp += table->shape.meaning + 1; /* never 0, which stands for no check */
        table->must_copy = table->must_copy || !is_unchanged(table, &old);
    }
    return SYNC_OK;
}

enum sync_status tables_resume(struct tables *tables, const struct shapes *stored)
{
    uint64_t entries = 0;

    tables->newest = stored->newest;
    const enum sync_status status = tables_refresh(tables);
    for (unsigned t = 0; t < tables->n; t++) {
        entries += tables->all[t].known.entries;
    }
    for (struct table *table = tables->all; table < tables->all + tables->n; table++) {
        table->must_copy = stored->entries == 0 || entries != stored->entries;
        for (unsigned i = 0; i < stored->n; i++) {
            if (is_unchanged(table, &stored->at[i])) {
                table->must_copy = false;
                table->flushed_lsn = table->inserted_lsn = stored->copies[i].flushed_lsn; /* a crash undoes the rest */
                free(table->snapshot);
                table->snapshot = allocated(strdup(stored->copies[i].snapshot));
            }
        }
    }
    return status;
}

/* Collects the shapes of the copied tables. A copy whose snapshot is too long to store is included only when the stream
 * has passed it. */
void tables_shapes(const struct tables *tables, uint64_t lsn, struct shapes *shapes)
{
    shapes->entries = shapes->n = 0;
    shapes->newest = tables->newest;
    for (const struct table *table = tables->all; table < tables->all + tables->n; table++) {
        struct copy *copy = &shapes->copies[shapes->n];
        copy->flushed_lsn = lsn < table->flushed_lsn ? table->flushed_lsn : 0;
        const int len =
            snprintf(copy->snapshot, sizeof copy->snapshot, "%s", copy->flushed_lsn != 0 ? table->snapshot : "");
        if (!table->must_copy && !table->is_blocked && (size_t)len < sizeof copy->snapshot) {
            shapes->at[shapes->n++] = table->shape;
        }
    }
}

struct table *tables_to_copy(struct tables *tables)
{
    for (unsigned t = 0; t < tables->n; t++) {
        if (tables->all[t].must_copy) {
            return &tables->all[t];
        }
    }
    return NULL;
}

enum sync_status tables_describe(struct tables *tables, unsigned t)
{
    struct sync *sync = tables->session.sync;
    const char *const values[] = {sync->settings->maps[t].name, tables->publication};
    struct table *table = &tables->all[t];
    PGresult *rows = NULL;
    const enum sync_status status = pg_run(&tables->session, description_sql, 2, values, &rows);

    if (status != SYNC_OK) {
        return status;
    }
    PQclear(table->description);
    table->description = rows;
    table->n_columns = (unsigned)PQntuples(rows);
    if (table->n_columns == 0) {
        table->name = values[0];
        table->is_partitioned = false;
        return table->is_blocked ? SYNC_OK : sync_fail(sync, SYNC_AGAIN, "the table %s is gone", table->name);
    }
    table->name = PQgetvalue(rows, 0, DESCRIBED_TABLE);
    table->select = PQgetvalue(rows, 0, DESCRIBED_SELECT);
    table->is_partitioned = *PQgetvalue(rows, 0, DESCRIBED_IS_PARTITIONED) == 't';
    table->columns = allocated(realloc(table->columns, table->n_columns * sizeof *table->columns));
    for (int i = 0; i < PQntuples(rows); i++) {
        char *name = PQgetvalue(rows, i, DESCRIBED_COLUMN);
        table->columns[i] =
            (struct table_column){{name, strlen(name)}, (enum value_kind)PQgetvalue(rows, i, DESCRIBED_KIND)[0]};
    }
    return SYNC_OK;
}

bool table_has(const struct table *table, uint32_t relation)
{
    for (int i = 0; i < PQntuples(table->members); i++) {
        if (member_oid(table, i) == relation) {
            return true;
        }
    }
    return false;
}

struct column table_column(const struct table *table, unsigned i, struct iovec text)
{
    static char yes[] = "true", no[] = "false";
    const enum value_kind kind = table->columns[i].kind;
    struct column column = {.name = table->columns[i].name, .value = text, .type = COLUMN_JSON};

    if (text.iov_base == NULL) {
        column.type = COLUMN_NULL;
    } else if (kind == VALUE_TEXT || text.iov_len == 0) {
        column.type = COLUMN_TEXT;
    } else if (kind == VALUE_BOOL) {
        column.value =
            *(char *)text.iov_base == 't' ? (struct iovec){yes, sizeof yes - 1} : (struct iovec){no, sizeof no - 1};
    } else if (kind == VALUE_NUMBER) { /* JSON has no NaN and no Infinity */
        const char last = ((char *)text.iov_base)[text.iov_len - 1];
        column.type = last >= '0' && last <= '9' ? COLUMN_JSON : COLUMN_TEXT;
    }
    return column;
}
