/* Replaying the log after a start, as far as it counts as loading (replica_is_loading).
 *
 * A node can't tell by itself which entries of its log are committed. It learns that from a leader, or when it leads
 * itself. Replaying begins when the node learns that entries that were in its log at the start are committed, if they
 * are more than a moment's work. It ends when these entries are applied. New entries don't prolong it: otherwise a node
 * under load might count as loading for ever. While no leader is known, nothing is being replayed. If a snapshot is
 * installed, it replaces the entries that were to be replayed. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_REPLAY_H
#define LOCKSTEP_CONSENSUS_ENTRIES_REPLAY_H

#include "consensus/replica.h"

struct replica_replay {
    /* public: changed by replay.c alone */
    bool running;
    /* private */
    uint64_t last; /* the last index when the log was opened, or 0 if nothing is left to replay */
    uint64_t bytes, bytes_total;
    uint64_t start_us, logged_us;
};

/* Call when the log is open, before any entry is applied. */
void replica_replay_started(struct replica *r);
/* Call when an entry of `len` bytes has been applied. */
void replica_replay_applied(struct replica *r, size_t len);
void replica_replay_iteration_end(struct replica *r);
/* Call when a snapshot has replaced the entries that were to be replayed. */
void replica_replay_over(struct replica *r);
void replica_replay_info(const struct replica *r, struct replica_loading_info *info);

#endif
