/* The nodes that wait in the pool, and whether the cluster would admit them (join/gate.h). Only the first shard's
 * leader keeps it, in memory: nodes announce themselves twice a second. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_ROSTER_H
#define LOCKSTEP_LOCKSTEPD_POOL_ROSTER_H

#include "cmd/lockstepd/join/gate.h"
#include "cmd/topology/pool_message.h"

struct roster_node {
    struct config_member address;
    struct pool_notice notice;
    bool is_checked;
    char refusal[PROFILE_REFUSAL_BYTES]; /* why the cluster refuses the node, or "" */
    uint64_t bytes;                      /* how much data the node can hold */
    uint64_t reserved_until_ms;          /* reserves a chosen node, since polls may not show the choice yet */
    uint64_t seen_ms;
    /* private */
    uint64_t checked_ms, probed_ms; /* probed_ms is 0 unless a probe is under way */
};

/* Starts as zeros. */
struct roster {
    struct roster_node *nodes;
    unsigned n;
    /* private */
    unsigned capacity;
};

void roster_clear(struct roster *roster);
/* Records a notice, and returns the node's entry, borrowed until the next call. Returns NULL if the roster is full or
 * the notice is malformed. */
const struct roster_node *roster_note(struct roster *roster, struct gate *gate, const struct pool_notice *notice);
/* Checks nodes, and forgets those that have fallen silent. */
void roster_tick(struct roster *roster, struct gate *gate);
/* Returns why the node can't be used, or "" if it can or has not been checked yet. */
const char *roster_problem(const struct roster_node *node);

#endif
