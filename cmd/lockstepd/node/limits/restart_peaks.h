/* At a start, each group loads its snapshot and replays its log at its own pace. So the groups may then all be at their
 * peaks since their last snapshots together, although they never were before. Suppose that one group deletes half of
 * the node's data, and another fills that memory: a start would need both halves twice.
 *
 * This module has a group take a snapshot well before the peaks would exceed the node's memory. A node that was down
 * meanwhile has no such snapshot. So while groups catch up after a start, none may grow much ahead of the
 * others' cluster times. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_RESTART_PEAKS_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_RESTART_PEAKS_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/lockstepd/config/config.h"
#include "consensus/replica.h"

struct node;
struct node_memory;

/* The node embeds this struct, which must outlive its groups. Starts as zeros. */
struct restart_peaks {
    /* private */
    struct restart_peak {
        uint64_t now_bytes;    /* the peak in the last loop iteration */
        uint64_t bytes;        /* the peak since the last snapshot that this module has requested */
        uint64_t next_bytes;   /* the peak since the pending request */
        uint64_t others_bytes; /* the sum of the other groups' peaks at the last request */
        uint64_t applied;      /* during the start: its applied index, */
        uint64_t progress_us;  /* and when it last made progress */
        uint64_t asked_us;     /* the time of the last request, or 0 */
        uint64_t base_bytes;   /* its size when it was last not ahead of another group */
        bool has_started;      /* it has caught up once */
        bool is_pending;
        enum replica_status result; /* of the last request */
        struct replica_snapshot_request request;
    } groups[CONFIG_GROUPS_MAX];
};

/* Call it in each loop iteration. */
void restart_peaks_advance(struct restart_peaks *peaks, struct node *node, const struct node_memory *memory);

#endif
