/* The scrubber reads a replica's files again and again, so that damage is found while the data is still in memory. A
 * pass covers the files that exist when it begins, in the order of enum scrub_stage, at
 * replica_snapshot_config.scrub_rate. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_SCRUB_H
#define LOCKSTEP_CONSENSUS_REPAIR_SCRUB_H

#include "consensus/repair/damage.h"
#include "consensus/repair/snapshot_check.h"
#include "consensus/wal/wal.h"

enum scrub_stage { SCRUB_PAUSE, SCRUB_STATE, SCRUB_CHECKPOINTS, SCRUB_LOG, SCRUB_SNAPSHOTS };

struct replica_scrub {
    /* private */
    struct env_timer timer;
    enum scrub_stage stage;
    struct probe *probe; /* exists only during a pass */
    unsigned tries;      /* attempts at the current read */
    uint64_t seq;        /* sequence number of the state or checkpoint file when its read began */
    unsigned checkpoint;
    struct wal_span span;
    struct snapshot_check snapshot;
    uint64_t began_us, ended_us; /* when the last pass began and ended, or 0 */
    uint64_t passes, bytes;
};

bool replica_scrub_init(struct replica *r); /* returns false if out of memory */
void replica_scrub_fini(struct replica *r);
/* Call when libraft has started. */
void replica_scrub_started(struct replica *r);
void replica_scrub_info(const struct replica *r, struct replica_damage_info *info);
/* Returns the number of the current pass, from 1, or 0 if none is under way. */
uint64_t replica_scrub_pass(const struct replica *r);

#endif
