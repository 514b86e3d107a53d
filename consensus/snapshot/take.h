/* Takes snapshots of this node's dataset while clients are served (Raft thesis, section 5.1.1). schedule.h decides
 * when. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_TAKE_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_TAKE_H

#include "consensus/replica.h"
#include "consensus/members/configuration.h"
#include "consensus/snapshot/emitter.h"
#include "consensus/snapshot/hold.h"

enum take_state {
    TAKE_IDLE,
    TAKE_EMITTING, /* the snapshot view is open, and is being written to a file */
    TAKE_WRITING,  /* the whole dataset was emitted; the file is being finished */
    TAKE_WRITTEN   /* the file is durable, and waits until the local log reaches its index */
};

struct replica_take {
    /* public inside consensus/, read only */
    struct snapshot_hold hold;
    /* private */
    enum take_state state;
    struct snapshot_emitter emitter;
    struct replica_snapshot_info info; /* describes the file being written */
    struct configuration_entry configuration;
    uint64_t log_bytes; /* replica_compaction.bytes when the snapshot began */
    uint64_t start_us, slice_next_us;
    bool waits; /* the state machine is not ready (REPLICA_VIEW_WAITS) */
    struct env_timer timer;

    struct replica_snapshot_request *requests; /* requests that this snapshot serves */
    struct replica_snapshot_request *waiting;  /* requests for the next snapshot */
    uint64_t retry_us;                         /* after a failure, no snapshot begins before this instant */
    uint64_t retry_term;                       /* if not 0, that holds only in this term */
    uint64_t last_us;                          /* when the last snapshot was finished, or this node started */
    uint64_t taken, failed, took_us, slice_max_us;
};

bool replica_take_init(struct replica *r); /* returns false if out of memory */
void replica_take_fini(struct replica *r);
void replica_take_iteration_end(struct replica *r, uint64_t now_us);
/* Call when an entry has been applied. */
void replica_take_applied(struct replica *r);
/* Give up the snapshot that is being taken; requests wait for the next one. Called before the dataset is replaced. */
void replica_take_abandon(struct replica *r);
/* Abort the current snapshot and fail all requests: this node is in quarantine. */
void replica_take_refuse(struct replica *r);
/* Call when the dataset has been replaced by that of a snapshot, which then counts as just taken. */
void replica_take_loaded(struct replica *r);

/* For schedule.c. */
bool replica_take_is_asked_for(const struct replica *r);
bool replica_take_was_outrun(const struct replica *r); /* since the last complete snapshot */
uint64_t replica_take_retry_us(const struct replica *r);
uint64_t replica_take_last_us(const struct replica *r);
uint64_t replica_take_took_us(const struct replica *r); /* the duration of the last snapshot, or 0 */
void replica_take_info(const struct replica *r, struct replica_info *info);

#endif
