/* Implements replica_fsm_snapshots (consensus/replica.h) with the snapshots of a store (store/snapshot.h). Owns the
 * snapshots that are being taken or loaded. Knows nothing of files, Raft and sessions. Loop thread, except for the
 * functions that replica_fsm_snapshots allows on other threads. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_FSM_SNAPSHOT_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_FSM_SNAPSHOT_H

#include "consensus/replica.h"
#include "store/store.h"

struct account;

/* The owner fills in this struct, and keeps it until the replica is closed. */
struct fsm_snapshot {
    struct store *store;        /* the live store */
    struct store_config config; /* the live store's configuration, which new stores get, too */
    /* Memory that this process may use; 0: not known. A larger snapshot is not loaded, since the system could kill the
     * process without a message. */
    uint64_t memory_bytes;
    const struct store_tier_config *tier; /* borrowed; NULL: no tiering */
    struct account *account;              /* borrowed; grants what a snapshot keeps of old values. Optional */
    /* Called after a snapshot up to entry `index` has replaced the store's dataset. Optional. */
    void (*installed)(void *ctx, uint64_t index);
    /* Called when a snapshot of the current dataset begins. Optional. */
    void (*taking)(void *ctx);
    /* True if other state that is derived from the log (the change feed) is durable up to this revision, so that the
     * log may be compacted. The snapshot is not finished until then. Set it together with `taking`. */
    bool (*is_durable)(void *ctx, uint64_t revision);
    void *ctx;
    /* private */
    bool has_overflowed; /* a snapshot has failed for its old strings since the last complete one */
};

/* `fsm` is borrowed by the vtable. */
struct replica_fsm_snapshots fsm_snapshot_vtable(struct fsm_snapshot *fsm);

#endif
