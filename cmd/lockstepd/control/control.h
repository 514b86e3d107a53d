/* The control plane of a node: attaches its parts, and drives those that belong to no single group. The layers below
 * know none of them. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_CONTROL_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_CONTROL_H

#include "cmd/lockstepd/control/permit.h"
#include "cmd/lockstepd/control/prefixes/opening.h"
#include "cmd/lockstepd/control/regions/naming.h"
#include "cmd/lockstepd/session/sessions.h"

struct control {
    /* public, read only */
    struct mover *movers[CONFIG_GROUPS_MAX]; /* one for each group (move/move.h) */
    struct balancer *balancer;               /* balancer/balancer.h */
    struct job_runner *jobs;                 /* jobs/runner.h */
    /* public */
    struct permit permit;
    /* private */
    struct sessions *sessions;
    struct node *node;
    struct shards_module module;
    struct naming naming;
    struct openings openings;
};

/* Attaches all parts to the node's shards, which stop and free them. Returns NULL if memory runs out. */
struct control *control_attach(struct sessions *sessions);
/* Call it at the end of each loop iteration, before the groups merge and propose. */
void control_iteration_end(struct control *control);
/* Call every second. If this node's region was lost, restarts the node so that it replicates the new groups. */
void control_follow_new_groups(struct sessions *sessions);

#endif
