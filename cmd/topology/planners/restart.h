/* The one way in which jobs restart nodes: check the quorums, record the node, ask it, wait for its next process, and
 * wait until it has caught up. No timeout ends a wait: only the operator can give a node up. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_RESTART_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_RESTART_H

#include "cmd/topology/planners/planner.h"

/* Sends a command that may restart the node, and returns the answer. Returns NULL if the node may not restart now; the
 * job then says why. */
const struct answer *restart_ask(struct plan *plan, uint64_t node, const char *const *words);
/* True if the operator has declared the node lost, or it was removed. Without a leader, a removal is not certain. */
bool restart_is_given_up(const struct plan *plan, uint64_t node);
/* Waits for a node that is down or whose disk hangs, and advises how to give it up. `why` is appended to the message
 * "node N does not answer". */
enum plan_result restart_await_node(struct plan *plan, enum job_reason reason, uint64_t node, const char *why);
/* True unless the job still waits for a restarted node, which its text then says. Planners run only after that wait. */
bool restart_is_over(struct plan *plan);
/* True if the nodes that were up at first answer, with current copies of the groups for which `is_awaited` holds.
 * Otherwise the job names a node that does not. */
bool restart_is_calm(struct plan *plan, bool (*is_awaited)(const struct plan *plan, const struct node_group *said));

#endif
