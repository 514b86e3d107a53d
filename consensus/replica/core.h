/* The consensus core: libraft's step API, as the rest of the replica sees it. Every event goes through replica_step
 * (core_step.h), which then does what the core asks for. Files that don't need raft.h use the functions below. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_CORE_H
#define LOCKSTEP_CONSENSUS_REPLICA_CORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "consensus/wal/wal.h"

struct configuration_entry;
struct replica;
struct snapshot_meta;

/* Same values as the core's own states; asserted in core.c. */
enum core_role { CORE_DOWN, CORE_FOLLOWER, CORE_CANDIDATE, CORE_LEADER };

struct replica_core {
    /* public: as of the last step */
    enum core_role role;
    uint64_t term;
    uint64_t leader; /* whom this follower follows; 0: nobody yet, or not a follower */
    /* private */
    struct core_private *private; /* core_step.h */
};

/* False: out of memory. */
bool replica_core_open(struct replica *r);
void replica_core_close(struct replica *r);
/* Take over r->timeouts. */
void replica_core_set_timeouts(struct replica *r);

/* Does this node follow `leader` in `term`? */
bool replica_follows(const struct replica *r, uint64_t leader, uint64_t term);
/* Follower: up to here its log is known to equal the leader's. */
uint64_t replica_core_received(const struct replica *r);
/* Leader: how far the log of `id` is known to match. False: nothing is known. */
bool replica_core_match(const struct replica *r, uint64_t id, uint64_t *match);
/* Leader: to whom leadership is being transferred, 0: to nobody. */
uint64_t replica_core_transferee(const struct replica *r);
uint64_t replica_core_vote(const struct replica *r);

/* Index of the configuration entry that is not known to be committed, 0: there is none. */
uint64_t replica_core_change(const struct replica *r);
/* Index of the newest configuration entry that is known to be committed. */
uint64_t replica_core_configuration(const struct replica *r);

/* The only voter follows, and its election timer has run out: it leads, in a new term. */
void replica_core_elect_self(struct replica *r);
/* The core drops a part of its log only when it hears of a snapshot, and of each one once. Let it hear of the newest
 * one again, next. The last entry of that one must be in its log. */
void replica_core_forget_snapshot(struct replica *r);

/* For PLANT_TWO_CHANGES and PLANT_REBUILD_FORGETS. */
void replica_core_forget_change(struct replica *r);
void replica_core_forget_log(struct replica *r, uint64_t commit);

/* Events (core_events.c). Functions that return bool stop this node if the core refuses the event, and return false
 * then. */

enum core_submit {
    CORE_SUBMITTED,
    CORE_REFUSED, /* this node does not lead, or transfers leadership: nothing was appended */
    CORE_FAILED   /* out of memory, or this node has stopped */
};
/* Leader: append one entry. Takes `data` (malloc'd) on CORE_SUBMITTED. */
enum core_submit replica_core_submit(struct replica *r, enum wal_entry_type type, void *data, size_t len);
/* Entries up to `index` are on stable storage. */
void replica_core_persisted(struct replica *r, uint64_t index);
/* Leader: tell `id` to stand for election now. */
void replica_core_transfer(struct replica *r, uint64_t id);

/* This configuration is committed. */
bool replica_core_configured(struct replica *r, const struct configuration_entry *configuration);
/* There is a durable snapshot of (index, term), with the newest configuration at or below `index`. The core forgets the
 * log up to and including `drop`, and asks for nothing at or below it any more. */
bool replica_core_snapshot(struct replica *r, uint64_t index, uint64_t term,
                           const struct configuration_entry *configuration, uint64_t drop);
/* A snapshot that the leader sent is complete and durable. True: the core wants it; replica_core_installed must follow
 * before any other event. False: the core does not need it, or this node has stopped. */
bool replica_core_install(struct replica *r, const struct snapshot_meta *meta);
/* Log and content are those of that snapshot now. */
bool replica_core_installed(struct replica *r);

#endif
