/* The limit of the data follows the memory of the voters, so the data may outgrow a node that votes in no group. Such a
 * learner declines all entries (consensus/entries/declined.h), and loads no snapshot that would fill it. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_OUTGROWN_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_OUTGROWN_H

#include <stdbool.h>

struct node_memory;

/* node_buffers embeds this struct. */
struct outgrown {
    /* public, read only */
    bool is_outgrown; /* this node is a learner, and too small for the data */
    /* private */
    bool has_refused_load; /* a snapshot from another node did not fit, and a group still lacks its dataset */
};

/* False if the data has outgrown this node, and leaves no memory for another entry. */
bool outgrown_can_apply(struct node_memory *memory);
/* Implements replica_windows.can_load. */
bool outgrown_can_load(void *memory, bool is_start);
/* Updates `is_outgrown`. Call it every second. */
void outgrown_tick(struct node_memory *memory);

#endif
