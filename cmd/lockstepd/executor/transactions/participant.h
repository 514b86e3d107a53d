/* Inside the executor: the leader of a further shard as a participant.
 *
 *   IDLE --frame 0--> INVITED --> RUNNING <--frame-- WAITING      any state --> IDLE: the trial is dropped
 *     ^                           |     +----reply---->^
 *     +----vote---- PREPARING <---+
 *
 * An invited participant first finishes its prepared batch, and lets the requests that have waited for it into the log.
 * Then the trial joins the queue as a batch without requests, whose effects become the `prepare` entry. So it runs like
 * scripts do (writes/scripts.h). Its locks are unknown until it has ended, so new writes of clients are parked
 * meanwhile. A trial of a single frame may be early (writes/early.h), and then need not wait until `finish` is applied.
 * After TXN_RELEASE, an empty entry takes the place of `prepare`.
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
    struct txn_head head;         /* of the last frame that was accepted; ids only rise */
    uint64_t frame_us;            /* when it arrived */
    uint64_t origin_ms;           /* one_time_origin_ms of the batch */
    bool began_empty;             /* frame 0 was an invitation, so frame 1 brings the time (one_time.h) */
    struct lifespan lifespan;     /* of its trial, as of the last frame that has run ... */
    uint8_t flags;                /* ... and enum txn_flags */
    bool may_pass;                /* `batch` has its entry, so writes may follow that meet none of ... */
    const struct slot_set *locks; /* ... these; NULL: it takes none */
    struct resp_buffer frame;
    struct reply_record reply;
    struct exec_batch *batch; /* NULL: there is none. One that is being proposed outlives a dropped trial */
    uint64_t deadline_us, working_us;
    uint64_t prober;        /* the node that waits for TXN_READY; 0: none does */
    uint64_t dropped_index; /* what was applied when the last trial was dropped */
    /* Finishing */
    struct store_batch_id horizon, committed; /* the highest horizon that has arrived, with its outcome */
    bool is_doubted;                          /* as in txn_head */
    struct store_batch_id prepared;           /* as of the last entry */
    uint64_t ask_us, finish_us;
    uint64_t gaps_until_us; /* until then, no trial begins before `finish` is applied */
    bool holds_merges;      /* participant_takes_merges has last returned false */
};

/* On the scripts' stack, after store_trial_begin: run the frames, and add `prepare` to `entry`. False: the trial was
 * dropped. */
bool participant_run(struct executor *ex, struct store_batch *entry);

/* True if this write of a client has to wait for the trial, or for the locks that it is about to get. */
bool participant_holds_back(const struct executor *ex, const struct exec_request *request,
                            const struct store_request *input);

/* --- Events (state.h) --------------------------------------------------------------------------------------------- */

void participant_receive(struct executor *ex, uint64_t node, const struct txn_head *head, struct iovec body);
void participant_link_lost(struct executor *ex, uint64_t node);
void participant_turn(struct executor *ex);
/* On the stack that applies entries: the batch's `prepare` is applied. Pauses. */
void participant_vote(struct executor *ex);
void participant_batch_ends(struct executor *ex);
/* An entry was applied, or a snapshot installed. */
void participant_content_changed(struct executor *ex);
/* The node has submitted a change of settings, which may be ignored while a batch is prepared, and is then repeated. */
void participant_leave_gaps(struct executor *ex);
/* False from the beginning of a trial until `finish`. */
bool participant_takes_merges(struct executor *ex);

#endif
