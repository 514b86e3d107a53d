/* The limit of the data follows the memory that the voters have published. So the data may outgrow a learner, or a
 * voter whose memory was lowered. Such a node warns, and loads no snapshot that would fill it. A learner also declines
 * all entries (consensus/entries/declined.h). A voter does not: it would give up a dataset that its group may need, and
 * that the next entries may shrink. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_OUTGROWN_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_OUTGROWN_H

#include <stdbool.h>
#include <stdint.h>

struct node_memory;

/* node_buffers embeds this struct. */
struct outgrown {
    /* public, read only */
    bool is_outgrown; /* this node is too small for the data */
    /* private */
    uint64_t measured_bytes; /* the size of the data when the memory last sufficed, since the last tick */
};

/* False if the data has outgrown this learner, and leaves no memory for another entry. */
bool outgrown_can_apply(struct node_memory *memory);
/* Implements replica_windows.can_load. */
bool outgrown_can_load(void *memory, bool is_start);
/* Updates `is_outgrown`. Call it every second. */
void outgrown_tick(struct node_memory *memory);

#endif
