/* Collects what a group's other files say about the end of its log. Nodes and offline tools judge a log by the same
 * evidence. Changes nothing. Synchronous. */
#ifndef LOCKSTEP_CONSENSUS_WAL_DAMAGE_EVIDENCE_H
#define LOCKSTEP_CONSENSUS_WAL_DAMAGE_EVIDENCE_H

#include "consensus/wal/damage/last_entry.h"
#include "consensus/wal/slots.h"

/* Fill in `durable`, `is_checked`, `reaches` and `restored` of `config`. `damaged_snapshot` is the end of the newest
 * damaged snapshot, or zero. `*checkpoints` counts the intact checkpoints. If the log has none yet, all count as
 * intact. */
enum wal_status wal_evidence_collect(struct env *env, const struct slots_state *state,
                                     struct log_position damaged_snapshot, struct wal_config *config,
                                     unsigned *checkpoints) __attribute__((warn_unused_result));

/* True if the evidence would reveal that the log has lost its end. A node without peers is believed, since nothing
 * could be repaired. */
static inline bool wal_evidence_suffices(const struct slots_state *state, unsigned checkpoints, bool is_alone)
{
    return checkpoints > 0 || state->is_closed || is_alone;
}

/* The vote floor for a damaged log: a position at least as high as anything that the node may have acknowledged. */
struct log_position wal_evidence_floor(const struct slots_state *state, const struct wal_config *config,
                                       const struct wal_last_entry *last_entry);

#endif
