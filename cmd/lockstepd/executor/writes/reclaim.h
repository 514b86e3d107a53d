/* Inside the executor: a request may need a key whose overdue parts background expiry has not reached yet. The leader
 * then logs expiry ops (store/overdue.h) for that key, a bounded number per entry, and meanwhile only these requests
 * wait, as EXEC_BACKLOG:
 *
 *   a linearizable read   for any overdue hold or refusal, since a release writes to the journal; and with
 *                         COMMAND_INSPECTS for any overdue field
 *   a write               if it would have to take more than store_budgets.backlog_steps for them
 *   a speculated request  the same, but the ops for retention count, too */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RECLAIM_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RECLAIM_H

#include "cmd/lockstepd/executor/writes/batch.h"

struct reclaims {
    /* public, read only */
    bool is_needed;       /* requests may have to wait; unless this is set, callers can skip the next four functions */
    struct list keys;     /* keys that requests wait for; the first gets the next expiry ops */
    uint64_t progress_us; /* when expiry ops were last applied, or the first key was added */
    /* private */
    unsigned n_keys;
    unsigned steps;    /* expiry ops submitted and not yet applied */
    uint64_t batch_ms; /* cluster time of the batch that was checked last; 0: an entry was applied since */
};

/* Checks a request at the leader. Returns EXEC_BACKLOG if it must wait, or EXEC_UNDECIDED if it may go on. */
enum exec_outcome reclaims_check(struct executor *ex, struct exec_request *request, const struct store_request *in);
/* True if a linearizable read must go to the leader's reclaims_check. Any node may call it. */
bool reclaims_block_read(struct executor *ex, const struct store_request *in);
/* Rechecks a waiting read at any node, as entries may have advanced the time. Returns EXEC_UNDECIDED to answer it. */
enum exec_outcome reclaims_check_answer(struct executor *ex, struct exec_request *read, const struct store_request *in);
/* True if a piggybacked read must leave its batch. It can't wait after the proposal, so the entry's time counts. */
bool reclaims_block_piggybacked(struct executor *ex, struct exec_request *piggybacked);

/* Checks the batch that is proposed next, and may seal it. Returns true if expiry work has become due since one of its
 * requests was checked; the batch must then be rebuilt (rerun.h). */
bool reclaims_block_batch(struct executor *ex, struct exec_batch *batch);
/* Implements store_script_host.has_backlog. `request` is NULL at a participant. */
bool reclaims_take_backlog(struct executor *ex, const struct exec_request *request, unsigned database,
                           struct iovec name);

/* Call in each loop iteration while `keys` is not empty, before proposing. */
void reclaims_poll(struct executor *ex);
/* Call after an entry was applied or a snapshot installed. */
void reclaims_dataset_changed(struct executor *ex);
void reclaims_fini(struct executor *ex);

#endif
