/* Finds the shard of a node that the command line names. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_LOCATE_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_LOCATE_H

#include "cmd/lockstep/cluster/view/node_name.h"
#include "cmd/lockstep/options.h"

/* For help texts. */
#define NODE_NAME_TEXT                                                                                                 \
    "With shards, 3.blue names node 3 of the shard blue, whichever node --addr is.\n"                                  \
    "A bare id names a node of the shard of --addr.\n"

struct node_search {
    const char *command; /* for messages */
    unsigned timeout_ms;
    uint32_t wait_s; /* how long to try */
    /* What a destructive command does to the node, such as "remove". If this is set and another shard has a node with
     * the same bare id, a user at a terminal has to choose. */
    const char *risk;
};

/* Replaces `seeds` with nodes of the name's shard, and completes the name. The node itself need not exist. Returns
 * EXIT_OK, or prints why not and returns EXIT_FAILED. */
int node_locate(const struct node_search *search, struct node_name *name, struct seeds *seeds);

#endif
