/* This process as an applicant. A node that has joined, and has no data yet, links to no member until the cluster has
 * checked its options. A restart may change those, so the verdict names a process, and is never stored. Loop thread
 * only, or before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_NEWCOMER_H
#define LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_NEWCOMER_H

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/links/hello.h"

#define NEWCOMER_REFUSAL "the node that it dials is new, and waits for its admission by the leader"

/* The cluster has admitted this process. */
void newcomer_admit(void);
bool newcomer_waits(struct group *first);
/* Must the sender of this hello wait for the admission? Not if it has met this node, or its version checks nobody. */
bool newcomer_refuses(struct group *first, const struct hello *hello);

#endif
