/* Inside the executor: a leader as the coordinator of one-shot batches. Each *lane* runs one batch at a time
 * (attempt.h), and collects the next one meanwhile. A request takes the slow lane if it names a shard or a slot that
 * has lately kept the fast lane waiting. So a slow shard delays only the requests that need it.
 *
 * All unfinished requests of a session are in one batch, which keeps their order. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_LANES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_LANES_H

#include "cmd/lockstepd/executor/transactions/one_shot/attempt.h"

enum { LANE_FAST, LANE_SLOW, LANES };
/* The fast lane waits for 1/LANE_FAST_PART of an election timeout. */
#define LANE_FAST_PART 8u

/* A batch with what is known of its requests. */
struct lane_batch {
    struct exec_batch *batch; /* the batch, or NULL if there is none */
    struct slot_set slots;    /* the slots that the requests name, in all shards */
    uint64_t rules;           /* the value of lanes_rules when the batch began */
};

struct txn_lane {
    unsigned number;
    struct lane_batch open, running;
    struct attempt attempt;
};

struct lanes {
    struct txn_lane at[LANES];
    uint64_t declines_until_us; /* until then, requests go to the first shard */
    /* These record which shards and slots have kept a lane waiting. */
    bool is_slow[STORE_SHARDS_MAX];
    struct slot_set slow_slots[2]; /* the marks of the slow lane's present batch, and of the one before */
    uint64_t slow_until_us;        /* when the marks expire, or 0 if there are none */
    uint64_t n_marks;
};

void lanes_init(struct lanes *lanes);
/* Returns why a request with EXEC_REACH_ONE_SHOT can't join a batch now, or EXEC_UNDECIDED. */
enum exec_outcome lanes_check(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Adds a request that lanes_check has passed. Returns as batch_add does. */
enum store_status lanes_add(struct executor *ex, struct exec_request *request, const struct store_request *input)
    __attribute__((warn_unused_result));
/* True if a lane has requests. */
bool lanes_are_busy(const struct lanes *lanes);

/* --- For attempt.h ------------------------------------------------------------------------------------------------ */

/* Returns a number that changes with any state that the lane's requests were checked against, and that their
 * speculation does not check. */
uint64_t lanes_rules(const struct executor *ex, const struct txn_lane *lane);
/* The shard that owns the slot, as far as this node knows. */
unsigned lanes_owner(const struct executor *ex, unsigned slot);
/* Requests with this slot take the slow lane from now on; with KEY_SLOTS, all requests for the shard do.
 * Call it while the lane waits. The fast lane's requests are sorted again as soon as they are of several sessions. */
void lanes_mark_slow(struct executor *ex, const struct txn_lane *lane, unsigned shard, unsigned slot);
/* True if the batch's first `n` requests are not all of one session. */
bool lanes_has_several_sessions(const struct exec_batch *batch, unsigned n);
void lanes_decline_for_a_while(struct executor *ex);

/* --- Events (state.h) --------------------------------------------------------------------------------------------- */

void lanes_poll(struct executor *ex);
void lanes_batch_ends(struct exec_batch *batch, bool is_freed);
/* Call when this node no longer leads, and its queue of writes is empty. */
void lanes_route_again(struct executor *ex);

#endif
