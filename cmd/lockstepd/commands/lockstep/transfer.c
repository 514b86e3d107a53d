/* LOCKSTEP TRANSFER [node-id]: transfer leadership to another node. Answered when that node leads, or when the transfer
 * has failed. Only the leader can do it; another node names the leader. */
#include <inttypes.h>
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/session/session.h"

/* The replica gives up after two election timeouts; then a new leader may have to be elected. */
#define DEADLINE_TIMEOUTS 5u

struct transfer_wait {
    struct wait wait; /* must be first */
    struct group *group;
    uint64_t to;   /* the target node; 0 means any, until the wait begins */
    uint64_t term; /* the term in which this node led */
};

/* Replies that this node is not the leader, and names the one that is. */
static void refuse_follower(struct call *call, struct group *group)
{
    struct member leader;

    if (member_find(call->session->owner->node, replica_leader(group_replica(group)), &leader)) {
        call_error(call, "ERR this node does not lead: ask node %" PRIu64 " at %s:%u", leader.id, leader.host,
                   leader.port);
    } else {
        call_error(call, ERROR_NO_LEADER_TO_TRANSFER);
    }
}

static void refuse_target(struct call *call, struct group *group, uint64_t to)
{
    struct member member;

    if (to == 0) {
        call_error(call, "ERR no other voter is connected: there is nobody to transfer leadership to");
    } else if (!member_find_in(call->session->owner->node, group, to, &member)) {
        call_error(call, "ERR node %" PRIu64 " is not a member of this cluster", to);
    } else if (!member.voter) {
        call_error(call, "ERR node %" PRIu64 " is not a voter: it can't lead", to);
    } else {
        call_error(call, "ERR node %" PRIu64 " is not connected to this node", to);
    }
}

/* Starts the transfer. Returns false after an error reply if it is refused. */
static bool transfer_begin(struct transfer_wait *w, struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct replica *replica = group_replica(w->group);
    struct replica_info info;

    if (replica_leader(replica) != owner->config->id) {
        refuse_follower(call, w->group);
        return false;
    }
    if (w->to == owner->config->id) {
        call_error(call, "ERR node %" PRIu64 " leads already", w->to);
        return false;
    }
    switch (replica_transfer_by_operator(replica, w->to)) {
    case REPLICA_OK:
        replica_info(replica, &info);
        w->to = info.transfer_to != 0 ? info.transfer_to : w->to;
        w->term = info.term;
        w->wait.deadline_ms = uv_now(owner->loop) + (uint64_t)replica_election_timeout_ms(replica) * DEADLINE_TIMEOUTS;
        return true;
    case REPLICA_CONFIG:
        refuse_target(call, w->group, w->to);
        return false;
    case REPLICA_BUSY:
        call_error(call, ERROR_TRANSFERRING);
        return false;
    default:
        call_error(call, ERROR_LEADER_NOT_READY);
        return false;
    }
}

static void begin_cb(struct wait *wait)
{
    struct call call = wait_call(wait);

    if (!transfer_begin((struct transfer_wait *)wait, &call)) {
        wait_end(wait);
    }
}

static bool answer_cb(struct wait *wait, bool late)
{
    const struct transfer_wait *w = (struct transfer_wait *)wait;
    const struct sessions *owner = wait->session->owner;
    struct call call = wait_call(wait);
    struct replica_info info;

    replica_info(group_replica(w->group), &info);
    const bool leads = info.leader == owner->config->id && info.term == w->term;
    if (leads && info.transfer_to == 0) {
        call_error(&call, ERROR_TRANSFER_FAILED, w->to);
    } else if (!leads && info.leader != 0 && info.leader == w->to) {
        call_status(&call, "OK node %" PRIu64 " leads term %" PRIu64, info.leader, info.term);
    } else if (!leads && info.leader != 0) {
        call_error(&call, "ERR node %" PRIu64 " was elected instead of node %" PRIu64, info.leader, w->to);
    } else if (late) {
        call_error(&call, ERROR_TRANSFER_OPEN);
    } else {
        return false;
    }
    return true;
}

void run_lockstep_transfer(struct call *call)
{
    int64_t to = 0;

    if (call->argc > 3) {
        reply_wrong_arity(call->out, "lockstep|transfer");
    } else if (call->argc == 3 && (!arg_integer(call->argv[2], &to) || to <= 0)) {
        call_error(call, "ERR the node id must be a number from 1");
    } else {
        struct transfer_wait *w = calloc(1, sizeof *w);
        if (w == NULL) {
            call_error(call, ERROR_NO_MEMORY);
            return;
        }
        w->group = call->group;
        w->to = (uint64_t)to;
        w->wait = (struct wait){
            .begin = begin_cb, .answer = answer_cb, .release = wait_free, .deadline_ms = WAIT_NO_DEADLINE};
        session_wait(call->session, &w->wait);
    }
}
