/* Inside the executor: from commands to log entries. Commands gather in the open batch; full batches wait in a queue,
 * until the replica takes them. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_WRITE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_WRITE_H

#include "cmd/lockstepd/executor/admission/admission.h"
#include "cmd/lockstepd/executor/admission/allowance.h"
#include "cmd/lockstepd/executor/writes/batch.h"
#include "cmd/lockstepd/executor/writes/group_commit.h"
#include "cmd/lockstepd/executor/work/work.h"
#include "store/request_ids.h"

struct writes {
    struct exec_batch *open;    /* the batch that takes further commands, or NULL if there is none */
    struct list queue;          /* full batches, oldest first */
    uint64_t queue_bytes;       /* the size of the open batch and the queued ones */
    struct admission admission; /* decides whether a write may go into the log */
    struct allowance allowance;
    struct group_commit group_commit; /* when the open batch is to be proposed */
    struct store_request_ids stamps;  /* scratch for request_ids.c */
    uint64_t tick_ms;                 /* the timer will fire by this key expiry time; 0: none */
    uint64_t paused_until_us;         /* end of the pause set by executor_pause_writes; 0: none */
    uint64_t rule_changes;            /* how many batches with changes_rules were proposed */
    uint64_t ended_rule_changes;      /* how many of those were applied, or never will be */
    uint64_t followed_rule_changes;   /* ended_rule_changes when the owner last followed the dataset's options */
};

void writes_init(struct executor *ex);
void writes_fini(struct executor *ex);

/* Adds a write command or a transaction to the log, and returns EXEC_TAKEN. Any other result is the reason why the
 * request, which is untouched, can't proceed; with EXEC_NOT_READY it waits for memory. */
enum exec_outcome write_submit(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Propose the batches that are ready, or an empty entry if keys are due to expire. */
void writes_propose(struct executor *ex);
/* Call after losing leadership: requests that were not proposed are routed to the next leader. */
void writes_route_again(struct executor *ex);
/* Split a batch that has left the queue: it keeps its first `n` commands, and the others become the next batch. */
void writes_split(struct executor *ex, struct exec_batch *batch, unsigned n);
/* Queues and returns a batch for a participant's speculation, after all others. Returns NULL if memory runs out. */
struct exec_batch *writes_add_speculation(struct executor *ex);
/* Puts a batch into the queue in front of `before`, or after all writes accepted so far if `before` is NULL. */
void writes_insert(struct executor *ex, struct exec_batch *batch, struct exec_batch *before);
/* Takes a batch that is not running out of the queue. */
void writes_take_back(struct executor *ex, struct exec_batch *batch);
/* Free a batch of the queue that has no requests. */
void writes_withdraw(struct executor *ex, struct exec_batch *batch);
/* Try to propose an empty entry with this time, ahead of the queue. */
void writes_propose_time(struct executor *ex, uint64_t time_ms, unsigned level);
/* True if no entry is in flight or waits to be proposed. */
bool writes_are_idle(const struct executor *ex);

#endif
