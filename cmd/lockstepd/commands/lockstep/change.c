#include "cmd/lockstepd/commands/lockstep/change.h"

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/session/session.h"

static void not_leader(struct call *call, struct group *group)
{
    struct sessions *owner = call->session->owner;
    const uint64_t leader = replica_leader(group_replica(group));
    struct member member;

    if (leader != 0 && leader != owner->config->id && member_find(owner->node, leader, &member)) {
        call_error(call, ERROR_NOTLEADER, leader, member.host, member.port);
    } else {
        call_error(call, ERROR_NO_LEADER_READY);
    }
}

void reply_change(struct call *call, struct group *group, enum replica_status status, const char *why)
{
    switch (status) {
    case REPLICA_OK:
        call_ok(call);
        return;
    case REPLICA_NOT_LEADER:
        not_leader(call, group);
        return;
    case REPLICA_BUSY:
        call_error(call, ERROR_CHANGE_LATER, why[0] != '\0' ? why : "a transfer of leadership is in progress");
        return;
    default:
        call_error(call, "ERR %s", why[0] != '\0' ? why : replica_strerror(status));
    }
}
