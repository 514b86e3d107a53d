/* The last entry of a stored copy of a log. A copy without a history id is compared with a node's log by this entry,
 * which works only as long as the node keeps it. */
#ifndef LOCKSTEP_LOCKSTEP_CONTINUITY_LOG_END_H
#define LOCKSTEP_LOCKSTEP_CONTINUITY_LOG_END_H

#include "cmd/lockstep/client/connection.h"
#include "consensus/snapshot/file/snapshot.h"
#include "consensus/wal/wal.h"

struct log_end {
    uint8_t uuid[16]; /* the group's uuid */
    uint64_t index, term;
    uint64_t digest;  /* the entry's digest; 0: the copy ends with a snapshot */
    uint64_t time_ms; /* cluster time of that snapshot */
};

uint64_t log_entry_digest(const struct wal_entry *entry);
struct log_end log_end_of_snapshot(const struct snapshot_meta *meta);
/* Moves the end to an entry of the same log, unless that is an earlier one. */
void log_end_advance(struct log_end *end, const struct wal_entry *entry);

enum log_end_match { LOG_END_FOUND, LOG_END_DIFFERS, LOG_END_GONE, LOG_END_FAILED /* `error` says why */ };
enum log_end_match log_end_find(const struct log_end *end, struct connection *connection, const char *group,
                                char error[CONNECTION_ERROR_MAX]);

#endif
