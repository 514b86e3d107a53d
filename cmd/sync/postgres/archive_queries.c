#include "cmd/sync/postgres/archive_queries.h"

/* In the functions' bodies, %1$s is the table. The bodies are strings, and the functions return no row type of the
 * table, so they block neither its DROP nor its ALTER. */
#define TRANSFER_FUNCTION                                                                                              \
    "'_transfer', 'id text', 'TABLE (n bigint, entry_id text, at timestamptz, kind text, from_account text,"           \
    " to_account text, amount numeric, data text)',"                                                                   \
    " $$SELECT n, entry_id, at, kind, from_account, to_account, amount::numeric, data FROM %1$s"                       \
    " WHERE transfer_id = $1 ORDER BY n$$"

#define STATEMENT_SIDE(own, other, sign)                                                                               \
    "(SELECT n, entry_id, at, kind, transfer_id, " other "_account, " sign "amount::numeric, " own                     \
    "_balance::numeric, data"                                                                                          \
    " FROM %1$s WHERE " own "_account = $1 AND at >= $2 AND at < $3 AND kind IN ('transfer', 'post') ORDER BY at, n)"
#define DEBITS STATEMENT_SIDE("from", "to", "-")
#define CREDITS STATEMENT_SIDE("to", "from", "")
#define STATEMENT_FUNCTION                                                                                             \
    "'_statement', 'account text, since timestamptz, until timestamptz', 'TABLE (n bigint, entry_id text,"             \
    " at timestamptz, kind text, transfer_id text, counterparty text, amount numeric, balance numeric, data text)',"   \
    " $$" DEBITS " UNION ALL " CREDITS " ORDER BY at, n$$"

#define BALANCE_FUNCTION                                                                                               \
    "'_balance_at', 'account text, moment timestamptz', 'numeric', $$SELECT balance::numeric FROM ("                   \
    "(SELECT n, from_balance FROM %1$s WHERE from_account = $1 AND at <= $2 ORDER BY at DESC, n DESC LIMIT 1) UNION "  \
    "ALL"                                                                                                              \
    " (SELECT n, to_balance FROM %1$s WHERE to_account = $1 AND at <= $2 ORDER BY at DESC, n DESC LIMIT 1)"            \
    ") AS s(n, balance) ORDER BY n DESC LIMIT 1$$"

/* A row for each missing object: its SQL, and whether the connector may run that. A name has at most 63 bytes. */
#define MISSING_SQL                                                                                                    \
    "WITH t AS (SELECT oid, relnamespace, relkind, format('%s.%I', relnamespace::regnamespace, relname) AS name,"      \
    " CASE WHEN octet_length(relname) <= 52 THEN relname::text ELSE 'journal_' || md5(relname) END AS prefix,"         \
    " relkind = 'r' AND pg_relation_size(oid) <= 8 << 20 AS is_small FROM pg_class WHERE oid = $1::regclass)"          \
    " SELECT format('CREATE INDEX %sON %s %s;', CASE WHEN relkind = 'r' AND NOT is_small THEN 'CONCURRENTLY ' END,"    \
    " name, keys), is_small"                                                                                           \
    " FROM t, (VALUES ('(transfer_id)'), ('(from_account, at, n)'), ('(to_account, at, n)')) AS i(keys)"               \
    " WHERE relkind IN ('r', 'p') AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = t.oid AND indisvalid"          \
    " AND indpred IS NULL AND strpos(pg_get_indexdef(indexrelid), keys) > 0)"                                          \
    " UNION ALL SELECT format('CREATE FUNCTION %s.%I(%s) RETURNS %s LANGUAGE sql STABLE AS %L;',"                      \
    " relnamespace::regnamespace, prefix || suffix, arguments, result, format(body, name)), true"                      \
    " FROM t, (VALUES (" TRANSFER_FUNCTION "), (" STATEMENT_FUNCTION "), (" BALANCE_FUNCTION "))"                      \
    " AS f(suffix, arguments, result, body)"                                                                           \
    " WHERE NOT EXISTS (SELECT FROM pg_proc WHERE pronamespace = relnamespace AND proname = (prefix || suffix)::name)"

static enum sync_status find_missing(const struct pg_table *table, PGresult **rows)
{
    const char *name = table->name;

    return pg_run(table->session, MISSING_SQL, 1, &name, rows);
}

/* Runs `sql`, and counts a success in `*created`. A refusal, such as for a lock or a privilege, is ignored. */
static enum sync_status try_create(struct pg_session *session, const char *sql, int *created)
{
    enum sync_status status = pg_begin(session);

    status = status == SYNC_OK ? pg_run(session, "SET LOCAL lock_timeout = 100", 0, NULL, NULL) : status;
    status = status == SYNC_OK ? pg_run(session, sql, 0, NULL, NULL) : status;
    if (PQtransactionStatus(session->connection) == PQTRANS_INERROR) {
        return pg_run(session, "ROLLBACK", 0, NULL, NULL);
    }
    *created += status == SYNC_OK;
    return status == SYNC_OK ? pg_run(session, "COMMIT", 0, NULL, NULL) : status;
}

enum sync_status pg_archive_queries_create(const struct pg_table *table)
{
    PGresult *rows = NULL;
    enum sync_status status = find_missing(table, &rows);
    int created = 0;

    for (int i = 0; status == SYNC_OK && i < PQntuples(rows); i++) {
        if (*PQgetvalue(rows, i, 1) == 't') {
            status = try_create(table->session, PQgetvalue(rows, i, 0), &created);
        }
    }
    if (status == SYNC_OK && created < PQntuples(rows)) {
        sync_warn("the table %s lacks indexes or functions for queries: --check prints the SQL", table->name);
    }
    PQclear(rows);
    return status;
}

enum sync_status pg_archive_queries_print(const struct pg_table *table)
{
    PGresult *rows = NULL;
    const enum sync_status status = find_missing(table, &rows);

    if (PQntuples(rows) > 0) {
        sync_print(table->session->sync,
                   "PostgreSQL: optional, for lookups, statements and past balances. As the owner of %s, run:\n",
                   table->name);
    }
    for (int i = 0; i < PQntuples(rows); i++) {
        sync_print(table->session->sync, "  %s\n", PQgetvalue(rows, i, 0));
    }
    PQclear(rows);
    return status;
}
