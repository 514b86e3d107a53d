/* Decides whether a cluster keeps its quorums without a given node. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_QUORUM_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_QUORUM_H

#include "cmd/lockstep/cluster/view/view.h"

enum quorum_result {
    QUORUM_SPARES, /* the node can go, or waiting can't help: the group has no majority, or needs all voters */
    QUORUM_NEEDS,  /* other voters are down, lagging, repairing their logs or being replaced */
    QUORUM_UNKNOWN /* the result depends on nodes that may run but report no status, or on unknown members */
};

/* Checks whether any group would lose its majority without node `id`. Afterwards the view is that of the last group
 * (one_group.h), or of the group that may need the node. Nodes that lag are asked again. */
enum quorum_result quorum_check(struct cluster_view *view, uint64_t id, unsigned timeout_ms);

/* True if a replacement has removed the old node, and is not finished. The new one may have no vote yet. */
bool quorum_lacks_voter(const struct cluster_view *view);

#endif
