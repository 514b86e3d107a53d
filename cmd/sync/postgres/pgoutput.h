/* Decodes what a logical replication connection sends: keepalives, and the messages of pgoutput in protocol version 1
 * (PostgreSQL's manual: "Streaming Replication Protocol" and "Logical Replication Message Formats"). Takes any bytes.
 * No I/O and no state. Any thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_PGOUTPUT_H
#define LOCKSTEP_SYNC_POSTGRES_PGOUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define PGOUTPUT_COLUMNS_MAX 1600u /* PostgreSQL's limit for a table */
#define PGOUTPUT_STATUS_BYTES 34u

enum pgoutput_kind {
    PGOUTPUT_KEEPALIVE,
    PGOUTPUT_BEGIN,
    PGOUTPUT_COMMIT,
    PGOUTPUT_RELATION,
    PGOUTPUT_ROW, /* an insert, an update or a delete */
    PGOUTPUT_TRUNCATE,
    PGOUTPUT_OTHER /* an origin or a type: no data */
};

struct pgoutput_cell {
    struct iovec text; /* iov_base is NULL for an SQL NULL, and for an unchanged value */
    bool is_unchanged; /* a TOAST value that was not sent */
    bool is_identity;  /* RELATION: the column is part of the replica identity */
};

struct pgoutput_tuple {
    bool is_present;
    unsigned n;
    struct pgoutput_cell cells[PGOUTPUT_COLUMNS_MAX];
};

/* Borrows the decoded bytes. Only the fields of its kind are set. */
struct pgoutput_message {
    enum pgoutput_kind kind;
    uint64_t lsn;       /* KEEPALIVE: all before it was sent. BEGIN: the commit record. COMMIT: that record's end */
    bool wants_reply;   /* KEEPALIVE */
    uint64_t commit_ms; /* BEGIN: Unix time */
    uint32_t xid;       /* BEGIN */
    uint32_t relation;  /* RELATION, ROW */
    struct iovec truncated;
    struct pgoutput_tuple before; /* ROW: columns outside the replica identity are NULL */
    struct pgoutput_tuple after;  /* ROW; RELATION: the names of the columns */
};

/* Decodes the payload of one CopyData message. Returns false if it is malformed. */
bool pgoutput_decode(const void *bytes, size_t len, struct pgoutput_message *message);
/* True if the TRUNCATE message names the relation. */
bool pgoutput_truncates(const struct pgoutput_message *message, uint32_t relation);
/* Encodes a status update, which lets the server release the WAL before `flushed`, which may be 0. */
void pgoutput_status(uint8_t bytes[PGOUTPUT_STATUS_BYTES], uint64_t received, uint64_t flushed, uint64_t unix_ms);

#endif
