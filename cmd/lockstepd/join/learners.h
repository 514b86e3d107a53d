/* The leader's check of members that it has never been in contact with. Such a node may have been down or partitioned
 * when it was added, or have restarted since. It accepts no data until it is admitted (node/join/joining_node.h). Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_LEARNERS_H
#define LOCKSTEP_LOCKSTEPD_JOIN_LEARNERS_H

#include "consensus/replica.h"

struct gate;

/* The gate embeds this struct. */
struct learners {
    /* private */
    struct learner {
        uint64_t id;
        uint64_t since_ms; /* probes that began earlier have been evaluated */
        uint64_t process;  /* the node's process at the last decision */
        bool is_refused;   /* the last decision was a refusal */
    } list[REPLICA_SERVERS_MAX];
};

/* Call it every 100 ms or so. */
void learners_tick(struct gate *gate);

#endif
