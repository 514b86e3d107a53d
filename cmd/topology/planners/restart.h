/* The one way in which jobs restart nodes: check the quorums, record the node, ask it, wait for its next process, and
 * wait until it has caught up. No timeout ends a wait: only the operator can give a node up. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_RESTART_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_RESTART_H

#include "cmd/topology/planners/planner.h"

/* Sends a command that may restart the node. NULL: it may not restart now, and the job says why. */
const struct answer *restart_ask(struct plan *plan, uint64_t node, const char *const *words);
/* True if the operator has declared the node lost, or it was removed. Without a leader, a removal is not certain. */
bool restart_is_given_up(const struct plan *plan, uint64_t node);
/* Waits for a node that is down or whose disk hangs, and advises how to give it up. `why` continues that sentence. */
enum plan_result restart_await_node(struct plan *plan, enum job_reason reason, uint64_t node, const char *why);
/* False: the recorded node is not back, and the job says so. Planners run only afterwards. */
bool restart_is_over(struct plan *plan);
/* True if the nodes that were up at first answer, with current copies of the groups for which `is_awaited` holds.
 * Otherwise the job names a node that does not. */
bool restart_is_calm(struct plan *plan, bool (*is_awaited)(const struct plan *plan, const struct node_group *said));

#endif
