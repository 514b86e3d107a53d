/* The spares of a shard and its latest replacement of a node: part of the reply of LOCKSTEP STATUS. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_NODE_SPARES_H
#define LOCKSTEP_TOPOLOGY_REPORT_NODE_SPARES_H

#include "cmd/topology/report/node_groups.h"
#include "cmd/topology/report/address.h"

#define NODE_SPARES_MAX 16u

struct node_spares {
    struct node_spare {
        char address[ADDRESS_TEXT_MAX];
        char region[NODE_GROUP_NAME_MAX];
    } at[NODE_SPARES_MAX];
    unsigned n;
    struct node_spare refused; /* the first spare that is not admitted; its address is "" if there is none */
    char refused_why[168];
    struct node_replacement {
        char state[16];          /* running, done or cancelled; "" if there was no replacement */
        uint64_t old_id, new_id; /* `new_id` is 0 until the new node is added */
        char address[ADDRESS_TEXT_MAX];
        char waits[256]; /* why the replacement does not advance; only the leader reports it */
    } replacement;
};

/* Reads the spares and the replacement from a status. Versions without spares send neither field. */
void node_spares_read(const json_t *status, struct node_spares *spares);
/* Gives an object with the spares and the replacement. Free it with json_decref. */
json_t *node_spares_json(const struct node_spares *spares);

#endif
