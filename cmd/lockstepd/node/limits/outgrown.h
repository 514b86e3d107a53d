/* The limit of the data follows the memory that the voters have published. So the data may outgrow a learner, or a
 * voter whose memory was lowered. Such a node warns. Before the system would end it, it declines entries
 * (consensus/entries/declined.h), and gives up loading a snapshot. Loop thread only. */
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
    uint64_t fitting_bytes;  /* the size of the data when the memory last sufficed, or the least since */
    uint64_t last_bytes;     /* its size before the last entry that was checked */
    uint64_t step_bytes;     /* the most by which it has grown from one such entry to the next */
    uint64_t steps;          /* how many calls of outgrown_may_grow need no measurement, */
    uint64_t measured_ms;    /* within the tick of the last one */
    uint64_t waits_since_ms; /* since when an entry has waited for memory, or 0 */
};

/* False if the data has outgrown this node, and leaves no memory for an entry of this size. `is_last` is true
 * if no other voter can go on instead. */
bool outgrown_can_apply(struct node_memory *memory, uint64_t entry_bytes, bool is_in_memory, bool is_last);
/* Implements account.may_grow. The memory for which an entry was admitted may still belong to another group: to values
 * that it has yet to free, to its snapshot, or to keys whose deletion this node has not applied yet. */
bool outgrown_may_grow(void *memory);
/* These two implement the members of replica_windows. */
bool outgrown_can_buffer(void *memory, uint64_t bytes, bool can_drop);
bool outgrown_can_load(void *memory, bool is_start);
/* Updates `is_outgrown`. Call it every second. */
void outgrown_tick(struct node_memory *memory);

#endif
