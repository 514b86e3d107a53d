/* Replaces the dataset of a replica in quarantine by the leader's. */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_REBUILD_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_REBUILD_H

#include "consensus/replica.h"
#include "consensus/snapshot/load.h"

enum rebuild_state {
    REBUILD_NONE,     /* not in quarantine */
    REBUILD_OFF,      /* disabled by replica_config.rebuild_off */
    REBUILD_GIVEN_UP, /* a rebuild within the last REPLICA_REBUILD_AGAIN_US did not help */
    REBUILD_WAITING   /* the replica waits for a leader, then for its snapshot */
};

struct replica_rebuild {
    /* public: changed by rebuild.c alone */
    bool stopped;      /* nothing is applied until the leader's dataset is here */
    uint64_t rebuilds; /* number of rebuilds since the start */
    /* private */
    enum rebuild_state state;
    uint64_t asked_us; /* the time of the last snapshot request, or 0 */
    unsigned asked;    /* number of requests for a snapshot */
    uint64_t last_us;  /* when the last rebuild finished */
};

/* Call on entering quarantine. Returns a text that explains to the operator what happens next. */
const char *replica_rebuild_begin(struct replica *r);
void replica_rebuild_advance(struct replica *r);
/* True if a snapshot at `index` would replace the dataset, although the log already has that entry. */
bool replica_rebuild_wants(const struct replica *r, uint64_t index);
/* True if the replica awaits a snapshot, and a fetched one at `index` is not older than its dataset. */
bool replica_rebuild_is_due(const struct replica *r, uint64_t index);
/* True if the log has reached (index, term), so that a snapshot there can replace the dataset. If not, it soon will. */
bool replica_rebuild_may_switch(const struct replica *r, uint64_t index, uint64_t term);
/* Replace the dataset by a loaded snapshot, and take its load. Returns false if this node has stopped. */
bool replica_rebuild_switch(struct replica *r, const struct replica_load_result *result);
/* End the quarantine, after the dataset has been replaced by that of (index, term). */
void replica_rebuild_done(struct replica *r, uint64_t index, uint64_t term);
void replica_rebuild_info(const struct replica *r, struct replica_info *info);

#endif
