/* The state of this process while it joins a cluster. A joining node that has no data yet links to no member until the
 * cluster has checked its options. A restart may change the options, so the cluster admits one process, and the
 * decision is never stored. Loop thread only, or before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_JOIN_JOINING_NODE_H
#define LOCKSTEP_LOCKSTEPD_NODE_JOIN_JOINING_NODE_H

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/links/hello.h"

#define JOINING_NODE_REFUSAL "the node that it dials is new, and waits for its admission by the leader"

/* Record that the cluster has admitted this process. */
void joining_node_admit(void);
bool joining_node_waits(struct group *first);
/* True if the hello must wait for this node's admission. False if its sender has met this node, or checks no nodes. */
bool joining_node_refuses(struct group *first, const struct hello *hello);

#endif
