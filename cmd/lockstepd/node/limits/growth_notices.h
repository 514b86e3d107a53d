/* With overcommit, each group may take all memory that is free (overcommit.h). The groups' leaders may be on different
 * nodes, so they must agree on which of them takes it.
 *
 * Without asking, a group may add an equal part of the free memory: its *allowance*. To get or renew that, or to add
 * more, its leader takes these steps, while a write that needs more waits. All of them are settings, each in the
 * log of the group that writes it.
 *
 * 1. The leader posts a *notice*: the size that its group will have, and a ticket above all tickets that it sees.
 * 2. Each other leader counts that size as taken, and acknowledges the notice. The acknowledgement follows the writes
 *    which that leader has admitted before.
 * 3. When the leader has applied all acknowledgements, and no notice with a lower ticket is left, it raises the
 *    allowance. The write is then admitted or refused by the limit, which now reflects the other groups' writes.
 * 4. The leader withdraws the notice. Whoever applies the withdrawal has applied the write.
 *
 * No leader waits for a group that is silent, so that a partition refuses no write. It waits for any other group for at
 * most 30 s. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_GROWTH_NOTICES_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_GROWTH_NOTICES_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/lockstepd/config/config.h"

struct node;
struct node_memory;

/* The node embeds this struct. Starts as zeros. */
struct growth_notices {
    /* private */
    struct notice_writer {
        uint64_t allowance_bytes; /* 0: it begins anew */
        uint64_t term;            /* in which this node has posted a notice; 0 once that is being withdrawn */
        uint64_t posted_us;       /* when the notice was applied */
        uint64_t retry_us;        /* no command is submitted before this time */
        bool is_granted;
        bool renews;     /* the group needs a notice, although no write waits yet */
        bool is_pending; /* a command has not ended yet */
    } groups[CONFIG_GROUPS_MAX];
    uint64_t overdue_indexes[CONFIG_GROUPS_MAX]; /* what was applied of each group when a notice last gave up on it */
};

/* Sets the groups' allowances, and takes the next steps in those that this node leads. Call it after the limits are
 * set, and before the groups propose. */
void growth_notices_advance(struct growth_notices *notices, struct node *node, struct node_memory *memory);

#endif
