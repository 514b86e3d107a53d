/* Gives entries to the state machine, in order, once they are committed and exposed (lease/exposure.h). The state
 * machine may take its time for one of them (replica_fsm.apply). Then the next entries wait, and with them whatever
 * needs the content between two entries; the replica goes on with everything else. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_APPLY_H
#define LOCKSTEP_CONSENSUS_ENTRIES_APPLY_H

#include "consensus/replica.h"
#include "consensus/wal/wal.h"

struct log_tail_entry;

struct replica_apply {
    /* public: changed by apply.c alone */
    uint64_t index, term; /* of the newest entry applied */
    bool busy;            /* the state machine works on the next one */
    /* private */
    struct wal_entry entry;          /* that one */
    void *data;                      /* its bytes, if they are ours to free */
    struct wal_read read;            /* of entries that are not in memory, after a restart */
    const struct wal_entry *entries; /* what it gave, and is not applied yet */
    unsigned n_entries;
    bool reading;
    bool (*is_held)(void *ctx); /* replica_hold_content */
    void *held_ctx;
};

/* Apply what may be applied, and give back memory of the log that nobody needs. */
void replica_apply_settle(struct replica *r);
/* Will replica_apply_settle apply anything now? */
bool replica_apply_begins(const struct replica *r);
/* Must the content stay as it is (replica_hold_content)? */
bool replica_apply_is_held(const struct replica *r);
/* Forget what was read from disk, and give up a read that is under way. Not while busy. */
void replica_apply_stop(struct replica *r);
/* The content of the state machine was replaced by that of (index, term). Not while busy. */
void replica_apply_jump(struct replica *r, uint64_t index, uint64_t term);
void replica_apply_close(struct replica *r);
/* The last entry that is applied completely. `index` may already name the one that the state machine works on. */
uint64_t replica_apply_completed(const struct replica *r);

#endif
