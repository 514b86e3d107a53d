/* Writes a snapshot view, the dataset at one index, to a snapshot file in small steps. Owns the view, the
 * writer, and the bytes that the writer has not accepted yet. Knows nothing of the log, nor of when to take a step. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_EMITTER_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_EMITTER_H

#include "consensus/replica.h"
#include "consensus/snapshot/file/snapshot.h"

/* Maximum bytes emitted per step. */
#define EMITTER_STEP_BYTES ((size_t)64 * 1024)

struct snapshot_emitter {
    /* public */
    uint64_t bytes; /* number of bytes emitted so far */
    /* private */
    const struct replica_fsm_snapshots *fsm;
    void *cut; /* the snapshot view, or NULL once all of it was emitted */
    uint64_t digest;
    struct snapshot_writer *writer;
    uint8_t *rest; /* bytes that were emitted, but that the writer has not taken yet */
    size_t rest_at, rest_len;
};

enum emitter_status {
    EMITTER_MORE,     /* call snapshot_emitter_step again */
    EMITTER_FULL,     /* the writer's buffers are full: wait for its `ready` callback */
    EMITTER_DONE,     /* the writer has everything, and finishes the file */
    EMITTER_OVERFLOW, /* entries changed more of the dataset than can be kept aside: try again later */
    EMITTER_BROKEN,   /* the dataset in memory is not what its digest says */
    EMITTER_WAITS     /* the state machine is not ready: try again after a while */
};

/* Open a snapshot view of the current dataset. Returns false if out of memory. */
bool snapshot_emitter_open(struct snapshot_emitter *emitter, const struct replica_fsm_snapshots *fsm,
                           struct replica_view *cut);
/* Set the writer for the output, and take ownership of it. Call this before the first step. */
void snapshot_emitter_begin(struct snapshot_emitter *emitter, struct snapshot_writer *writer);
/* Emit about `bytes_max`, at most EMITTER_STEP_BYTES. */
enum emitter_status snapshot_emitter_step(struct snapshot_emitter *emitter, size_t bytes_max);
/* True if the emitter is waiting for the writer. */
bool snapshot_emitter_is_full(const struct snapshot_emitter *emitter);
/* Returns the bytes that entries have overwritten since the view was opened, which are kept until they are emitted. */
size_t snapshot_emitter_pending(const struct snapshot_emitter *emitter);
enum replica_view_memory snapshot_emitter_memory(struct snapshot_emitter *emitter);
/* Abort whatever is unfinished. May be called at any time, and more than once. */
void snapshot_emitter_close(struct snapshot_emitter *emitter);

#endif
