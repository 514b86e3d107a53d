/* The nodes that wait in the pool, and whether the cluster would admit them (join/gate.h). Only in the memory of the
 * first shard's leader: nodes announce themselves twice a second. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_ROSTER_H
#define LOCKSTEP_LOCKSTEPD_POOL_ROSTER_H

#include "cmd/lockstepd/join/gate.h"
#include "cmd/topology/pool_message.h"

struct roster_node {
    struct config_member address;
    struct pool_notice notice;
    bool is_checked;
    char refusal[PROFILE_REFUSAL_BYTES]; /* "": none */
    uint64_t bytes;                      /* of data that it can hold */
    uint64_t reserved_until_ms;          /* it was chosen, which no survey may show yet */
    uint64_t seen_ms;
    /* private */
    uint64_t checked_ms, probed_ms; /* probed_ms 0: no probe is under way */
};

/* Starts as zeros. */
struct roster {
    struct roster_node *nodes;
    unsigned n;
    /* private */
    unsigned capacity;
};

void roster_clear(struct roster *roster);
/* The node's entry, borrowed until the next call. NULL: the roster is full, or the notice is malformed. */
const struct roster_node *roster_note(struct roster *roster, struct gate *gate, const struct pool_notice *notice);
/* Checks nodes, and forgets those that have fallen silent. */
void roster_tick(struct roster *roster, struct gate *gate);
/* Why the node can't be used; "": it can, or it is not checked yet. */
const char *roster_problem(const struct roster_node *node);

#endif
