/* The parameters of one statement: arrays of text in PostgreSQL's binary format, one for each column. Bytes that a text
 * can't hold (not UTF-8, or a NUL) are written as \x and hexadecimal digits, as are those that begin with \x: so
 * different bytes never give the same text. Owns its memory. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_SINK_ARRAYS_H
#define LOCKSTEP_SYNC_POSTGRES_SINK_ARRAYS_H

#include "cmd/sync/postgres/session.h"
#include "net/resp.h"

#define PG_ARRAYS_MAX 16u

struct pg_array {
    struct resp_buffer bytes;
    uint32_t n;
};

struct pg_arrays {
    struct pg_array at[PG_ARRAYS_MAX];
    unsigned n;
};

void pg_arrays_init(struct pg_arrays *arrays, unsigned n);
void pg_arrays_fini(struct pg_arrays *arrays);
/* Runs the statement with the arrays as $1, $2 ... */
enum sync_status pg_arrays_run(struct pg_arrays *arrays, struct pg_session *session, const char *sql);

/* Appends an element, which is an SQL NULL if iov_base is NULL. */
void pg_array_add(struct pg_array *array, struct iovec bytes);
/* Appends one JSON object with the fields of all these changes, in their order. A field without a value is null. */
void pg_array_add_fields(struct pg_array *array, const struct change *changes, size_t n);

#endif
