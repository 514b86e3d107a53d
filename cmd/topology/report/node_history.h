/* A node's history id, and its state while it waits to bootstrap a cluster: part of the reply of LOCKSTEP STATUS. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_NODE_HISTORY_H
#define LOCKSTEP_TOPOLOGY_REPORT_NODE_HISTORY_H

#include <jansson.h>

#include "cmd/topology/report/address.h"
#include "consensus/members/history_id.h"

#define NODE_FOUNDERS_MAX 15u

struct node_founding {
    /* The bootstrap stage is refused, listening, incomplete, ready or electing. It is "" if the node has data, joins a
     * cluster, or is older than 0.5. */
    char stage[16];
    char why[400];
    struct node_founder {
        uint64_t id;
        struct address address;
    } founders[NODE_FOUNDERS_MAX]; /* the initial members, from the node's `member` options */
    unsigned n_founders;
    bool lacks_option; /* with an empty directory, the node would not wait for `lockstep init` */
};

/* Reads the history id from the whole reply, or from one of its groups. The id is 0 if the node reports none. */
struct history_id node_history_id_read(const json_t *object);
void node_founding_read(const json_t *status, struct node_founding *founding);

#endif
