/* The table of a ledger's journal: its columns, and how entries become rows and rows become entries again. The last
 * columns are *optional*, since tables of earlier releases lack them. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_JOURNAL_TABLE_H
#define LOCKSTEP_SYNC_POSTGRES_JOURNAL_TABLE_H

#include "cmd/sync/postgres/sink_rows.h"

extern const struct pg_layout pg_journal_layout;

/* Finds the columns that this role can fill, and sets `needs_terms` of the session's sync. Call it before a write. */
enum sync_status pg_journal_inspect(struct pg_table *table);
/* For --check: prints the SQL that adds the optional columns. */
void pg_journal_print_missing(const struct pg_table *table);
/* For --print-from: prints the rows as the entry lines of an archive, and then a line with the highest number. */
enum sync_status pg_journal_print_entries(struct pg_table *table, uint64_t first);

#endif
