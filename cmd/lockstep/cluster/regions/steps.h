/* For commands that change a cluster in several steps, and restart no node. Each step polls the nodes, and derives the
 * next action from their replies. So such a command can be interrupted, and run again. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_STEPS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_STEPS_H

#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/cluster/view/view.h"
#include "cmd/topology/planners/planner.h"

/* Polls all nodes. `view` and `regions` must hold the last answers, or zeros. On failure, `text` says why. */
bool steps_refresh(const struct seeds *seeds, unsigned timeout_ms, struct cluster_view *view, struct regions *regions,
                   char text[LEADER_REPLY_MAX]);

/* Takes steps until one is DONE or REFUSED, or `text` has stayed the same for `wait_s` seconds. Each step writes to
 * `text` what it waits for, which is printed when it changes. Returns what the last step has returned. */
enum plan_result steps_run(enum plan_result (*step)(void *ctx), void *ctx, const char *text, unsigned wait_s);

#endif
