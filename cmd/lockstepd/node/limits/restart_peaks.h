/* At a start, each group loads its snapshot and replays its log, and so passes its peak since that snapshot again.
 * Suppose that one group deletes half of the node's data, and another fills that memory. The second then can't start
 * before the first has replayed the deletion, for which that needs a majority (start_order.h).
 *
 * So this module has a group take a snapshot well before the peaks together would exceed the node's memory. Loop thread
 * only. */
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
        uint64_t asked_us;     /* the time of the last request, or 0 */
        unsigned failures;     /* the attempts that have failed in a row, up to a bound */
        bool is_pending;
        enum replica_status result; /* of the last request */
        struct replica_snapshot_request request;
    } groups[CONFIG_GROUPS_MAX];
};

/* Call it in each loop iteration. */
void restart_peaks_advance(struct restart_peaks *peaks, struct node *node, const struct node_memory *memory);

#endif
