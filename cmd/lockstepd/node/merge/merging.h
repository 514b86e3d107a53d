/* A node's part in merge prefixes (docs/internals/MERGE.md): connects the merger of its region's merge group
 * (store/merger.h) with that group's executor, and with the node's copies of the other merge groups. Also gives each
 * merge group that this node leads its origin. Knows nothing of sessions. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_MERGE_MERGING_H
#define LOCKSTEP_LOCKSTEPD_NODE_MERGE_MERGING_H

#include "cmd/lockstepd/node/merge/merge_memory.h"
#include "cmd/lockstepd/node/node.h"
#include "store/merger.h"

struct merging;

/* Returns NULL if the node has no merge groups. All functions below accept NULL. */
struct merging *node_merging(struct node *node);

/* The fields have the same meaning as in store_merger_config. */
struct merging_limits {
    size_t command_bytes_max, queue_bytes_max, step_bytes_max;
    uint32_t beat_ms, silence_ms;
    struct merge_memory memory; /* the limits that apply until merging_set_memory is called */
};
struct merging_limits merging_limits_of(const struct config *config);

/* Call it once the groups are open. `*merging` is NULL if none is a merge group. Returns false if out of memory. */
bool merging_new(struct node *node, const struct merging_limits *limits, struct merging **merging);
/* Call it after the executors have stopped, and before the groups are closed. */
void merging_stop(struct merging *merging);
/* Call it after the groups have closed, since commands may complete until then. */
void merging_free(struct merging *merging);

/* From now on, the memory limit of the executor of this region's merge group follows from these limits. */
void merging_set_memory(struct merging *merging, const struct merge_memory *memory);

/* Call these two in each loop iteration, before and after the groups end it. The first submits commands. The second
 * lets the loop go on if the groups have applied entries since. */
void merging_iteration_end(struct merging *merging);
void merging_check(struct merging *merging);
/* Call it every 100 ms or so. */
void merging_tick(struct merging *merging);

/* Another merge group, as the merge group of this node's region sees it. */
struct merging_peer {
    struct group *group;
    bool is_heard;   /* one of its deltas has been merged; otherwise the next two fields are 0 */
    uint64_t lag_ms; /* local time since its last delta was merged. Each group makes a delta every second */
    int64_t skew_ms; /* its clock is at least this far ahead, or behind if negative; 0: not known */
    uint64_t queue_bytes;
    uint64_t missing_bytes; /* the memory that this node lacks to merge its changes; they wait unless it is 0 */
    bool is_compared;
    unsigned percent;
};
struct merging_status {
    struct group *own;          /* this region's merge group; if it is NULL, all other fields are 0 */
    uint64_t write_limit_bytes; /* store_merger_write_limit */
    struct store_merge_info info;
    struct store_merger_stats stats;
    struct merging_peer peers[STORE_MERGER_COPIES_MAX];
    unsigned n_peers;
};
void merging_status(struct merging *merging, struct merging_status *status);

#endif
