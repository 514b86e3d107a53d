/* LOCKSTEP INIT: permits a node with `wait-for-init` to bootstrap its cluster (node/bootstrap/bootstrap.h). */
#include "cmd/lockstepd/session/session.h"

void run_lockstep_init(struct call *call)
{
    struct node *node = call->session->owner->node;
    char text[BOOTSTRAP_TEXT_BYTES];
    const enum bootstrap_stage stage = node_bootstrap_stage(node, text);

    if (node_bootstrap(node)->has_data) {
        call_error(call, "ERR this node has data: its cluster exists already");
    } else if (group_is_joined(node_first_group(node))) {
        call_error(call, "ERR this node joins a cluster that exists already");
    } else if (stage < BOOTSTRAP_READY) {
        call_error(call, "ERR %s", text);
    } else {
        if (stage == BOOTSTRAP_READY) {
            node_log(node, LOG_LEVEL_INFO, "founding a new cluster, as `lockstep init` has asked");
        }
        bootstrap_permit(node_bootstrap(node));
        resp_write_status(call->out, "OK");
    }
}
