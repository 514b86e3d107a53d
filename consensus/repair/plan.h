/* Finds the most up-to-date log that a node can put together from its own log and the entries that others have, and the
 * entries that it needs first. Pure functions.
 *
 * One leader has created all entries of a term, so they follow each other wherever they are stored (Log Matching, Raft
 * thesis, section 3.5). The first entry of a term follows only the entry that some log has before it. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_PLAN_H
#define LOCKSTEP_CONSENSUS_REPAIR_PLAN_H

#include "consensus/messages/message.h"
#include "consensus/wal/wal.h"

#define REPAIR_RANGES_MAX MESSAGE_RANGES_MAX

/* A node's own log: one range for each term, ascending. The first entry is committed, so it stays. With `n` 0, or if
 * the first range has term 0, the log may begin again. */
struct repair_log {
    const struct log_range *ranges;
    size_t n;
};

/* What one node can supply, in any order. */
struct repair_source {
    const struct log_range *ranges;
    size_t n;
};

struct repair_step {
    struct log_position target; /* the end of the most up-to-date log */
    struct log_range wanted; /* the entries to fetch; `prev_term` is that of the own entry before them, even if equal */
};

/* Describes the entries [from, to] of a log, or their newest REPAIR_RANGES_MAX terms. `from` may be the entry before
 * the first one that is held. Borrows `ranges`. */
struct repair_log repair_log_of(const struct wal *wal, uint64_t from, uint64_t to,
                                struct log_range ranges[REPAIR_RANGES_MAX]);
/* Compute the next step. Returns false, and leaves `step`, if no more up-to-date log can be had, or memory is short. */
bool repair_next_step(const struct repair_log *own, const struct repair_source *sources, size_t n_sources,
                      struct repair_step *step);
/* True if this source has the first entry of `wanted`. */
bool repair_source_has(const struct repair_source *source, const struct log_range *wanted);

#endif
