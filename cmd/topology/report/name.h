/* The name of a node. Ids repeat between shards, so node 3 of the shard blue is `3.blue`. Without shards it is `3`. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_NAME_H
#define LOCKSTEP_TOPOLOGY_REPORT_NAME_H

#include <stdint.h>

#define NODE_SHARD_BYTES 33u /* the size of a shard's name, with the NUL */

struct node_name_text {
    char text[21 + NODE_SHARD_BYTES];
};
/* Formats the name of node `id`. `shard` may be "" or NULL. */
struct node_name_text node_name_format(uint64_t id, const char *shard);
/* Formats a node's name as a string that lives until the end of the full expression. */
#define NODE_NAME(id, shard) (node_name_format(id, shard).text)

#endif
