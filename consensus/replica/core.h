/* Wraps libraft's step API (`core` in names), as the rest of the replica sees it. Every event goes through replica_step
 * (core_step.h), which then does what libraft asks for. Files that don't need raft.h use the functions below. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_CORE_H
#define LOCKSTEP_CONSENSUS_REPLICA_CORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "consensus/wal/wal.h"

struct configuration_entry;
struct replica;

/* Same values as libraft's own states; asserted in core.c. */
enum core_role { CORE_DOWN, CORE_FOLLOWER, CORE_CANDIDATE, CORE_LEADER };

struct replica_core {
    /* public: as of the last step */
    enum core_role role;
    uint64_t term;
    uint64_t leader; /* the leader that this node follows, or 0 if it has none or is no follower */
    /* private */
    struct core_private *private; /* core_step.h */
};

/* Returns false if out of memory. */
bool replica_core_open(struct replica *r);
void replica_core_close(struct replica *r);
/* Pass r->timeouts to libraft. */
void replica_core_set_timeouts(struct replica *r);

/* True if this node follows `leader` in `term`. */
bool replica_follows(const struct replica *r, uint64_t leader, uint64_t term);
/* Follower: returns the index up to which this node's log is known to equal the leader's. */
uint64_t replica_core_received(const struct replica *r);
/* Leader: get the index up to which the log of `id` is known to match. Returns false if nothing is known. */
bool replica_core_match(const struct replica *r, uint64_t id, uint64_t *match);
/* Leader: returns the node to which leadership is being transferred, or 0 if there is no transfer. */
uint64_t replica_core_transferee(const struct replica *r);
uint64_t replica_core_vote(const struct replica *r);

/* Returns the index of the configuration entry that is not known to be committed, or 0 if there is none. */
uint64_t replica_core_change(const struct replica *r);
/* Index of the newest configuration entry that is known to be committed. */
uint64_t replica_core_configuration(const struct replica *r);

/* Events (core_events.c). Functions that return bool stop this node if libraft refuses the event, and return false
 * then. */

enum core_submit {
    CORE_SUBMITTED,
    CORE_REFUSED, /* this node does not lead, or transfers leadership: nothing was appended */
    CORE_FAILED   /* out of memory, or this node has stopped */
};
/* Leader: append one entry. Takes `data` (malloc'd) on CORE_SUBMITTED. */
enum core_submit replica_core_submit(struct replica *r, enum wal_entry_type type, void *data, size_t len);
/* Report to libraft that the entries up to `index` are durable. libraft decides on commitment (Raft thesis, sections
 * 3.5 and 3.6.2). */
void replica_core_persisted(struct replica *r, uint64_t index);
/* Leader: send TimeoutNow to `id`, so that it starts an election. */
void replica_core_transfer(struct replica *r, uint64_t id);

/* Report to libraft that this configuration is committed. */
bool replica_core_configured(struct replica *r, const struct configuration_entry *configuration);
/* Report a durable snapshot of (index, term), with the newest configuration at or below `index`. libraft forgets the
 * log up to and including `drop`, and asks for nothing at or below it any more. */
bool replica_core_snapshot(struct replica *r, uint64_t index, uint64_t term,
                           const struct configuration_entry *configuration, uint64_t drop);
/* Report to libraft that the snapshot has replaced the log and the dataset. */
bool replica_core_installed(struct replica *r);

#endif
