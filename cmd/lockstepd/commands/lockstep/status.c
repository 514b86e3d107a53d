/* LOCKSTEP STATUS. With SHARDS it is LOCKSTEP SHARD STATUS, for users who may not change shards. With HOLD the node
 * promises that no job restarts it soon (control/jobs/hold.h). With PERMIT it takes its permit to stop. */
#include "cmd/lockstepd/metrics/status.h"

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/commands/stop.h"
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

void run_lockstep_shard(struct call *call);

static void run_hold(struct call *call)
{
    const struct sessions *owner = call->session->owner;

    if (!sessions_restarts(owner) && !permit_is_leaving(&owner->services->control->permit) &&
        hold_promise(&owner->services->control->jobs->hold, uv_now(owner->loop))) {
        call_ok(call);
    } else {
        call_error(call, ERROR_CHANGE_LATER, "a job is about to restart this node");
    }
}

static void permit_reply_cb(struct call *call, bool is_held)
{
    if (is_held) {
        call_ok(call);
    } else {
        call_error(call, ERROR_CHANGE_LATER, "another node has the permit to stop");
    }
}

static void run_permit(struct call *call)
{
    const struct sessions *owner = call->session->owner;

    if (permit_is_overused(&owner->services->control->permit, owner)) {
        call_error(call, ERROR_CHANGE_LATER,
                   "this node has not used its permit to stop, so others go first for up to 150 seconds");
    } else {
        stop_wait_for_permit(call, permit_reply_cb);
    }
}

void run_lockstep_status(struct call *call)
{
    const struct sessions *owner = call->session->owner;

    if (call->argc == 3 && arg_is(call->argv[2], "hold")) {
        run_hold(call);
    } else if (call->argc == 3 && arg_is(call->argv[2], "permit")) {
        run_permit(call);
    } else if (call->argc != 3 || !arg_is(call->argv[2], "shards")) {
        status_reply(call);
    } else if (owner->permissions->users_unknown || replica_is_loading(group_replica(owner->first_group))) {
        call_error(call, ERROR_LOADING);
    } else {
        const struct iovec *given = call->argv, argv[] = {given[0], {(void *)(uintptr_t) "shard", 5}, given[1]};
        call->argv = argv;
        run_lockstep_shard(call);
        call->argv = given;
    }
}
