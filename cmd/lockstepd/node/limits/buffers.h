/* Decides what becomes of a large buffer that would take the node to its memory limit. The copies of an entry are
 * swapped (swap.h), and those of a reply are refused (base/refusable.h). A follower that can't swap declines the entry
 * (consensus/entries/declined.h), and makes room for it at the cost of its clients. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_BUFFERS_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_BUFFERS_H

#include <stdint.h>

#include "cmd/lockstepd/node/limits/outgrown.h"

/* node_memory embeds this struct. */
struct node_buffers {
    /* public, read only */
    uint64_t declined_bytes; /* the size of an entry that this node has declined lately, or 0 */
    struct outgrown outgrown;
    /* private */
    uint64_t declined_until_ms;
    bool blocks_commit; /* that entry was not committed, so no snapshot can take its place */
    uint64_t now_ms;    /* the time of the last tick */
    uint64_t check_ms;  /* when the disk is asked again */
};

/* Calls swap_start. */
void node_buffers_start(struct node_memory *memory);
/* Finds out whether the node needs files and can use them, for its account and its member_bound. */
void node_buffers_tick(struct node_memory *memory, uint64_t now_ms);
/* Returns what clients may keep beside an entry that must come to fit; 0 if there is none, or if it would not fit
 * without them. */
uint64_t node_buffers_left_for_clients(const struct node_memory *memory);

#endif
