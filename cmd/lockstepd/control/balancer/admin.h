/* Executes LOCKSTEP SHARD requests at the first shard's leader. Each request names a desired state and is retried until
 * that state is stored, so all of them are idempotent. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ADMIN_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ADMIN_H

#include "cmd/lockstepd/control/balancer/job.h"

struct admin_request {
    const struct iovec *argv; /* starts with the action, such as ADD; untrusted input */
    unsigned argc;
    const struct job *job;   /* the balancer's job for the first group */
    const struct goal *goal; /* the goal that is currently stored */
    bool has_fresh_poll;     /* a whole poll round has run since the request arrived, and none is open now */
    uint64_t now_ms;
    struct store_reply *reply;
};

enum admin_outcome {
    ADMIN_REPLIED,
    ADMIN_WAITS,
    ADMIN_NEEDS_POLL,
    ADMIN_NEEDS_GOAL /* the caller must store the goal `wanted` */
};

/* Suffix of a layout with merge groups. It keeps out shards of older versions, which would misplace their voters. */
#define ADMIN_LAYOUT_MERGES "/level-9"
#define ADMIN_LAYOUT_BYTES                                                                                             \
    (sizeof ADMIN_LAYOUT_MERGES + (CONFIG_GROUPS_MAX + REPLICA_SERVERS_MAX) * (CONFIG_REGION_MAX + 1))
/* Formats the layout, which must be equal in all shards: "GROUP,.../REGION,...". The first group comes first, and the
 * rest is sorted. The layout of a cluster without regions is "". */
void admin_layout(struct node *node, char text[ADMIN_LAYOUT_BYTES]);

/* Parses the arguments of ADD, from the action on, into `shard` (except for its name). Fails if they are malformed. */
bool admin_read_shard(const struct iovec *argv, unsigned argc, struct shard *shard);

enum admin_outcome admin_try(const struct admin_request *request, struct goal *wanted);

#endif
