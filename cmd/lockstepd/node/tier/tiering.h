/* Tiering on one node: divides its memory and its scratch disk among the stores of its groups, says how much data the
 * disk adds to what the node can hold, and reports the disk's health. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_TIER_TIERING_H
#define LOCKSTEP_LOCKSTEPD_NODE_TIER_TIERING_H

#include "cmd/lockstepd/node/limits/memory_budget.h"
#include "cmd/lockstepd/node/tier/scratch.h"

struct node;

enum tiering_state { TIERING_OK, TIERING_FULL, TIERING_FAILING, TIERING_STALLED, TIERING_STATES };

static inline const char *tiering_state_name(enum tiering_state state)
{
    static const char *const names[TIERING_STATES] = {"ok", "full", "failing", "stalled"};

    return names[state];
}

/* Embedded by the node's memory limits. Without a scratch disk it stays all zeros. */
struct tiering {
    /* public, read only */
    struct store_tier_config for_stores; /* config.tier points to it */
    struct scratch_status disk;
    enum tiering_state state; /* the disk's health */
    /* Both are the cold data that the disk can hold. The first is reported to other nodes. This node uses the second
     * while it leads; it is lower while the disk fails or hangs, for which other nodes need not stop their writes. */
    uint64_t capacity_bytes, own_capacity_bytes;
    /* private */
    bool has_logged_failure;
};

/* `data_bytes` is the memory for the data of all groups. */
void tiering_init(struct tiering *tiering, struct config *config, const struct memory_budget *budget,
                  uint64_t data_bytes);
/* Call it every 100 ms or so. `used_bytes` is the real memory of all datasets, without holes and garbage. */
void tiering_tick(struct tiering *tiering, struct node *node, uint64_t data_bytes, uint64_t used_bytes);

/* Returns the cold data that a scratch file of this size can hold. The other half is for garbage. */
static inline uint64_t tiering_capacity(uint64_t file_bytes)
{
    return file_bytes / 2;
}

#endif
