/* Flow control for all groups of a process together. Entries take memory while they are in flight to a node, at both
 * ends, and while they are read back from disk to be applied. For each destination, the groups share one window of
 * such bytes, and take turns when it is full.
 *
 * One frame may exceed an empty window, and each group may always have a few bytes in flight. What fills a window never
 * depends on another group's progress, so groups can't deadlock. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_WINDOW_H
#define LOCKSTEP_CONSENSUS_ENTRIES_WINDOW_H

#include "consensus/replica.h"

/* The destination of entries that are read to be applied. Any other is the id of a peer. */
#define WINDOW_APPLY 0u

/* What one group has in the window of one destination. */
struct window_use {
    uint64_t bytes;
    uint64_t ticket; /* its place among the groups that wait, or 0 */
};

struct replica_window {
    /* private */
    struct replica *next; /* shares replica_config.windows with this one */
};

void replica_window_join(struct replica *r);
void replica_window_leave(struct replica *r);
/* True if `bytes` more may go to `destination` now. If not, ask again soon. `*ticket` starts as 0. */
bool replica_window_admits(struct replica *r, uint64_t destination, uint64_t bytes, uint64_t *ticket);

#endif
