/* Lets a sharded region restart while it is partitioned. The list of shards is in the first group, and without that
 * group's leader a node loads its snapshot, but can't tell which log entries are committed. So a node with a merge
 * group takes a snapshot of the first group whenever the list changes. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_MERGE_LIST_SNAPSHOT_H
#define LOCKSTEP_LOCKSTEPD_NODE_MERGE_LIST_SNAPSHOT_H

#include <stdbool.h>

struct node;

/* Attach the module to the node's shards, which will free it. Returns false if out of memory. */
bool list_snapshot_attach(struct node *node);

#endif
