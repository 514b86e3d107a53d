/* Inside the executor: the leader logs steps (store/overdue.h) for keys that requests need before expiry has reached
 * them. Each entry gets a bounded number, and meanwhile only these requests wait, as EXEC_BACKLOG:
 *
 *   a linearizable read   for any overdue hold or refusal, since a release writes to the journal; and with
 *                         COMMAND_INSPECTS for any overdue field
 *   a write               if it would have to take more than store_budgets.backlog_steps for them
 *   a request in a trial  the same, but the steps of retention count, too */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RECLAIM_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_RECLAIM_H

#include "cmd/lockstepd/executor/writes/batch.h"

struct reclaims {
    /* public, read only */
    bool is_needed;       /* false: no request has to wait, so the next four functions need not be called */
    struct list keys;     /* for which requests wait; the next to get steps is first */
    uint64_t progress_us; /* when steps were last applied, or the first key was added */
    /* private */
    unsigned n_keys;
    unsigned steps;    /* that are submitted */
    uint64_t batch_ms; /* cluster time of the batch that was checked last; 0: an entry was applied since */
};

/* At the leader: EXEC_BACKLOG, or EXEC_UNDECIDED if the request may go on. */
enum exec_outcome reclaims_judge(struct executor *ex, struct exec_request *request, const struct store_request *in);
/* At any node: true if a linearizable read must go to the leader's reclaims_judge. */
bool reclaims_hold_up_read(struct executor *ex, const struct store_request *in);
/* At any node, before a read that has waited is answered: entries may have advanced the time. EXEC_UNDECIDED: go on. */
enum exec_outcome reclaims_judge_answer(struct executor *ex, struct exec_request *read, const struct store_request *in);
/* A rider can't wait once its entry is proposed, so it is judged by that entry's time. True: it must leave its batch.
 */
bool reclaims_hold_up_rider(struct executor *ex, struct exec_request *rider);

/* For the batch that is proposed next, which it may seal. True: a backlog has become due since one of its requests was
 * judged, and the batch must be built again (rerun.h). */
bool reclaims_hold_up_batch(struct executor *ex, struct exec_batch *batch);
/* As store_script_host.has_backlog. `request` is NULL at a participant. */
bool reclaims_take_backlog(struct executor *ex, const struct exec_request *request, unsigned database,
                           struct iovec name);

/* In each loop iteration while there are keys, before proposing. */
void reclaims_turn(struct executor *ex);
/* An entry was applied, or a snapshot installed. */
void reclaims_content_changed(struct executor *ex);
void reclaims_fini(struct executor *ex);

#endif
