/* Detects when this node's replica of a group has applied every write that any node had acknowledged or shown at a
 * given instant. A read from the replica is then linearizable. Under a lease or read grant this needs no message;
 * otherwise it takes up to two heartbeats. Owns nothing. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_READ_BARRIER_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_READ_BARRIER_H

#include "cmd/lockstepd/node/groups/group.h"

struct read_barrier {
    /* private */
    uint64_t since_us;
    uint64_t index; /* it is enough to apply this entry; UINT64_MAX: none is known yet */
};

/* Returns a barrier for the present instant. */
struct read_barrier read_barrier_begin(struct group *group);
/* Poll this after each event. Without a quorum the result stays false. */
bool read_barrier_is_passed(struct read_barrier *barrier, struct group *group);

#endif
