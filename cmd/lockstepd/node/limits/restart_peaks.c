#include "cmd/lockstepd/node/limits/restart_peaks.h"

#include "base/number.h"
#include "cmd/lockstepd/node/node.h"
#include "store/growth.h"

/* The peaks may exceed the present data by 1/FREE_PART of the free memory. The rest is for what the other groups add
 * while the snapshot is written. */
#define FREE_PART 2u
#define RETRY_US 30000000u

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct restart_peak *p = request->data;

    (void)info;
    p->is_pending = false;
    if (status == REPLICA_OK) {
        p->bytes = p->next_bytes;
        p->retry_us = 0;
    }
}

static void request_snapshot(struct restart_peak *p, struct group *group)
{
    p->request = (struct replica_snapshot_request){.data = p, .is_urgent = true, .cb = taken_cb};
    p->next_bytes = 0;
    p->is_pending = replica_snapshot_take(group_replica(group), &p->request) == REPLICA_OK;
    p->retry_us = p->is_pending ? group_now_us(group) + RETRY_US : 0;
}

/* Updates the group's peak, and returns what a further snapshot would save at a start. */
static uint64_t update(struct restart_peak *p, struct group *group)
{
    const uint64_t peak = store_take_peak(group_store(group));

    p->bytes = max_u64(p->bytes, peak);
    p->next_bytes = max_u64(p->next_bytes, peak);
    return p->is_pending || replica_lacks_dataset(group_replica(group)) ? 0 : p->bytes - peak;
}

void restart_peaks_advance(struct restart_peaks *peaks, struct node *node, uint64_t free_bytes)
{
    uint64_t sum = 0, most = 0;
    unsigned chosen = 0;

    if (node_groups(node) == 1) {
        return;
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        const uint64_t saving = update(&peaks->groups[i], node_group(node, i));
        sum += saving;
        chosen = saving > most ? i : chosen;
        most = max_u64(most, saving);
    }
    if (sum > free_bytes / FREE_PART && group_now_us(node_group(node, chosen)) >= peaks->groups[chosen].retry_us) {
        request_snapshot(&peaks->groups[chosen], node_group(node, chosen));
    }
}
