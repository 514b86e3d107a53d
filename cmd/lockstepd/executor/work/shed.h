/* Inside the executor: charges the command that is being executed to the node's account (util/account.h), and sheds its
 * reply if it takes too much. A read is given up then. A write is applied in any case, and loses only its reply. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_SHED_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_SHED_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/util/account.h"
#include "store/reply_record.h"

struct shed {
    /* public */
    struct store_reply *sink; /* the reply sink of work.request; may be NULL */
    struct reply_tee *tee;    /* what the store writes to instead, if this replica keeps the reply for a lost tunnel */
    struct account_claim claim;
    /* private */
    const struct store_reply_ops *ops; /* the store's sink's real ops while it discards; NULL: the reply was not shed */
};

/* Call it while work.request, or a record with a tee, takes long. Returns true if the request's reply was shed, now or
 * before. */
bool shed_check(struct executor *ex, uint64_t now_us);
void shed_finish(struct executor *ex, const struct exec_request *request);
/* Call after the request was executed; NULL for a record of another node. If its reply was shed, the sink gets an error
 * instead. */
static inline void shed_end(struct executor *ex, const struct shed *shed, const struct exec_request *request)
{
    if (shed->claim.due_us != 0) {
        shed_finish(ex, request);
    }
}

#endif
