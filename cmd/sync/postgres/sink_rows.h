/* What the connector knows of a table that it fills, and the table of keys (journal_table.h has the other kind). The
 * caller has begun a transaction. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_SINK_ROWS_H
#define LOCKSTEP_SYNC_POSTGRES_SINK_ROWS_H

#include "cmd/sync/postgres/session.h"

#define PG_STATE_TABLE "lockstep_sync"
#define PG_TABLE_BYTES 400u /* the size of a quoted name with its schema */
#define PG_SQL_BYTES 2400u

struct pg_table {
    struct pg_session *session; /* borrowed */
    char name[PG_TABLE_BYTES];  /* quoted */
    bool is_foreign;            /* this connector has not written it yet, and there is no --reset: delete no rows */
    unsigned present_columns, usable_columns; /* private to journal_table.c: sets of optional columns */
};

struct pg_layout {
    const char *columns;    /* for CREATE TABLE */
    const char *privileges; /* for GRANT */
    /* Writes the batch. With `tries`, it runs its statements even if the batch is empty. */
    enum sync_status (*write)(const struct pg_table *table, const struct batch *batch, bool tries);
};

extern const struct pg_layout pg_keys_layout;

#endif
