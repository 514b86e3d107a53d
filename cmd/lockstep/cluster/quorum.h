/* Whether a cluster can spare a node. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_QUORUM_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_QUORUM_H

#include "cmd/lockstep/cluster/view/view.h"

enum quorum_verdict {
    QUORUM_SPARES, /* also if waiting can't help: the group has no majority anyway, or needs all its voters */
    QUORUM_NEEDS,  /* other voters are down, lagging, repairing their logs or being replaced */
    QUORUM_UNKNOWN /* it depends on nodes that may run, but don't say how they are, or on members that aren't known */
};

/* Would a group lose its majority without node `id`? Afterwards the view is that of the last group (one_group.h), or of
 * the one that may need the node. Nodes that lag are asked again. */
enum quorum_verdict quorum_judge(struct cluster_view *view, uint64_t id, unsigned timeout_ms);

/* True if a replacement has removed the old node, and is not finished. The new one may have no vote yet. */
bool quorum_lacks_voter(const struct cluster_view *view);

#endif
