/* `lockstep member replace`: asks the leader to replace a node, and follows the steps, which the leader takes by
 * itself. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_MEMBER_REPLACE_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_MEMBER_REPLACE_H

#include "cmd/lockstep/cluster/view/node_name.h"
#include "cmd/lockstep/options.h"

struct replace_request {
    const struct seeds *seeds; /* nodes of the same shard as `node` */
    struct node_name node;
    const char *address; /* address of the spare; NULL: any */
    uint32_t wait_s;     /* how long to wait, not counting the time in which the new node catches up */
    bool json;
};

/* Runs the command, and returns the exit code. */
int member_replace(const struct replace_request *request);

#endif
