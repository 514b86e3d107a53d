/* Implements replica_fsm_snapshots (consensus/replica.h) with the snapshots of a store (store/snapshot.h). Owns the
 * unfinished cuts and loads. Knows nothing of files, Raft and sessions. Loop thread, except for the functions that
 * replica_fsm_snapshots allows on other threads. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_FSM_SNAPSHOT_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_FSM_SNAPSHOT_H

#include "consensus/replica.h"
#include "store/store.h"

/* Filled in by its owner, who keeps it until the replica is closed. */
struct fsm_snapshot {
    struct store *store;        /* the live one */
    struct store_config config; /* of the live store: new ones get the same */
    /* Memory that this process may use. A larger snapshot is not loaded, since the system could end the process without
     * a word. 0: not known. */
    uint64_t memory_bytes;
    bool is_short; /* that memory is nearly used up; may change at any time */
    /* The content of the store was replaced by that of a snapshot up to entry `index`. Optional. */
    void (*installed)(void *ctx, uint64_t index);
    /* A snapshot of the present content is being taken. Optional. */
    void (*taking)(void *ctx);
    /* Whatever the log is needed for, beside the content: may it lose all that lies before this revision? The snapshot
     * is not finished before. With `taking`. */
    bool (*is_durable)(void *ctx, uint64_t revision);
    void *ctx;
    unsigned given_up; /* private: snapshots in a row, because memory was short */
};

/* `fsm` is borrowed by the vtable. */
struct replica_fsm_snapshots fsm_snapshot_vtable(struct fsm_snapshot *fsm);

#endif
