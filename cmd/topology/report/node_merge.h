/* What a node says of the merge group of its region: part of the reply of LOCKSTEP STATUS. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_NODE_MERGE_H
#define LOCKSTEP_TOPOLOGY_REPORT_NODE_MERGE_H

#include "cmd/topology/report/node_groups.h"

enum node_merge_count {
    NODE_MERGE_HIDDEN_KEYS,
    NODE_MERGE_MARKERS,
    NODE_MERGE_CELL_BYTES,
    NODE_MERGE_COMPARISONS,
    NODE_MERGE_FROZEN_UNITS,
    NODE_MERGE_REFUSED_NO_FUNDS,
    NODE_MERGE_REFUSED_OUT_OF_REACH,
    NODE_MERGE_CONFLICTS, /* the first of the conflict counters, of which each rule has one */
    NODE_MERGE_COUNTS = NODE_MERGE_CONFLICTS + 5
};
/* The counters' names in LOCKSTEP STATUS. Those of conflicts begin with NODE_MERGE_CONFLICTS_PREFIX. */
extern const char *const node_merge_count_names[NODE_MERGE_COUNTS];
#define NODE_MERGE_CONFLICTS_PREFIX "conflicts_"

struct node_merge {
    char group[NODE_GROUP_NAME_MAX]; /* the region's merge group, or "" if it has none */
    uint64_t counts[NODE_MERGE_COUNTS];
    struct node_merge_peer {
        char group[NODE_GROUP_NAME_MAX];
        uint64_t lag_ms;
        int64_t skew_ms;
        bool is_compared;
        unsigned percent;
    } peers[NODE_GROUPS_MAX];
    unsigned n_peers;
};

/* Fills in `merge` from `object`, which may be NULL. */
void node_merge_read(const json_t *object, struct node_merge *merge);

#endif
