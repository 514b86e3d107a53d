/* How far from-postgres has come, and the text in which the sink stores that. Any thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_POSITION_H
#define LOCKSTEP_SYNC_POSTGRES_POSITION_H

#include "cmd/sync/postgres/tables.h"

/* Stored from before the slot is created until the first keys are cleared: whoever finds it begins anew. */
#define PG_POSITION_COPYING "copying"

#define LSN_FORMAT "%X/%X"
#define LSN_PARTS(lsn) (unsigned)((lsn) >> 32), (unsigned)(lsn)

struct pg_position {
    uint64_t system; /* PostgreSQL's system identifier */
    uint32_t timeline;
    struct shapes shapes;
    uint64_t lsn;        /* every transaction whose commit record begins before it is done */
    uint64_t split_lsn;  /* the commit record of a transaction that is partly done, or 0 */
    uint64_t split_done; /* how many changes of that transaction are done */
};

void pg_position_store(const struct pg_position *position, struct batch *batch);
bool pg_position_parse(const char *text, struct pg_position *position);
/* Parses an LSN in PostgreSQL's form, such as 16/B374D848. Returns 0 for an empty text. */
uint64_t lsn_parse(const char *text);

#endif
