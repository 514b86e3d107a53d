/* Moves slots from this shard to another one, while this node leads (docs/internals/SHARDS.md). The source drives a
 * move; the target only executes the commands of store/slots.h. Loop thread only.
 *
 * It offers a service (calls.h):
 *
 *   shard.move TARGET SLOTS    replies the epoch once the move has begun, or an error. It ends by itself */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_MOVE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_MOVE_H

#include "cmd/lockstepd/node/shards/shards.h"

#define MOVE_SERVICE "shard.move"
#define MOVE_REASON_BYTES 192u
/* Prefix of the abort reason if a move was aborted because of clock skew. */
#define MOVE_CLOCKS_APART "the cluster times of the two shards differ"

struct mover;

/* Statistics of the moves that this node has run as a leader. For the current move, see store_move. */
struct move_stats {
    uint64_t given, aborted, bytes_sent; /* totals since the node started */
    uint64_t pause_us;                   /* the time from `freeze` to `open` in the last move */
    /* The size and progress of the move that this node is sending, or 0 if there is none. */
    uint64_t move_bytes, move_bytes_sent;
    /* The epoch and the reason of the last move that was aborted. */
    uint64_t aborted_epoch;
    char aborted_why[MOVE_REASON_BYTES];
};

/* Attaches a mover to the group's `shards`, which owns and frees it. Returns NULL if memory runs out. */
struct mover *mover_attach(struct shards *shards);
const struct move_stats *mover_stats(const struct mover *mover);

#endif
