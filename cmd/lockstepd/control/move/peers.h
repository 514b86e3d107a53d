/* Inside the mover: a merge group waits for the other regions before it freezes, so that all hand over their slots at
 * about the same time (docs/internals/MERGE_MOVES.md). Safety does not depend on this. Reads the local replicas. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_PEERS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_PEERS_H

#include "cmd/lockstepd/node/shards/shards.h"

struct move_peers {
    bool may_freeze;
    struct group *missed; /* a merge group that is out of reach or lacks the move; NULL: none that matters */
};

/* For the move that the group of `shards` sends. A group that does not merge may always freeze. */
struct move_peers move_peers_check(struct shards *shards);

#endif
