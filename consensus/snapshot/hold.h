/* Decides what becomes of a snapshot whose old values don't fit into memory (take.h). Without a snapshot the log would
 * fill the disk, so the attempts escalate:
 *
 * 1. The first attempt is given up: writes have *outrun* it.
 * 2. The next attempts follow the disk alone, and entries wait for them at the limit. That is a *hold*.
 * 3. A single entry may still pass the limit. If it does, and the snapshot is overdue, an attempt holds from its start.
 *
 * A leader whose hold lasts hands over, and makes its next attempt as a follower. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_HOLD_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_HOLD_H

#include "consensus/replica.h"

/* Starts as zeros, and again after each complete snapshot. */
struct snapshot_hold {
    /* public inside consensus/, read only */
    bool is_on;       /* no entry is applied, since the snapshot has no memory for more old values */
    unsigned outruns; /* how many attempts writes have outrun */
    /* private */
    bool holds_all;     /* no entry is applied until this attempt has emitted the dataset */
    unsigned handovers; /* how often this node has given up leadership to spare clients a hold */
    uint64_t since_us;  /* when the hold began */
    uint64_t bytes;     /* what was emitted at the last check */
    uint64_t until_us;  /* the attempt is given up then, unless it has emitted more */
};

enum hold_result {
    HOLD_GOES_ON,
    HOLD_OUTRUN,     /* the old values don't fit, and entries can't wait */
    HOLD_STALLED,    /* entries have waited for long, and nothing was emitted */
    HOLD_ELECTED,    /* this node must apply entries before it can serve as the leader */
    HOLD_HANDED_OVER /* this leader has begun a transfer, which needs its entries applied */
};

/* Call these just before an attempt begins, when writes have outrun it, and when it has ended in any way. */
void snapshot_hold_begin(struct snapshot_hold *hold, struct replica *r, uint64_t now_us);
void snapshot_hold_outrun(struct snapshot_hold *hold);
void snapshot_hold_end(struct snapshot_hold *hold);
/* Turns the hold on or off, for an attempt that has emitted `bytes`, and may have more to emit. */
enum hold_result snapshot_hold_update(struct snapshot_hold *hold, const struct replica *r,
                                      enum replica_view_memory memory, uint64_t bytes, bool is_emitting);
/* Call it once in each loop iteration. Returns whether the hold has lasted too long. */
enum hold_result snapshot_hold_check(struct snapshot_hold *hold, struct replica *r);

#endif
