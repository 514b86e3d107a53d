/* How the target of a move learns of an abort that it has missed (presumed abort).
 *
 * A source remembers a committed move until the target has opened it, but forgets an aborted one if the target is down.
 * So a target asks its source every second, and cancels a move that the source no longer has. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_INQUIRY_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_MOVE_INQUIRY_H

#include "cmd/lockstepd/node/shards/calls.h"

/* The mover embeds this struct. All members are private. */
struct move_inquiry {
    struct shards *shards;
    struct shard_service service;
    unsigned ticks; /* ticks since the move began, or since the source was last asked */
    bool is_calling;
};

/* Registers the service with which a source answers. `inquiry` must live as long as the shards. */
void move_inquiry_init(struct move_inquiry *inquiry, struct shards *shards);
/* The target's side. Call it with each tick while this node leads a group with a table of slots. */
void move_inquiry_tick(struct move_inquiry *inquiry);

#endif
