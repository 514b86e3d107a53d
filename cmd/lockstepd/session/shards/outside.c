#include "cmd/lockstepd/session/shards/outside.h"

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/waiting/rerun.h"

#define WAIT_ELECTIONS 10u
#define WAIT_MS_MIN 2000u

/* True if a request need not wait any longer to learn whether this shard is in the cluster. A node that has seen its
 * shard being removed needs no leader to know that. */
static bool is_wait_over(struct sessions *owner, uint64_t unused)
{
    (void)unused;
    return !owner->is_outside || shards_is_surely_outside(owner->shards) || confirmation_is_overdue(owner->shards) ||
           owner->redirects->first_shard_contact.port != 0 || executor_is_draining(owner->executor) ||
           (!executor_has_leader(owner->executor) && !executor_awaits_leader(owner->executor));
}

static uint32_t wait_ms(const struct sessions *owner)
{
    const uint32_t ms = WAIT_ELECTIONS * replica_election_timeout_ms(group_replica(owner->first_group));

    return ms > WAIT_MS_MIN ? ms : WAIT_MS_MIN;
}

const char *outside_error(const struct sessions *owner)
{
    if (confirmation_is_overdue(owner->shards)) {
        return ERROR_SHARD_UNCONFIRMED;
    }
    return shards_is_surely_outside(owner->shards) ? ERROR_OUTSIDE : ERROR_CLUSTERDOWN;
}

static bool is_ready_cb(const struct wait *wait)
{
    return is_wait_over(wait->session->owner, 0);
}

static void run_cb(struct wait *wait)
{
    if (is_ready_cb(wait)) {
        dispatch_again(wait);
    } else {
        multi_reject(wait->session, wait->argv[0]);
        wait_fail(wait, ERROR_CLUSTERDOWN);
    }
}

bool outside_defers(struct session *s, struct client_request *request)
{
    if (is_wait_over(s->owner, 0) || !command_needs_data(request->entry) || !dispatch_later(s, request, run_cb)) {
        return false;
    }
    s->wait->is_ready = is_ready_cb;
    s->wait->is_not_yet_blocked = true; /* the client is not blocked */
    s->wait->deadline_ms = uv_now(s->owner->loop) + wait_ms(s->owner);
    return true;
}

const char *outside_refusal(const struct session *s, const struct client_request *request)
{
    return s->owner->is_outside && command_needs_data(request->entry) ? outside_error(s->owner) : NULL;
}

bool outside_defers_or_refuses(struct call *call)
{
    struct sessions *owner = call->session->owner;

    if (!owner->is_outside) {
        return false;
    }
    if (is_wait_over(owner, 0) ||
        !rerun_later(call, &(struct rerun_condition){.is_ready = is_wait_over, .ms_max = wait_ms(owner)})) {
        call_error(call, "%s", outside_error(owner));
    }
    return true;
}
