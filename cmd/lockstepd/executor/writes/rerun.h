/* Inside the executor: prepares a batch to run again after its speculation has failed (store/cross.h). The request that
 * caused the failure leaves the batch, and so do all that are blocked now. Unless such a request is refused for good,
 * its session's later requests leave their batches too, since they would overtake it. The same mechanism lets other
 * writes pass the backlog of an overloaded coordinator, or scripts that cost more than was estimated. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RERUN_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RERUN_H

#include "cmd/lockstepd/executor/writes/batch.h"
#include "store/cross.h"

/* Rebuild the queued batches after the oldest one has failed. No batch may be open. Frees batches that become empty. */
void rerun_prepare(struct executor *ex, const struct store_failure *failure);

/* RERUN_ALL takes scripts, and writes that have reserved memory: that stays with the batch that was split.
 * RERUN_CLIENTS also takes plain writes. */
enum rerun_scope { RERUN_CROSS_SHARD, RERUN_ALL, RERUN_CLIENTS, RERUN_LANE };
/* Call when no speculation runs and no batch is open. The requests in `scope` leave their batches and are routed again,
 * so they queue up after the other writes and are checked against their effects. Sessions keep their order, except
 * that those with an entry in flight come last. */
void rerun_requeue(struct executor *ex, enum rerun_scope scope);
/* Like rerun_requeue, for all requests of a one-shot batch, which is out of the queue. Frees the batch. */
void rerun_dissolve(struct exec_batch *batch);

#endif
