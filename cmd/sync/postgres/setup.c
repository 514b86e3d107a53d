#include "cmd/sync/postgres/setup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"

/* The application's statements queue behind an ALTER TABLE that waits for its lock. */
#define LOCK_BRIEFLY "SET LOCAL lock_timeout = '100ms'; "

enum severity {
    WARNS = 'w',
    MENDS = 'm',  /* the connector runs the SQL itself */
    BLOCKS = 'b', /* the stream lacks changes of this table */
    PASSES = 'p', /* the problem is transient, as during a switchover */
    STOPS = 's'
};

/* Both queries give a row for each finding: why, the SQL, and the severity. $1: the name of the publication and of the
 * slot. to_jsonb reads columns that only some versions have. */
static const char server_sql[] =
    "SELECT why, fix, severity FROM (SELECT) one LEFT JOIN pg_publication p ON pubname = $1::text, LATERAL (VALUES"
    " (pg_is_in_recovery(), 'the server is a standby: connect to the primary', '', 'p'),"
    " (current_setting('wal_level') <> 'logical', 'wal_level is not logical: restart PostgreSQL after the change',"
    "  'ALTER SYSTEM SET wal_level = logical;', 's'),"
    " (NOT EXISTS (SELECT FROM pg_roles WHERE rolname = current_user AND (rolsuper OR rolreplication)"
    "   OR rolname = 'rds_replication' AND pg_has_role(oid, 'member')),"
    "  'the role may not replicate', format('ALTER ROLE %I REPLICATION;', current_user), 's'),"
    " (regexp_split_to_array(lower(current_setting('synchronous_standby_names')), '[\\s,()\"]+')"
    "   && ARRAY[lower(nullif(current_setting('application_name'), ''))],"
    "  'synchronous_standby_names matches the connector, which confirms no commit: remove its name', '', 's'),"
    " (EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND database IS DISTINCT FROM current_database()),"
    "  format('the slot %s is not of this database: choose another --name', $1), '', 's'),"
    " ((SELECT count(*) FROM pg_replication_slots WHERE slot_name <> $1)"
    "   >= current_setting('max_replication_slots')::int, 'no slot is free: raise max_replication_slots', '', 'p'),"
    " (current_setting('max_slot_wal_keep_size') = '-1',"
    "  'while the connector is stopped, its slot keeps WAL without limit: set max_slot_wal_keep_size', '', 'w'),"
    " (current_setting('synchronous_commit') = 'off',"
    "  'synchronous_commit is off: a change reaches the cache only when its WAL is flushed', '', 'w'),"
    " (getdatabaseencoding() NOT IN ('UTF8', 'LATIN1', 'SQL_ASCII'), format('the encoding is %s: a table can''t be "
    "copied while it has a byte without an equivalent in UTF-8', getdatabaseencoding()), '', 'w'),"
    " (p.oid IS NULL, 'the publication does not exist', format('CREATE PUBLICATION %I%s;', $1, CASE WHEN"
    "   current_setting('server_version_num')::int >= 180000 THEN ' WITH (publish_generated_columns = stored)' END),"
    "  CASE WHEN has_database_privilege(current_database(), 'CREATE') THEN 'm' ELSE 's' END),"
    " (NOT (pubinsert AND pubupdate AND pubdelete AND pubtruncate) OR pubviaroot, 'the publication omits changes',"
    "  format('ALTER PUBLICATION %I SET (publish = ''insert, update, delete, truncate'', "
    "publish_via_partition_root = false);', $1), 's')"
    ") needs(is_missing, why, fix, severity) WHERE is_missing";

/* A row of `facts` for the table $2 and each partition. $3: the columns of its template; $4: the form.
 *
 * A relation `harms` if its updates fail while it is published: it has no replica identity, or that has a virtual
 * column. A new partition inherits an identity only from a primary key. Without one the partitions are published
 * singly, each when it is fit, instead of `by_root`. It `gets_full` if the owner has chosen that identity for others of
 * the table. */
