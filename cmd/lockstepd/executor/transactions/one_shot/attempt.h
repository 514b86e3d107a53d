/* Inside the executor: takes a lane's batch to its commit. Each *attempt* has an id of its own.
 *
 *   NEW --> CLAIMING --> DUE --a pass makes frames--> VOTING --> DUE --a pass agrees--> COMMITTING
 *    ^          |                                       |         |
 *    +----------+---------------------------------------+---------+  a conflict, a failure, or a wrong guess
 *
 * A pass (store/transcript.h) runs like any batch with scripts (writes/scripts.h), and never waits. Between passes the
 * batch is out of the queue of writes, so the shard's other writes go on. The coordinator's own keys are not locked:
 * the last pass changes them in the entry of the commit.
 *
 * An attempt first claims only this shard's slots, and sends all frames at once. If one meets a lock, it is aborted.
 * The batch's further attempts claim the slots of all their shards in ascending order, and wait for each. While
 * conflicts are frequent, more and more of the following batches do that at once. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_ATTEMPT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_ATTEMPT_H

#include "cmd/lockstepd/executor/transactions/frames.h"
#include "cmd/lockstepd/executor/transactions/one_shot/claims.h"
#include "cmd/lockstepd/executor/writes/batch.h"
#include "store/transcript.h"

enum attempt_stage { ATTEMPT_NEW, ATTEMPT_CLAIMING, ATTEMPT_DUE, ATTEMPT_VOTING, ATTEMPT_COMMITTING };
/* In ascending order of precedence. */
enum attempt_course {
    ATTEMPT_GOES_ON,
    ATTEMPT_RETRIES, /* the same batch gets another attempt */
    ATTEMPT_REROUTES /* all requests are routed again, since some have to wait or to take another way */
};
enum part_state { PART_NONE, PART_CLAIMING, PART_GRANTED, PART_ASKED, PART_FAILED, PART_VOTED };

/* What the coordinator knows of one participant. */
struct attempt_part {
    enum part_state state;
    unsigned slot; /* the slot for which the participant waits, or KEY_SLOTS for none */
    uint64_t node;
    size_t bytes; /* the bytes that the participant was sent */
    uint64_t asked_us, deadline_us;
};

struct attempt {
    /* These members belong to the lane. */
    uint64_t decided;       /* attempts that this process has decided */
    uint64_t doubtful_term; /* a commit of this term was proposed, and its outcome is unknown */
    unsigned backoff;       /* batches that wait for their claims after the next conflict */
    unsigned n_waiting;     /* the batches that still wait for their claims, the present one included */
    /* These members belong to the batch. */
    struct store_transcript transcript;
    uint64_t origin_ms; /* the time of the first pass, from which TTLs count; 0: the transcript is empty */
    unsigned misses;    /* attempts that ended with a wrong guess, or without a common time */
    bool is_queued;     /* the batch is in the queue of writes */
    /* These members belong to this attempt. */
    enum attempt_stage stage;
    enum attempt_course course;
    struct store_batch_id id;
    bool waits, has_sent;
    struct claim claim;               /* the claim on this shard's slots */
    uint8_t shards[STORE_SHARDS_MAX]; /* the shards that have a part */
    uint8_t order[STORE_SHARDS_MAX];  /* the shards whose slots are to be claimed */
    unsigned n_shards, n_order, n_claimed;
    struct attempt_part parts[STORE_SHARDS_MAX];
    struct lifespan answered;    /* the overlap of the votes */
    uint64_t since_us, alive_us; /* when the present wait began; when the participants are next notified */
};

struct txn_lane;

/* Call it in each loop iteration while the lane runs a batch. May free the batch. */
void attempt_advance(struct executor *ex, struct txn_lane *lane);
/* Call when the batch is about to be freed (`is_freed`), or when its pass is void or has produced no entry. */
void attempt_batch_ends(struct executor *ex, struct txn_lane *lane, bool is_freed);

/* --- On the scripts' stack ---------------------------------------------------------------------------------------- */

/* Call it after store_speculation_begin. */
void attempt_begin_pass(struct executor *ex, struct txn_lane *lane);
/* True if the pass should run this request, too. `is_late` says that the pass has cost more than was estimated. */
bool attempt_takes(struct executor *ex, struct txn_lane *lane, const struct exec_request *request, bool is_late);
/* Call after the last request. Returns true if `effects` is the entry of the commit. Otherwise the speculation may have
 * failed (scripts_fail). */
bool attempt_end_pass(struct executor *ex, struct txn_lane *lane, struct store_batch *effects);

/* --- Events (state.h) --------------------------------------------------------------------------------------------- */

void attempt_receive(struct executor *ex, unsigned shard, uint64_t node, const struct txn_head *head,
                     struct iovec body);
void attempt_link_lost(struct executor *ex, unsigned shard, uint64_t node);
/* Asks the leader of a silent shard to report when it is ready. */
void attempt_probe(struct executor *ex, unsigned shard);

#endif
