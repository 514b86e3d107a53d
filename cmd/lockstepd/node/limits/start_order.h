/* A node's groups fit into its memory together at each cluster time, but their states of different times may not: one
 * group may have filled the memory that another had freed. So after a start, the groups catch up in the order of their
 * cluster times. The earliest goes on freely. The others may take only a little memory ahead of it. Only snapshots that
 * fit together load at once. A group that has caught up once never waits again. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_START_ORDER_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_START_ORDER_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/lockstepd/config/config.h"

struct node;
struct node_memory;

/* The node embeds this struct. Starts as zeros. */
struct start_order {
    /* private */
    struct starting_group {
        uint64_t applied;    /* its applied index */
        uint64_t applied_us; /* when that last changed */
        uint64_t worked_us;  /* when it last loaded or applied something */
        uint64_t base_bytes; /* its size when it was last not ahead of another group */
        uint64_t freed_us;   /* when its load last did not lack memory, or much was freed, */
        uint64_t left_bytes; /* and what the process had left then */
        bool was_loading;    /* in the last loop iteration */
        bool has_caught_up;
        bool is_logged; /* the log says that its snapshot does not fit */
    } groups[CONFIG_GROUPS_MAX];
};

/* Call it in each loop iteration. */
void start_order_advance(struct start_order *order, struct node *node, struct node_memory *memory);

#endif