static const char facts_sql[] = TABLES_TREE_SQL
    ", relations AS (SELECT c.oid, is_root, relkind, relpersistence, relispartition, relreplident, reltoastrelid,"
    "  puballtables, a.*, i.*, coalesce((pg_identify_object('pg_class'::regclass, c.oid, 0)).identity, $2) AS name,"
    "  r.oid IS NOT NULL AS is_listed, to_jsonb(p) ->> 'pubgencols' = 'n' AS omits_stored,"
    "  coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') IS NOT NULL AS is_filtered,"
    "  pg_has_role(relowner, 'USAGE') AND pg_has_role(pubowner, 'USAGE') IS NOT FALSE AS owns,"
    "  relkind = 'r' AND columns @> $3::text[] AND relreplident <> 'f' AND (identity @> $3) IS NOT TRUE AS needs_full"
    " FROM (SELECT) one LEFT JOIN (tree JOIN pg_class USING (oid)) c ON true"
    " LEFT JOIN pg_publication p ON pubname = $1::text"
    " LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid,"
    " LATERAL (SELECT array_agg(attname::text) FILTER (WHERE attgenerated = '' OR attgenerated = 's'"
    "   AND current_setting('server_version_num')::int >= 180000) AS columns,"
    "  array_agg(attname::text) FILTER (WHERE attgenerated = 's') AS stored,"
    "  bool_or(attgenerated = 'v') AS has_virtual, bool_or(NOT attnotnull AND attname = ANY ($3::text[])) AS has_null"
    "  FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) a,"
    " LATERAL (SELECT max(keys) FILTER (WHERE CASE relreplident WHEN 'd' THEN indisprimary"
    "   WHEN 'i' THEN indisreplident END) AS identity, max(keys) FILTER (WHERE indisprimary) AS primary_key,"
    "  bool_or(keys <@ $3 AND indisvalid AND indpred IS NULL AND indexprs IS NULL) AS is_unique"
    "  FROM pg_index, LATERAL (SELECT ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid"
    "   AND attnum = ANY ((indkey::int2[])[:indnkeyatts - 1])) AS keys) k"
    "  WHERE indrelid = c.oid AND indisunique AND indimmediate) i),"
    " whole AS (SELECT bool_or(is_root AND (relkind <> 'p' OR primary_key IS NOT NULL OR is_listed AND NOT owns))"
    "  AS by_root, bool_or(relreplident = 'f') AS has_full FROM relations),"
    " facts AS (SELECT *, CASE WHEN by_root THEN is_root ELSE relkind = 'r' END AS is_wanted,"
    "  CASE WHEN is_root THEN bool_or(fails) OVER () ELSE fails END AS harms FROM relations, whole,"
    "  LATERAL (SELECT needs_full AND has_full AND owns AND NOT has_virtual AS gets_full) g,"
    "  LATERAL (SELECT relkind = 'r' AND CASE relreplident WHEN 'f' THEN has_virtual"
    "   ELSE identity IS NULL AND NOT gets_full END AS fails) f) ";

