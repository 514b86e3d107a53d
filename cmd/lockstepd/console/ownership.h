/* Checks that each slot has one owner: compares the slots in this node's copy of a group with what the other shards
 * say of them. Loop thread only.
 *
 * Other shards report only moves that were committed. A copy that disagrees may merely lag. So a difference counts once
 * the copy has everything that was acknowledged before the difference was first seen. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_OWNERSHIP_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_OWNERSHIP_H

#include <stdint.h>

struct shards;

struct ownership_faults {
    unsigned unowned; /* slots that were given to this shard, and that it does not have */
    unsigned shared;  /* slots that it has, and that were given to another shard */
};

/* Zero-initialize this struct. */
struct ownership {
    /* public, read only */
    struct ownership_faults faults;
    /* private: the first slot that differs */
    unsigned slot;
    uint64_t epoch, seen_us;
};

/* Updates the faults of the group that `shards` belongs to. Call it every second. */
void ownership_check(struct ownership *ownership, const struct shards *shards);

#endif
