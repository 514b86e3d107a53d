/* Reads a node's name from the command line. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_NODE_NAME_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_NODE_NAME_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/topology/report/name.h"

struct node_name {
    uint64_t id;
    char shard[NODE_SHARD_BYTES]; /* "" if the name has no shard */
};

/* Parses a name such as "3" or "3.blue". On failure, prints a message that names `option`. */
bool node_name_parse(const char *option, const char *text, struct node_name *name);

#endif