/* This query is appended to facts_sql. The first number orders the statements, so that no update fails between them. */
static const char table_sql[] =
    "SELECT format(why, name), fix, severity FROM facts, LATERAL (VALUES"
    " (1, oid IS NULL, 'the table %s does not exist: create it, or correct --table', '', 'b'),"
    " (1, relkind NOT IN ('r', 'p') OR relpersistence <> 'p',"
    "  '%s is not a logged table, so it has no changes to follow', '', 's'),"
    " (1, NOT is_root AND NOT relispartition, '%s inherits from a table of --table: only partitions can be followed',"
    "  '', 's'),"
    " (2, is_root AND (columns @> $3) IS NOT TRUE,"
    "  'the template names a column that %s lacks, or a generated one that is not sent: correct --table', '', 'b'),"
    " (3, omits_stored AND (stored && (identity || $3) OR stored IS NOT NULL AND (needs_full OR relreplident = 'f')),"
    "  'the publication lacks the generated columns of %s',"
    "  format('ALTER PUBLICATION %I SET (publish_generated_columns = stored);', $1),"
    "  CASE WHEN owns THEN 'm' ELSE 's' END),"
    " (3, is_listed AND (harms OR is_root AND NOT by_root), 'updates of %s can fail while it is published',"
    "  format('ALTER PUBLICATION %I DROP TABLE %s;', $1, name), CASE WHEN owns THEN 'm' ELSE 'b' END),"
    " (4, has_virtual AND (needs_full OR fails), 'with a virtual generated column, %s can''t be published with "
    "REPLICA IDENTITY FULL: make the column STORED, or use an identity of an index with the template''s columns',"
    "  '', 'b'),"
    " (4, needs_full AND NOT has_virtual, 'the replica identity of %s lacks a column of the template',"
    "  format('ALTER TABLE %s REPLICA IDENTITY FULL;', name), CASE WHEN gets_full THEN 'm' ELSE 'b' END),"
    " (5, $4::text <> 'invalidate' AND is_root AND columns @> $3 AND is_unique IS NOT TRUE,"
    "  'rows of %s could share a key: name all columns of a unique index that is not deferrable in the template, "
    "or use --as invalidate', '', 'b'),"
    " (5, $4 <> 'invalidate' AND is_root AND NOT has_table_privilege(oid, 'SELECT'), 'the role may not read %s',"
    "  format('GRANT SELECT ON %s TO %I;', name, current_user), 'b'),"
    " (5, $4 <> 'invalidate' AND is_root AND row_security_active(oid),"
    "  'row security hides rows of %s from the initial copy', format('ALTER ROLE %I BYPASSRLS;', current_user), 'b'),"
    " (5, is_filtered, 'the publication has a row filter or a column list for %s',"
    "  format('ALTER PUBLICATION %1$I DROP TABLE %2$s; ALTER PUBLICATION %1$I ADD TABLE %2$s;', $1, name), 's'),"
    " (6, is_wanted AND (harms OR NOT is_listed) AND puballtables IS NOT TRUE AND NOT (harms AND has_virtual),"
    "  'the publication lacks %s', format('ALTER PUBLICATION %I ADD TABLE %s;', $1, name),"
    "  CASE WHEN owns AND NOT harms THEN 'm' ELSE 'b' END),"
    " (7, is_root AND relkind = 'p' AND (primary_key @> $3) IS NOT TRUE AND NOT owns,"
    "  'each new partition of %s needs REPLICA IDENTITY FULL' || CASE WHEN by_root THEN ' before it is updated'"
    "  ELSE ', and must then be added to the publication' END, '', 'w'),"
    " (7, is_root AND has_null, 'a column of the template can be NULL in %s: such rows have no key', '', 'w'),"
    " (7, $4 = 'json' AND reltoastrelid <> 0 AND relreplident <> 'f' AND NOT needs_full, 'without REPLICA IDENTITY "
    "FULL, an update of %s that leaves a large value unchanged deletes the key instead of writing it', '', 'w')"
    ") needs(step, is_missing, why, fix, severity) WHERE is_missing ORDER BY step";

struct findings {
    struct sync *sync;
    enum setup_mode mode;
    char *all, *own; /* all statements without duplicates, and those that the connector runs */
    enum sync_status status;
    char why[512];            /* the reason for `status` */
    uint64_t table;           /* the bit of the table that is being checked; for the server, all bits */
    uint64_t blocked, mended; /* sets of tables */
};

static void append(char **sql, const char *statement)
{
    const size_t len = strlen(*sql), more = strlen(statement) + 2;

    *sql = allocated(realloc(*sql, len + more));
    (void)snprintf(*sql + len, more, "%s ", statement);
}

static void note(struct findings *findings, const char *why, const char *fix, enum severity severity)
{
    const struct sync *sync = findings->sync;
    const bool goes_on = findings->mode == SETUP_MEND && !sync->settings->is_once;
    const char *run = *fix != '\0' ? ". Run: " : "";

    findings->blocked |= severity == BLOCKS ? findings->table : 0;
    findings->mended |= severity == MENDS ? findings->table : 0;
    if (*fix != '\0' && strstr(findings->all, fix) != NULL) {
        return;
    }
    append(&findings->all, fix);
    if (findings->mode == SETUP_PRINT) { /* a line break in a name would end the comment, and the rest would be SQL */
        sync_print(sync, "-- %s%.*s%s\n%s%s", severity == WARNS ? "warning: " : "", (int)strcspn(why, "\r\n"), why,
                   severity == MENDS ? " (the connector runs this itself)" : "", fix, *fix != '\0' ? "\n" : "");
    }
    if (severity == MENDS) {
        append(&findings->own, fix);
    } else if (severity == WARNS || (severity == BLOCKS && goes_on)) {
        if (findings->mode != SETUP_PRINT) {
            sync_warn("%s%s%s%s", severity == BLOCKS ? "keys may be stale: " : "", why, run, fix);
        }
    } else if (findings->status == SYNC_OK) {
        findings->status = severity == PASSES ? SYNC_AGAIN : SYNC_STOP;
        (void)snprintf(findings->why, sizeof findings->why, "%s%s%s", why, run, fix);
    }
}

static enum sync_status find(struct pg_session *session, const char *sql, int n, const char *const *values,
                             struct findings *findings)
{
    PGresult *rows = NULL;
    const enum sync_status status = pg_run(session, sql, n, values, &rows);

