/* Inside the executor: a leader as a participant in one-shot batches. Its part of one batch is a *branch*.
 *
 *   TXN_CLAIM --> CLAIMING --TXN_PREPARE--> HAS_FRAME --a round runs the frame--> PREPARING --applied--> vote
 *                        TXN_PREPARE -----------^
 *
 * A branch ends with its answer, or when its batch is decided. Finishing is independent of branches: whoever leads
 * with a prepared batch asks its coordinator for the outcome. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_BRANCHES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_BRANCHES_H

#include "cmd/lockstepd/executor/transactions/frames.h"
#include "cmd/lockstepd/executor/writes/batch.h"

/* What a participant knows of one source (store/prepared.h). */
struct source_outcome {
    uint64_t term; /* this shard's term when the report came; a shard's number may be reused in a later term */
    struct store_batch_id horizon, committed;
    bool is_doubted;
    uint64_t reported_us;
    struct store_batch_id prepared; /* the batch that the two times are about */
    uint64_t ask_us, finish_us;
    bool was_slow; /* its last batch has held its locks for long */
};

struct branches {
    struct list all;
    uint64_t held_digest;   /* the digest of the ids of the prepared batches, as of the last entry */
    uint64_t dropped_index; /* the applied index when a branch has last timed out */
    struct source_outcome sources[STORE_BATCH_SOURCES];
};

void branches_init(struct branches *branches);
/* True if the coordinator has reported this one-shot batch as decided. */
bool branches_is_decided(const struct executor *ex, struct store_batch_id id);
/* True if batches of this source keep their locks for long, as far as this shard can tell. */
bool branches_is_slow(const struct executor *ex, unsigned source);
/* Returns how long the oldest frame has waited to be logged, or its batch to be finished, or 0 if there is none. */
uint64_t branches_oldest_ms(const struct executor *ex);

/* --- For rounds.h ------------------------------------------------------------------------------------------------- */

/* Lets the next round run the frames whose claims are granted. All writes in the queue must go before that round. */
void branches_admit(struct executor *ex);
enum branches_work { BRANCHES_IDLE, BRANCHES_FINISH, BRANCHES_NEW_FRAMES, BRANCHES_ADMITTED_FRAMES };
/* The highest kind of work that there is for a round. */
enum branches_work branches_work(const struct executor *ex);
/* On the scripts' stack, between speculations: adds `finish` for the decided batches. If `runs_frames`, it then runs
 * the admitted frames, and adds their `prepare`. The entry is that of `carrier`. */
void branches_fill(struct executor *ex, struct exec_batch *carrier, struct store_batch *entry, bool runs_frames);
/* Call on the stack that applies entries, when the carrier is applied. The call pauses. */
void branches_vote(struct executor *ex, const struct exec_batch *carrier);
void branches_carrier_ends(struct executor *ex, const struct exec_batch *carrier);

/* --- Events (state.h) --------------------------------------------------------------------------------------------- */

/* Handles a coordinator's frame. Returns false if the frame is malformed. */
bool branches_receive(struct executor *ex, uint64_t node, const struct txn_head *head, struct iovec body);
void branches_link_lost(struct executor *ex, unsigned shard, uint64_t node);
void branches_directory_changed(struct executor *ex);
void branches_dataset_changed(struct executor *ex);
void branches_poll(struct executor *ex);
void branches_free(struct executor *ex);

#endif
