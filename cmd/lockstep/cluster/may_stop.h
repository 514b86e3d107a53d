/* The requests behind `lockstep status --may-stop`. cmd/topology/quorum.h makes the decision. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_MAY_STOP_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_MAY_STOP_H

#include "cmd/lockstep/cluster/view/view.h"
#include "cmd/topology/quorum.h"

/* Checks whether any group would lose its majority without node `id`. Before the stop is allowed, the other nodes
 * promise that no job restarts them soon (cmd/lockstepd/control/jobs/hold.h). Updates the view with what it learns. */
enum quorum_result may_stop_ask(struct cluster_view *view, uint64_t id, unsigned timeout_ms);
/* Makes the node take its permit to stop (cmd/lockstepd/control/permit.h). If it gets none, prints why and fails. */
bool may_stop_take_permit(const struct cluster_view *view, uint64_t id, unsigned timeout_ms);

#endif
