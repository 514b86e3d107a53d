/* Inside the executor: prepares a batch to run again after its speculation has failed (store/cross.h). The request that
 * caused the failure leaves the batch, and so do all that are blocked now. Unless such a request is refused for good,
 * its session's later requests leave their batches too, since they would overtake it. An overloaded coordinator uses
 * the same mechanism to let other writes pass its backlog. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RERUN_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RERUN_H

#include "cmd/lockstepd/executor/writes/batch.h"
#include "store/cross.h"

/* Rebuild the queued batches after the oldest one has failed. No batch may be open. Frees batches that become empty. */
void rerun_prepare(struct executor *ex, const struct store_failure *failure);
/* Call when the coordinator lags, no speculation runs and no batch is open. Requests that may cross shards leave their
 * batches and are routed again, so they queue up after the other writes and are checked against their effects. Sessions
 * keep their order, except that those with an entry in flight come last. */
void rerun_requeue(struct executor *ex);

#endif
