/* Reports on the ledgers of one group for operators: how fast they fill the memory, and which consumer keeps them from
 * being trimmed. Scans the store in bounded batches. Owns no memory. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_LEDGERS_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_LEDGERS_H

#include "store/eviction.h"

#define LEDGERS_NAME_BYTES 72u
#define LEDGERS_NEVER UINT64_MAX

/* Names are quoted for a shell, in printable ASCII. One that does not fit, or has a NUL, ends with "(...)", which a
 * shell refuses. */
struct ledger_name {
    char key[LEDGERS_NAME_BYTES];
    unsigned database;
};

/* The result of one pass over all ledgers. */
struct ledgers_report {
    uint64_t count, bytes, entries, tombstones;
    struct ledger_name largest;
    uint64_t largest_bytes;
    bool largest_keeps;
    uint64_t n_unarchived; /* ledgers with KEEP and entries, but neither a consumer nor NOARCHIVE */
    struct ledger_name unarchived;
    uint64_t n_suspended;
    struct ledger_name suspended;
    uint64_t lag_ms, lag_entries; /* the lag of the consumer with the oldest unacknowledged entry */
    struct ledger_name lagging;
    char consumer[LEDGERS_NAME_BYTES];
    uint64_t growth;     /* bytes per second, over the last 5 to 10 minutes */
    uint64_t room_bytes; /* memory that is free, or used by evictable keys */
    uint64_t full_s;     /* seconds until room_bytes is used up, or LEDGERS_NEVER */
    bool is_full;        /* memory is full, and ledgers are a major cause */
};

/* Begins as zeros. */
struct ledgers_scan {
    /* public, read only */
    struct ledgers_report report;
    /* private */
    struct ledgers_report next;
    uint32_t cursor;
    struct ledgers_size {
        uint64_t ms, bytes;
    } older, newer;
};

struct ledgers_moment {
    uint64_t steady_ms, wall_ms; /* a monotonic time, never 0, and the Unix time */
    uint64_t limit_bytes;        /* the limit of store_memory, or 0 if there is none */
    enum store_policy policy;
};

/* Call it every second. Each call scans about a thousand ledgers. */
void ledgers_scan_next(struct ledgers_scan *survey, struct store *store, const struct ledgers_moment *now);

#endif
