/* LOCKSTEP DROP index [ACCEPT-DATA-LOSS]: go on without a request that no node can apply (consensus/integrity/stall.h).
 * Answered when the drop is committed. */
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/integrity/stall.h"

struct drop_wait {
    struct wait wait; /* must be first */
    struct group *group;
    uint64_t index, term; /* the log entry that records the drop */
};

/* No deadline is needed: a leader that can't commit steps down. */
static bool answer_cb(struct wait *wait, bool late)
{
    const struct drop_wait *w = (struct drop_wait *)wait;
    struct call call = wait_call(wait);
    struct replica_info info;

    replica_info(group_replica(w->group), &info);
    if (late || info.term != w->term || info.role != REPLICA_LEADER) {
        call_error(&call, ERROR_UNKNOWN);
    } else if (info.commit >= w->index) {
        call_ok(&call);
    } else {
        return false;
    }
    return true;
}

void run_lockstep_drop(struct call *call)
{
    const bool accepts_loss = call->argc == 4 && arg_is(call->argv[3], "accept-data-loss");
    char why[REPLICA_WHY_MAX];
    int64_t first;

    if (call->argc != 3u + accepts_loss || !arg_integer(call->argv[2], &first)) {
        call_syntax_error(call);
        return;
    }
    struct drop_wait *w = wait_new_for(call, sizeof *w);
    if (w == NULL) {
        return;
    }
    w->group = call->group;
    w->term = group_term(call->group);
    w->index = replica_drop(group_replica(call->group), (uint64_t)first, accepts_loss, why);
    w->wait.answer = answer_cb;
    if (w->index != 0) {
        session_wait(call->session, &w->wait);
    } else {
        call_error(call, "ERR nothing was dropped: %s", why);
        wait_free(&w->wait);
    }
}
