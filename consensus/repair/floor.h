/* The vote floor: a log position that is at least as high as anything that this node may have acknowledged before its
 * log was damaged. It is stored with term and vote. While it is set, the node votes as if its log ended there, does not
 * campaign, and holds no read grant. It ends when the durable log reaches it.
 *
 * Raft uses a voter's log only to compare it with a candidate's, and the floor makes that comparison at least as strict
 * as before the damage. So every leader still has every committed entry (docs/internals/REPAIR.md).
 *
 * This part also owns the entries that are left of the damaged log (wal/damage/salvage.h). */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_FLOOR_H
#define LOCKSTEP_CONSENSUS_REPAIR_FLOOR_H

#include "consensus/replica.h"
#include "consensus/wal/damage/salvage.h"

struct replica_floor {
    /* public: changed by floor.c and floor_open.c alone */
    struct wal_salvage *salvage;                        /* NULL without a floor */
    struct replica_server servers[REPLICA_SERVERS_MAX]; /* members in the newest salvaged configuration */
    unsigned n_servers;
    bool is_copying; /* salvaged entries go into the new log; libraft starts afterwards */
};

/* floor_open.c */

/* Open the log. If it is damaged, store a floor, set the files aside, and open a new log. Fills in what `config` needs
 * to notice damage. Returns WAL_CORRUPT, and changes nothing, if there is no peer, or the log can't be repaired under
 * this id. */
enum wal_status replica_floor_open_log(struct replica *r, struct wal_config *config, const char **error);
/* Copy the next salvaged entries that continue the log. If it returns true, call it again once they are durable. */
bool replica_floor_copy(struct replica *r);

/* floor.c */

bool replica_floor_permits_vote(const struct replica *r, struct log_position candidate);
/* Bound an open-ended floor by `led`, the last entry of its term according to that term's leader. */
void replica_floor_bound(struct replica *r, struct log_position led);
/* End the floor if the durable log reaches it. */
void replica_floor_advance(struct replica *r);
/* Remove one damaged file whose entries are all in the log or the snapshot. Returns false if there is none. */
bool replica_floor_release(struct replica *r);
void replica_floor_fini(struct replica *r);

#endif
