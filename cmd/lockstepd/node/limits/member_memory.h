/* How much data the members can hold. All members apply the same entries, so the data must fit into the voter that may
 * use the least memory. Learners don't count: a new node that is too small must not stop the clients' writes. Each
 * member stores its own bound in the cluster's settings (store/settings.h). So every leader knows the bounds of all
 * members, also of those that are down. While the feature level has no settings, a node knows its own bound only. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMBER_MEMORY_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMBER_MEMORY_H

#include "cmd/lockstepd/node/groups/group.h"

/* Embedded by the node. */
struct member_memory {
    /* private */
    uint64_t id, bytes; /* of this node, for each group */
    uint64_t next_ms;   /* the bound is not stored again before this time */
};

/* This node can hold `bytes` of data in each group (memory_budget_data). */
void member_memory_init(struct member_memory *m, uint64_t id, uint64_t bytes);
/* The smallest bound of a voter of `voting`, and the voter that has it. `first` is the first group, which has the
 * cluster's settings. */
uint64_t member_memory_least(const struct member_memory *m, struct group *first, struct group *voting, uint64_t *id);
/* Call it every 100 ms or so: stores this node's bound if the cluster has another one. `now_ms` is any clock that only
 * goes forward. */
void member_memory_tick(struct member_memory *m, struct group *group, uint64_t now_ms);

#endif
