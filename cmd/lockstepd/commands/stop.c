/* SHUTDOWN, and waiting for the permit to stop. */
#include "cmd/lockstepd/commands/stop.h"

#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/waiting/wait.h"

#define POLL_MS 5u
#define ERROR_NEEDED                                                                                                   \
    "ERR The cluster has no majority without this node. Start the others and let them catch up, or add FORCE"

struct permit_wait {
    struct wait wait;
    void (*done)(struct call *call, bool is_held);
    bool has_asked;
};

static void poll_cb(struct wait *wait)
{
    struct permit_wait *w = (struct permit_wait *)wait;
    struct sessions *owner = wait->session->owner;
    struct permit *permit = &owner->services->control->permit;

    if (!w->has_asked) {
        w->has_asked = true;
        permit_ask(permit, owner);
    }
    if (permit->state == PERMIT_ASKING) {
        wait_park_for(wait, POLL_MS, false);
        return;
    }
    struct call call = wait_call(wait);
    w->done(&call, permit->state == PERMIT_HELD);
    wait_end(wait);
}

void stop_wait_for_permit(struct call *call, void (*done)(struct call *call, bool is_held))
{
    struct permit_wait *w = wait_new_for(call, sizeof *w);

    if (w != NULL) {
        w->done = done;
        w->wait.run = poll_cb;
        session_wait(call->session, &w->wait);
    }
}

/* True if this node knows that each group has a majority without it. A connected voter may hang, or still be
 * loading. */
static bool is_dispensable(struct sessions *owner)
{
    struct node *node = owner->node;

    for (unsigned g = 0; g < node_groups(node); g++) {
        struct replica_info info;
        unsigned voters = 0, others = 0;
        replica_info(group_replica(node_group(node, g)), &info);
        for (unsigned i = 0; i < info.n_servers; i++) {
            voters += info.servers[i].voter;
            others += info.servers[i].voter && info.servers[i].id != info.id && info.peers[i].connected &&
                      overview_can_commit(owner, info.servers[i].id);
        }
        if (others <= voters / 2) {
            return false;
        }
    }
    return true;
}

/* Stops the node without a reply. Acknowledged writes are durable whatever option SHUTDOWN was given. */
static void shut_down(struct call *call)
{
    node_log(call->session->owner->node, 1, "SHUTDOWN by %s", conn_peer_name(call->session->conn));
    session_pause(call->session, SESSION_PAUSE_CLOSING);
    call->session->owner->hooks.stop(call->session->owner->hooks.stop_ctx);
}

static void shut_down_cb(struct call *call, bool is_held)
{
    struct sessions *owner = call->session->owner;

    if (is_held && is_dispensable(owner)) {
        shut_down(call);
    } else {
        permit_return(&owner->services->control->permit, owner);
        call_error(call, ERROR_NEEDED);
    }
}

/* FAILOVER changes nothing: a leader that stops always hands leadership over. */
void run_shutdown(struct call *call)
{
    bool save = false;
    bool nosave = false;
    bool safe = false;
    bool force = false;
    for (unsigned i = 1; i < call->argc; i++) {
        save |= arg_is(call->argv[i], "save");
        nosave |= arg_is(call->argv[i], "nosave");
        safe |= arg_is(call->argv[i], "safe");
        force |= arg_is(call->argv[i], "force");
        if (arg_is(call->argv[i], "abort") && call->argc == 2) {
            call_error(call, "ERR No shutdown in progress.");
            return;
        }
        bool known = arg_is(call->argv[i], "save") || arg_is(call->argv[i], "nosave") || arg_is(call->argv[i], "now") ||
                     arg_is(call->argv[i], "force") || arg_is(call->argv[i], "safe") ||
                     arg_is(call->argv[i], "failover");
        if (!known) {
            call_syntax_error(call);
            return;
        }
    }
    if (save && nosave) {
        call_syntax_error(call);
        return;
    }
    if (!safe || force) {
        shut_down(call);
    } else if (!is_dispensable(call->session->owner)) {
        call_error(call, ERROR_NEEDED);
    } else {
        stop_wait_for_permit(call, shut_down_cb);
    }
}