    for (int i = 0; i < PQntuples(rows); i++) {
        note(findings, PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1), (enum severity)PQgetvalue(rows, i, 2)[0]);
    }
    PQclear(rows);
    return status;
}

/* Returns the template's columns in the text form of an array (free). */
static char *key_columns(const struct mapping *mapping)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = allocated(open_memstream(&text, &len));

    (void)fputc('{', out);
    for (unsigned i = 0; mapping_column(mapping, i) != NULL; i++) {
        (void)fputs(i > 0 ? ",\"" : "\"", out);
        for (const char *at = mapping_column(mapping, i); *at != '\0'; at++) {
            (void)fprintf(out, "%s%c", *at == '"' || *at == '\\' ? "\\" : "", *at);
        }
        (void)fputc('"', out);
    }
    (void)fputc('}', out);
    return allocated(fclose(out) == 0 ? text : NULL);
}

static enum sync_status mend(struct pg_session *session, struct findings *findings)
{
    const enum sync_status status = pg_run(session, findings->own, 0, NULL, NULL);
    const char *sql = findings->own + strlen(LOCK_BRIEFLY);

    if (status == SYNC_OK) {
        sync_log("ran %s", sql);
        return SYNC_OK;
    }
    if (strcmp(session->state, "55P03") != 0) { /* lock_not_available */
        const bool was_overtaken = strcmp(session->state, "42710") == 0 || strcmp(session->state, "42P01") == 0;
        return was_overtaken ? SYNC_AGAIN : status;
    }
    if (findings->mode != SETUP_MEND || session->sync->settings->is_once || findings->mended == UINT64_MAX) {
        return sync_fail(session->sync, SYNC_AGAIN, "waiting for a lock to run %s", sql);
    }
    sync_warn("keys may be stale: waiting for a lock to run %s", sql);
    findings->blocked |= findings->mended;
    return SYNC_OK;
}

enum sync_status setup_run(struct tables *tables, enum setup_mode mode)
{
    struct pg_session *session = &tables->session;
    const struct sync_settings *settings = session->sync->settings;
    struct findings findings = {.sync = session->sync,
                                .mode = mode,
                                .table = UINT64_MAX,
                                .all = allocated(strdup("")),
                                .own = allocated(strdup(LOCK_BRIEFLY))};
    const char *values[] = {tables->publication, NULL, NULL, settings_form(settings->form)};
    char sql[sizeof facts_sql + sizeof table_sql];
    enum sync_status status = find(session, server_sql, 1, values, &findings);

    (void)snprintf(sql, sizeof sql, "%s%s", facts_sql, table_sql);
    for (unsigned i = 0; status == SYNC_OK && i < tables->n; i++) {
        char *columns = key_columns(tables->all[i].mapping);
        values[1] = settings->maps[i].name;
        values[2] = columns;
        findings.table = UINT64_C(1) << i;
        status = find(session, sql, 4, values, &findings);
        free(columns);
        if (status == SYNC_STOP) {
            (void)sync_fail(session->sync, status, "--table %s: %s", values[1], session->sync->error);
        }
    }
    if (status == SYNC_OK && findings.status != SYNC_OK) {
        status = sync_fail(session->sync, findings.status, "%s%s", findings.why,
                           settings->checks ? "" : " (--check lists all that is missing)");
    }
    if (status == SYNC_OK && (mode == SETUP_CREATE || mode == SETUP_MEND) && strcmp(findings.own, LOCK_BRIEFLY) != 0) {
        status = mend(session, &findings);
    }
    for (unsigned i = 0; status == SYNC_OK && i < tables->n; i++) {
        struct table *table = &tables->all[i];
        findings.blocked |= (uint64_t)(now_ms() < table->retry_ms) << i;
        const bool is_blocked = (findings.blocked >> i & 1) != 0;
        table->must_copy = table->must_copy || (table->is_blocked && !is_blocked);
        table->is_blocked = is_blocked;
    }
    tables->checked_stamp = findings.blocked == 0 ? tables->stamp : 0;
    free(findings.all);
    free(findings.own);
    return status;
}

enum sync_status setup_review(struct tables *tables)
{
    enum sync_status status = tables_refresh(tables);

    /* Check up to twice, since a table's shape may change during the first check. */
    for (unsigned i = 0; i < 2 && status == SYNC_OK && tables->stamp != tables->checked_stamp; i++) {
        status = setup_run(tables, SETUP_MEND);
        status = status == SYNC_OK ? tables_refresh(tables) : status;
    }
    return status;
}
