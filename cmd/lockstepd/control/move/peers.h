/* Inside the mover: a merge group waits for the other regions before it freezes, so that all hand over their slots at
 * about the same time (docs/internals/MERGE_MOVES.md). Safety does not depend on this. Reads the local replicas. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_PEERS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_PEERS_H

#include "cmd/lockstepd/node/shards/shards.h"

struct move_peers {
    bool may_freeze;
    struct group *missed; /* a merge group that is unreachable or lacks the move, or NULL if none matters */
};

/* Checks the other regions for the move that the group of `shards` sends. Only a merge group has to wait for them. */
struct move_peers move_peers_check(struct shards *shards);

#endif
