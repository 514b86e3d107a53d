/* Inside the executor: the state of two-phase commit that is not replicated, and the executor's events for it. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_STATE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_STATE_H

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/coordinator.h"
#include "cmd/lockstepd/executor/transactions/blocked_writes.h"
#include "cmd/lockstepd/executor/transactions/one_shot/branches.h"
#include "cmd/lockstepd/executor/transactions/one_shot/lanes.h"
#include "cmd/lockstepd/executor/transactions/one_shot/reservations.h"
#include "cmd/lockstepd/executor/transactions/one_shot/rounds.h"
#include "cmd/lockstepd/executor/transactions/participant.h"
#include "cmd/lockstepd/executor/transactions/transactions.h"

/* Keep-alive frames and repeated questions are sent this many times per election timeout. */
#define TXN_REPEATS 4u
/* An answer may take three commits: `finish`, the waiting writes, and `prepare`. Other shards are kept waiting for a
 * log for this many election timeouts. A log that has stalled stops their writes for that long, once. */
#define TXN_COMMIT_TIMEOUTS 4u

struct transactions {
    struct transaction_links links;
    bool is_stopped;
    uint64_t
        busy_us; /* up to this time, requests waited for an open speculation or a throttle, not for a missing shard */
    struct coordinator coordinator;
    struct participant participant;
    struct blocked_writes blocked_writes;
    struct lanes lanes;
    struct claims claims;
    struct reservations reservations;
    struct rounds rounds;
    struct branches branches;
};

static inline bool transactions_are_on(const struct executor *ex)
{
    return ex->ownership.is_sharded && ex->transactions != NULL && !ex->transactions->is_stopped && !ex->stopping &&
           store_is_sharded(ex->config.store);
}

static inline uint64_t txn_bit(unsigned shard)
{
    return UINT64_C(1) << shard;
}

/* The lowest shard of a set that is not empty. */
static inline unsigned txn_first(uint64_t shards)
{
    return (unsigned)__builtin_ctzll(shards);
}

static inline uint64_t txn_timeout_us(const struct executor *ex)
{
    return (uint64_t)ex->config.election_timeout_ms * 1000;
}

/* The time at which a peer times out that has to receive, run and log `bytes` from now on. */
uint64_t txn_deadline_us(const struct executor *ex, size_t bytes);
/* Returns true TXN_REPEATS times per election timeout, and at once if `*next_us` is 0. Sets the next wake-up. */
bool txn_repeat_is_due(struct executor *ex, uint64_t *next_us);
/* True if other clients' writes or a move wait for this shard's open speculation. */
bool txn_blocks_work(const struct executor *ex);
/* Calls transaction_links.leader. If that returns 0, sending to the result fails. */
uint64_t txn_leader(const struct executor *ex, unsigned shard);
struct shard_node {
    unsigned shard;
    uint64_t node;
};
struct txn_body {
    union txn_times times; /* sent only with txn_head.has_times */
    struct iovec slots;    /* the slots of a one-shot batch */
    struct iovec bytes;
};
bool txn_send(struct executor *ex, unsigned shard, uint64_t node, struct txn_head head, struct txn_body body);

/* True if transactions_poll must be called. What was begun also has to end after the cluster has become one shard. */
static inline bool transactions_need_poll(const struct executor *ex)
{
    return ex->ownership.was_sharded && ex->transactions != NULL;
}
/* Call it in each loop iteration, after parked requests were routed and before proposing. */
void transactions_poll(struct executor *ex);
/* Call it after an entry was applied or a snapshot installed, while transactions are on. */
void transactions_dataset_changed(struct executor *ex);
/* These two are for a batch with exec_batch.is_shared. The first runs on the stack that applies entries, and pauses. */
void transactions_batch_applied(struct exec_batch *batch);
/* Call when the batch is about to be freed (`is_freed`), or when its speculation is void. */
void transactions_batch_ends(struct exec_batch *batch, bool is_freed);
void transactions_free(struct executor *ex);

#endif
