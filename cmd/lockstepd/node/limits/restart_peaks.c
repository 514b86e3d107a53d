#include "cmd/lockstepd/node/limits/restart_peaks.h"

#include "base/number.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"
#include "store/growth.h"

/* The peaks may exceed the present data by 1/FREE_PART of the free memory. The rest is for what the other groups add
 * while the snapshot is written. */
#define FREE_PART 2u
/* A group whose size swings gets another snapshot only after REPEAT_US, or when the other groups have taken
 * 1/GROWN_PART of the memory that the peaks leave. */
#define REPEAT_US 600000000u
#define GROWN_PART 4u
#define GROWN_BYTES_MIN ((uint64_t)1024 * 1024)
/* The pauses after a request whose snapshot the writes have outrun, and after one that has failed otherwise. */
#define RETRY_SOON_US 1000000u
#define RETRY_US 30000000u
/* Other groups' snapshots wait for so many failed attempts, unless they take at most 1/SMALL_PART of the memory
 * together. */
#define FAILURES_AWAITED 2u
#define SMALL_PART 64u

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct restart_peak *p = request->data;

    (void)info;
    p->is_pending = false;
    p->result = status;
    p->failures = status == REPLICA_OK ? 0 : p->failures + (p->failures <= FAILURES_AWAITED);
    p->bytes = status == REPLICA_OK ? p->next_bytes : p->bytes;
}

static void request_snapshot(struct restart_peak *p, struct group *group, uint64_t others_bytes)
{
    p->request = (struct replica_snapshot_request){.data = p, .is_urgent = true, .cb = taken_cb};
    p->next_bytes = 0;
    p->others_bytes = others_bytes;
    p->asked_us = group_now_us(group);
    p->result = replica_snapshot_take(group_replica(group), &p->request);
    p->is_pending = true;
    if (p->result != REPLICA_OK) {
        taken_cb(&p->request, p->result, NULL);
    }
}

/* Returns what a new snapshot of the group saves at a start. */
static uint64_t saving_of(const struct restart_peak *p, struct group *group)
{
    return replica_lacks_dataset(group_replica(group)) ? 0 : p->bytes - p->now_bytes;
}

/* True if it is not too soon for another request. The peaks leave `left_bytes` of the memory. */
static bool may_ask(const struct restart_peak *p, struct group *group, uint64_t others_bytes, uint64_t left_bytes)
{
    const uint64_t since_us = group_now_us(group) - p->asked_us;

    if (p->result != REPLICA_OK) {
        return since_us >= (p->result == REPLICA_BUSY ? RETRY_SOON_US : RETRY_US);
    }
    return p->asked_us == 0 || since_us >= REPEAT_US ||
           others_bytes > p->others_bytes + max_u64(left_bytes / GROWN_PART, GROWN_BYTES_MIN);
}

/* Asks each group that would save at least the average. */
static void request_snapshots(struct restart_peaks *peaks, struct node *node, uint64_t free_bytes)
{
    const unsigned n = node_groups(node);
    uint64_t savings = 0, sum = 0;

    for (unsigned i = 0; i < n; i++) {
        savings += peaks->groups[i].is_pending ? 0 : saving_of(&peaks->groups[i], node_group(node, i));
        sum += peaks->groups[i].bytes;
    }
    for (unsigned i = 0; i < n && savings > free_bytes / FREE_PART; i++) {
        struct restart_peak *p = &peaks->groups[i];
        struct group *group = node_group(node, i);
        const uint64_t others = sum - p->bytes;

        p->others_bytes = min_u64(p->others_bytes, others);
        if (!p->is_pending && saving_of(p, group) >= savings / n &&
            may_ask(p, group, others, saturating_sub(free_bytes, savings))) {
            request_snapshot(p, group, others);
        }
    }
}

/* True during an attempt, and after a failure until the retry is due. No longer, since the retry may never come. */
static bool is_awaited(const struct restart_peak *p, struct group *group)
{
    const bool may_retry = p->failures > 0 && group_now_us(group) < p->asked_us + RETRY_US + RETRY_SOON_US;

    return (p->is_pending || may_retry) && p->failures <= FAILURES_AWAITED;
}

/* While the other groups' peaks hardly fit, a group begins no snapshot before the most urgent one has ended. A start
 * would have to load it beside those peaks. */
static void defer_snapshots(const struct restart_peaks *peaks, struct node *node, uint64_t free_bytes,
                            uint64_t small_bytes)
{
    const unsigned n = node_groups(node);
    uint64_t savings[CONFIG_GROUPS_MAX], sum = 0;
    unsigned first = n;

    for (unsigned i = 0; i < n; i++) {
        const struct restart_peak *p = &peaks->groups[i];

        savings[i] = saving_of(p, node_group(node, i));
        sum += savings[i];
        first = is_awaited(p, node_group(node, i)) && savings[i] > (first != n ? savings[first] : 0) ? i : first;
    }
    for (unsigned i = 0; i < n; i++) {
        const bool is_large = peaks->groups[i].now_bytes > small_bytes && sum - savings[i] > free_bytes / 4 * 3;
        replica_snapshots_defer(group_replica(node_group(node, i)), first != n && i != first && is_large);
    }
}

void restart_peaks_advance(struct restart_peaks *peaks, struct node *node, const struct node_memory *memory)
{
    if (node_groups(node) == 1) {
        return; /* the process restarts when it gets another, and then passes the peak again */
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct restart_peak *p = &peaks->groups[i];

        p->now_bytes = store_take_peak(group_store(node_group(node, i)));
        p->bytes = max_u64(p->bytes, p->now_bytes);
        p->next_bytes = max_u64(p->next_bytes, p->now_bytes);
    }
    const uint64_t free_bytes = node_memory_start_free(memory);
    request_snapshots(peaks, node, free_bytes);
    defer_snapshots(peaks, node, free_bytes, memory->budget.bytes / SMALL_PART / node_groups(node));
}
