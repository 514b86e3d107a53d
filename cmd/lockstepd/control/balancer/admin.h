/* The requests of LOCKSTEP SHARD at the leader of the first shard. Each one names a state, and is tried until that
 * state is stored. So all of them may be repeated. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ADMIN_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ADMIN_H

#include "cmd/lockstepd/control/balancer/job.h"

struct admin_request {
    const struct iovec *argv; /* from the action on; of any client */
    unsigned argc;
    const struct job *job;   /* of the first group */
    const struct goal *goal; /* that is stored */
    bool is_surveyed;        /* a round has begun and ended since the request came, and no other one is open */
    uint64_t now_ms;
    struct store_reply *reply;
};

enum admin_outcome {
    ADMIN_REPLIED,
    ADMIN_WAITS,
    ADMIN_NEEDS_SURVEY,
    ADMIN_NEEDS_GOAL /* `wanted` is to be stored */
};

/* Ends a layout with merge groups. It keeps out shards of older versions, which would misplace their voters. */
#define ADMIN_LAYOUT_MERGES "/level-9"
#define ADMIN_LAYOUT_BYTES                                                                                             \
    (sizeof ADMIN_LAYOUT_MERGES + (CONFIG_GROUPS_MAX + REPLICA_SERVERS_MAX) * (CONFIG_REGION_MAX + 1))
/* What must be equal in all shards: "GROUP,.../REGION,...". The first group comes first, and the rest is sorted. "":
 * there are no regions. */
void admin_layout(struct node *node, char text[ADMIN_LAYOUT_BYTES]);

/* The shard that the words of an ADD describe, from the action on; without its name. False: they are malformed. */
bool admin_read_shard(const struct iovec *argv, unsigned argc, struct shard *shard);

enum admin_outcome admin_try(const struct admin_request *request, struct goal *wanted);

#endif
