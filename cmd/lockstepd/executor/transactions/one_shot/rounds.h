/* Inside the executor: the group commit of one-shot batches. A *round* is one log entry with the `finish` and `prepare`
 * records of all branches that are ready. If a lane commits at that moment, they are added to its entry.
 *
 * A batch without requests keeps the round's place in the queue of writes. Writes that are behind it have been checked
 * against the claims of the frames that it runs. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_ROUNDS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_SHOT_ROUNDS_H

#include "cmd/lockstepd/executor/writes/batch.h"

struct rounds {
    struct exec_batch *next; /* the placeholder batch of the next round, or NULL if it has none */
};

/* Puts a lane's batch into the queue of writes, for a pass. */
void rounds_enqueue(struct executor *ex, struct exec_batch *batch);
/* True if this batch is a round that need not wait for the entries in flight. */
bool rounds_may_skip_drain(const struct exec_batch *batch);
/* Adds the records of the branches. Call it on the scripts' stack, for a round or after a lane's commit. */
void rounds_fill(struct executor *ex, struct store_batch *entry);

/* --- Events (state.h) --------------------------------------------------------------------------------------------- */

void rounds_poll(struct executor *ex);
void rounds_batch_ends(struct exec_batch *batch, bool is_freed);

#endif
