/* Inside the executor: the leader of a secondary shard as a participant in an interactive batch.
 *
 *   IDLE --frame 0--> INVITED --> RUNNING <--frame-- WAITING      any state --> IDLE: the speculation is dropped
 *     ^                           |     +----reply---->^
 *     +----vote---- PREPARING <---+
 *
 * An invited participant first finishes its prepared batch, and lets the requests that have waited for it into the log.
 * Then the speculation joins the queue as a batch without requests, whose effects become the `prepare` entry. So it
 * runs like scripts do (writes/scripts.h). Its locks are unknown until it has ended, so new writes of clients are
 * parked meanwhile. A speculation of a single frame may be pipelined (writes/pipelining.h), and then need not wait
 * until `finish` is applied. After TXN_RELEASE, an empty entry takes the place of `prepare`.
 *
 * Finishing is independent of these states: whoever leads with a prepared batch asks for its outcome. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_PARTICIPANT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_PARTICIPANT_H

#include "cmd/lockstepd/executor/transactions/frames.h"
#include "cmd/lockstepd/executor/writes/batch.h"
#include "net/resp.h"

enum participant_state {
    PARTICIPANT_IDLE,
    PARTICIPANT_INVITED,
    PARTICIPANT_RUNNING, /* has a frame to answer; the first one waits for the log to drain */
    PARTICIPANT_WAITING,
    PARTICIPANT_PREPARING
};

struct participant {
    enum participant_state state;
    uint64_t node;                /* the coordinator */
    struct txn_head head;         /* the head of the last frame that was accepted; ids only rise */
    uint64_t frame_us;            /* when that frame arrived */
    uint64_t origin_ms;           /* common_time_origin_ms of the batch */
    bool began_empty;             /* frame 0 was an invitation, so frame 1 brings the time (common_time.h) */
    struct lifespan lifespan;     /* the speculation's lifespan, as of the last frame that has run */
    uint8_t flags;                /* enum txn_flags, as of that frame */
    bool may_pass;                /* `batch` has its entry, so writes that avoid `locks` may follow */
    const struct slot_set *locks; /* the slots that the batch will lock; NULL: none */
    struct resp_buffer frame;
    struct reply_record reply;
    /* The speculation's batch, or NULL. A batch that is being proposed outlives a dropped speculation. */
    struct exec_batch *batch;
    uint64_t deadline_us, working_us;
    uint64_t prober;        /* the node that waits for TXN_READY; 0: none does */
    uint64_t dropped_index; /* the applied index when the last speculation was dropped */
    /* These members serve to finish a prepared batch. */
    struct store_batch_id horizon, committed; /* the highest horizon that has arrived, with its outcome */
    bool is_doubted;                          /* as in txn_head */
    struct store_batch_id prepared;           /* the prepared batch, as of the last entry */
    uint64_t ask_us, finish_us;
    uint64_t gaps_until_us; /* until then, no speculation begins before `finish` is applied */
    bool holds_merges;      /* participant_accepts_merges has last returned false */
};

/* Runs the frames, and adds `prepare` to `entry`. Call it on the scripts' stack, after store_speculation_begin. Returns
 * false if the speculation was dropped. */
bool participant_run(struct executor *ex, struct store_batch *entry);
/* Seals `effects`, and adds `prepare` to `entry`. Call it on the scripts' stack, after the last frame of any batch.
 * Returns false if the result is too large, or memory runs out. */
bool participant_add_prepare(struct executor *ex, struct store_batch_id id, struct store_batch *effects,
                             struct store_batch *entry);

/* True if this write of a client has to wait for the speculation, or for the locks that it is about to get. */
bool participant_blocks_write(const struct executor *ex, const struct exec_request *request,
                              const struct store_request *input);

/* --- Events (state.h) --------------------------------------------------------------------------------------------- */

void participant_receive(struct executor *ex, uint64_t node, const struct txn_head *head, struct iovec body);
void participant_link_lost(struct executor *ex, uint64_t node);
void participant_poll(struct executor *ex);
/* Sends TXN_READY to the first shard as soon as a speculation could begin. */
void participant_report_ready(struct executor *ex);
/* Call on the stack that applies entries, when the batch's `prepare` is applied. The call pauses. */
void participant_vote(struct executor *ex);
void participant_batch_ends(struct executor *ex);
/* Call after an entry was applied or a snapshot installed. */
void participant_dataset_changed(struct executor *ex);
/* Leave gaps between batches for a while. A change of settings or an eviction may fail while one is prepared. */
void participant_leave_gaps(struct executor *ex);
/* Returns true if merges may be submitted, which they may not from the beginning of a speculation until `finish`. */
bool participant_accepts_merges(struct executor *ex);

#endif
