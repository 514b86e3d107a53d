#include "cmd/lockstepd/commands/users/login.h"

#include "base/levels.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/waiting/rerun.h"
#include "store/request_ids.h"

/* How long a login waits for this node's replica to be known as current, which needs a leader. After that the node
 * decides by the users that it has. */
#define WAIT_MS_MAX 1000u

static bool is_ready(struct sessions *owner, uint64_t since_us)
{
    const bool ready = replica_fresh_us(group_replica(owner->first_group)) >= since_us;

    permissions_sync_users(owner->permissions);
    return ready;
}

bool login_waits(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct replica *replica = group_replica(owner->first_group);
    const struct rerun_condition again = {
        .is_ready = is_ready, .since_us = group_now_us(owner->first_group), .ms_max = WAIT_MS_MAX};

    return !replica_is_loading(replica) && replica_fresh_us(replica) < again.since_us && rerun_later(call, &again);
}

/* A leader with node sessions answers a read only if it has the same rules for the user as this node. */
static void leader_answered(struct wait *wait, struct reply_view *reply)
{
    struct session *s = wait->session;
    const uint32_t logins = s->login.changes;

    if (wait->outcome == EXEC_STALE_USER) {
        wait_pass_on(wait, reply);
        return;
    }
    wait_run_again(wait);
    if (s->login.changes != logins && reply->first.kind != REPLY_ERROR &&
        replica_feature_level(group_replica(s->first.group)) >= LEVEL_REQUEST_IDS) {
        permissions_confirm(s);
    }
    wait_end(wait);
}

struct login {
    struct wait wait; /* must be first */
    struct exec_user user;
};

static void ask_cb(struct wait *wait)
{
    static const struct iovec dbsize = {(void *)"DBSIZE", 6};

    wait->session->at = &wait->session->first;
    wait_ask(wait, &(struct wait_request){.reader = leader_answered,
                                          .argv = &dbsize,
                                          .argc = 1,
                                          .is_internal_read = true,
                                          .is_linearizable = true,
                                          .user = ((struct login *)wait)->user});
}

bool login_asks_leader(struct call *call, struct iovec name, struct iovec password)
{
    struct sessions *owner = call->session->owner;
    const struct acl_user *user = acl_users_find(&owner->permissions->users, name);

    if (call->in_exec || call->is_last_try || user == NULL || user->revision == 0 ||
        !permissions_may_be_old(owner->permissions) || !executor_has_leader(owner->executor) ||
        !acl_user_check_password(user, password)) {
        return false;
    }
    if (autonomy_group(owner->node) != NULL) {
        return login_waits(call); /* the region may just have been cut off, and a read would wait for long */
    }
    struct login *login = wait_new(call->session, sizeof *login, call->argv, call->argc);
    if (login != NULL) {
        login->user = permissions_version(owner->permissions, user);
        login->wait.run = ask_cb;
        login->wait.is_not_yet_blocked = true;
        session_wait(call->session, &login->wait);
    }
    return login != NULL;
}
