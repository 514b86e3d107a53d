/* The indexes and SQL functions of a journal's table: lookup, statements and past balances. The connector itself needs
 * none of them. Call these outside a transaction, for a table that exists. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_ARCHIVE_QUERIES_H
#define LOCKSTEP_SYNC_POSTGRES_ARCHIVE_QUERIES_H

#include "cmd/sync/postgres/sink_rows.h"

/* Creates the missing indexes and functions, except indexes on a large table. Warns of what is still missing. */
enum sync_status pg_archive_queries_create(const struct pg_table *table);
/* Prints the SQL for the missing indexes and functions. */
enum sync_status pg_archive_queries_print(const struct pg_table *table);

#endif
