/* What a journal's table must offer before the ledger may forget its entries: columns that are wide enough, all rows,
 * and durability. The caller has begun a transaction. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_ARCHIVE_H
#define LOCKSTEP_SYNC_POSTGRES_ARCHIVE_H

#include "cmd/sync/postgres/sink_rows.h"

/* Widens the columns of an empty table for a WIDE ledger. Stops at any other table whose columns are too narrow. */
enum sync_status pg_archive_widen(const struct pg_table *table);
/* Sets a message with the ALTER TABLE that widens the columns. Always returns SYNC_STOP. */
enum sync_status pg_archive_too_narrow(const struct pg_table *table);
/* Stops at a table that a crash would empty, and warns of a server that can lose commits. */
enum sync_status pg_archive_check_durable(const struct pg_table *table);
/* Stops unless the table has all entries with these numbers. */
enum sync_status pg_archive_check_rows(const struct pg_table *table, uint64_t first, uint64_t last);

#endif
