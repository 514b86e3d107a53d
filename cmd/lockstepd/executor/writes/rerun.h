/* Inside the executor: prepares a batch to run again after its trial has failed (store/cross.h). The request that is to
 * blame leaves the batch, and so do all that have an obstacle now. Unless such a request is refused for good, its
 * session's later requests leave their batches too, since they would overtake it. An overloaded coordinator lets other
 * writes pass its backlog in the same way. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RERUN_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RERUN_H

#include "cmd/lockstepd/executor/writes/batch.h"
#include "store/cross.h"

/* The failure is that of the oldest batch in the queue, and no batch is open. Frees batches that become empty. */
void rerun_prepare(struct executor *ex, const struct store_failure *failure);
/* The coordinator lags, and no trial runs. Requests that may cross shards leave the batches, of which none is open, and
 * are routed again. So they queue up after the other writes, and are judged by whatever those change. Sessions keep
 * their order, except that those with an entry in flight come last. */
void rerun_requeue(struct executor *ex);

#endif
