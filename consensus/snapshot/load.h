/* Loads a snapshot file into the state machine. Owns the reader, and the load until it is
 * given away. Knows nothing of libraft and the log, nor why the file is loaded. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_LOAD_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_LOAD_H

#include "consensus/replica.h"
#include "consensus/snapshot/file/snapshot.h"

struct replica_load;

struct replica_load_result {
    void *load; /* for load_install or load_abort of the state machine */
    const struct snapshot_meta *meta;
    const struct snapshot_end *end;
};

struct replica_load_config {
    struct env *env;
    const struct replica_fsm_snapshots *fsm;
    struct snapshot_dir *snapshots; /* lists the file, and keeps it until it is closed */
    uint64_t index, term;           /* the snapshot to load */
    uint32_t digest_formula;        /* the state machine's formula, from 1 */
    /* If true, all of the state machine's work is done on another thread (ENV_DISK_WORK), for a node that serves
     * clients meanwhile. If false, it is done on the loop, in slices, which is faster. */
    bool off_loop;
    /* Called between slices. If it returns false, the load ends with SNAPSHOT_NO_MEMORY. */
    bool (*has_memory)(void *ctx);
    /* Called when the file is open and the state machine accepts it, never from inside a function of this header. The
     * load then waits for replica_load_displace. Leave it NULL if there is no live dataset, and so no need to wait. */
    void (*needs_memory)(void *ctx);
    /* Called once, never from inside a function of this header. On SNAPSHOT_OK the whole file was checked, and the
     * dataset is what header and trailer say. `result->load` is the callee's; the rest is valid until close. Otherwise
     * `error` says what is wrong. SNAPSHOT_DAMAGED means that the file is at fault. */
    void (*done)(void *ctx, enum snapshot_status status, const char *error, const struct replica_load_result *result);
    void *ctx;
};

/* Begin to load the file. On SNAPSHOT_NO_MEMORY or _NOT_FOUND, nothing was opened. */
enum snapshot_status replica_load_open(const struct replica_load_config *config, struct replica_load **load)
    __attribute__((warn_unused_result));
/* True if `needs_memory` has been called, and the load is still waiting. */
bool replica_load_needs_memory(const struct replica_load *load);
/* After `needs_memory`: drop the live dataset (replica_fsm_snapshots.load_displace), and continue. */
void replica_load_displace(struct replica_load *load);
/* Close the load, which may be NULL, at any time, even inside `done`. A dataset not passed to `done` is dropped. */
void replica_load_close(struct replica_load *load);
/* A paused load begins no further slice. */
void replica_load_pause(struct replica_load *load, bool is_paused);
/* Returns zeros until the file is open. */
struct replica_restoring replica_load_size(const struct replica_load *load);
void replica_load_progress(const struct replica_load *load, struct replica_loading_info *info);

#endif
