/* Evidence that a node which does not answer is not lost. No timeout outweighs it: only the operator can give such a
 * node up. Pure functions of what the other nodes have answered. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_ABSENCE_H
#define LOCKSTEP_TOPOLOGY_REPORT_ABSENCE_H

#include "cmd/topology/report/regions.h"

/* True if most voters of some group don't answer, and no recovery has closed that group. */
bool absence_lacks_voters(const struct cluster_view *view, const struct regions *regions);
/* True if the node has announced a restart, and has not returned. Versions before 0.5.0 announce none. */
bool absence_is_restart(const struct cluster_view *view, uint64_t id);
/* Returns the evidence as a static text that follows "node N", or NULL if there is none or the node answers. `closing`
 * is a group that a recovery is about to close, or NULL. */
const char *absence_explain(const struct cluster_view *view, uint64_t id, const struct node_group *closing);

#endif
