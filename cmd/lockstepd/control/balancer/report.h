/* What the leader of a shard reports to the balancer: totals, its move, and the bytes and load of each slot that it
 * owns. Also the load that a node reports to the voters. Formats: docs/internals/FORMATS.md, section Shard reports.
 * Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_REPORT_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_REPORT_H

#include "cmd/lockstepd/control/move/move.h"
#include "net/resp.h"

/* Load is execution time, in units of about one GET (shards_load). It decays to cover about this many seconds. */
#define REPORT_LOAD_SECONDS 10u

/* These numbers are part of the wire format. Append new numbers at the end: readers skip those that they don't know. */
enum report_number {
    REPORT_IS_JOINED, /* the store has a table of slots, and has counted its keys */
    REPORT_MEMORY,
    REPORT_MAXMEMORY,
    REPORT_EVICTS, /* 0 if the shard evicts no keys, 2 if only keys with a TTL, else 1 */
    REPORT_KEYS,   /* the number of keys in the slots that the shard owns */
    REPORT_LEFTOVER_KEYS,
    REPORT_SHARED_VERSION,
    REPORT_MOVE_STAGE,
    REPORT_MOVE_TARGET,
    REPORT_MOVE_SLOTS,
    REPORT_MOVE_BYTES,
    REPORT_MOVE_BYTES_SENT,
    REPORT_ABORTED_EPOCH,
    REPORT_IS_RESYNCING,    /* a merge group has yet to compare with other regions after a move */
    REPORT_BUSY_PERCENT,    /* the recent CPU usage of the leader's event loop */
    REPORT_OLDEST_BATCH_MS, /* transactions_oldest_ms */
    REPORT_NUMBERS
};

struct shard_report {
    uint64_t numbers[REPORT_NUMBERS];
    char aborted_why[MOVE_REASON_BYTES];
};

struct report_row {
    unsigned slot;
    uint64_t bytes, load; /* values above 2^40 - 1 are read as 2^40 - 1 */
};

/* Writes rows in ascending order of their slots. Zero-initialize it, and set `out`. */
struct report_writer {
    struct resp_buffer *out;
    unsigned next_slot;
};
struct report_reader {
    struct iovec rest;
    unsigned next_slot;
    bool is_malformed;
};

/* A report is its head, and then rows. A node's load is rows alone. */
void report_write_head(struct report_writer *writer, const struct shard_report *report);
void report_write_row(struct report_writer *writer, const struct report_row *row);
/* These read the head and the next row. They return false if the input is malformed or has no further row. */
bool report_read_head(struct report_reader *reader, struct shard_report *report);
bool report_read_row(struct report_reader *reader, struct report_row *row);
/* True if the rest of the reader's input consists of complete rows. */
bool report_check_rows(struct report_reader reader);

#endif
