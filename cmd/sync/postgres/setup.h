/* What from-postgres needs of the server, the role, the publication and the tables, and the SQL that provides it. One
 * thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_SETUP_H
#define LOCKSTEP_SYNC_POSTGRES_SETUP_H

#include "cmd/sync/postgres/tables.h"

enum setup_mode {
    SETUP_PRINT,  /* prints what is missing to standard output */
    SETUP_VERIFY, /* changes and prints nothing */
    SETUP_CREATE, /* provides what the connector may, if nothing else is missing */
    /* Like SETUP_CREATE while running: a table with incomplete changes gets `is_blocked`, and stops no other */
    SETUP_MEND
};

/* Returns SYNC_STOP if the set-up lacks something that the connector can't provide. The message then has the SQL. */
enum sync_status setup_run(struct tables *tables, enum setup_mode mode);
/* Refreshes the tables, and mends the set-up if they have changed. */
enum sync_status setup_review(struct tables *tables);

#endif
