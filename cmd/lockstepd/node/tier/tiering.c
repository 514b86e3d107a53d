#include "cmd/lockstepd/node/tier/tiering.h"

#include <errno.h>
#include <string.h>

#include "base/number.h"
#include "cmd/lockstepd/node/limits/member_memory.h"
#include "cmd/lockstepd/node/node.h"
#include "consensus/health/health.h"

/* These are percentages of the memory for data (see struct store_tier_limits). Between the first two, spilling has time
 * to catch up. A leader admits writes up to 100 %, so only a node that it does not wait for can reach the last. */
#define KEEP_PERCENT 75u
#define WAIT_PERCENT 95u
#define STOP_PERCENT 115u
/* Each limit is at least 1/STEP_PART of that memory above the one before. */
#define STEP_PART 32u
#define BUFFER_PART 32u
#define BUFFER_BYTES_MIN ((uint64_t)2 << 20)
#define BUFFER_BYTES_MAX ((uint64_t)32 << 20)
/* An outgrown node (limits/outgrown.h) may have only a few MiB left, and reads fill several buffers. */
#define OUTGROWN_BUFFER_BYTES ((uint64_t)128 << 10)
#define STALL_MS 1000u
/* These are percentages of the scratch file. Above the first, garbage is collected sooner. Above the second, only
 * garbage collection writes. */
#define SHORT_SPACE_PERCENT 70u
#define SPILL_SPACE_PERCENT 85u

/* The limits of all groups together, if data that can't be spilled takes `fixed_bytes`. */
static struct store_tier_limits limits_of(const struct memory_budget *budget, uint64_t admitted_bytes,
                                          uint64_t fixed_bytes)
{
    /* On a small node, leaders admit so much that too little is left for buffers, as earlier versions did. */
    const uint64_t data_bytes = min_u64(admitted_bytes, memory_budget_data(budget)), n_groups = budget->n_groups;
    const uint64_t step = data_bytes / STEP_PART;
    struct store_tier_limits limits = {
        .keep_bytes = max_u64(saturating_sub(data_bytes / 100 * KEEP_PERCENT, fixed_bytes), step),
        .buffer_bytes = min_u64(max_u64(data_bytes / BUFFER_PART / n_groups, BUFFER_BYTES_MIN), BUFFER_BYTES_MAX)};

    if (fixed_bytes > admitted_bytes / 8 * 9) {
        limits.buffer_bytes = OUTGROWN_BUFFER_BYTES;
    }
    /* An entry may add two buffers to wait_bytes. */
    limits.wait_bytes = max_u64(saturating_sub(data_bytes / 100 * WAIT_PERCENT, fixed_bytes + 2 * limits.buffer_bytes),
                                limits.keep_bytes + step);
    limits.stop_bytes =
        max_u64(saturating_sub(admitted_bytes / 100 * STOP_PERCENT, fixed_bytes), limits.wait_bytes + step);
    return limits;
}

/* Returns the part of `limit` for a group that uses `own` of `all` bytes. Groups share free space equally, and an
 * excess in proportion to their use. */
static uint64_t part_of(uint64_t limit, uint64_t own, uint64_t all, unsigned n_groups)
{
    return limit >= all ? own + (limit - all) / n_groups : (uint64_t)((double)limit * (double)own / (double)all);
}

static struct store_tier_limits divide(struct store_tier_limits limits, uint64_t own, uint64_t all, unsigned n_groups)
{
    limits.keep_bytes = part_of(limits.keep_bytes, own, all, n_groups);
    limits.wait_bytes = part_of(limits.wait_bytes, own, all, n_groups);
    limits.stop_bytes = part_of(limits.stop_bytes, own, all, n_groups);
    return limits;
}

/* The capacity never falls below what is cold already, or the leader would evict that. */
static void find_capacity(struct tiering *t, const struct config *c, uint64_t data_bytes, uint64_t cold_bytes)
{
    const uint64_t present = min_u64(cold_bytes + data_bytes / MEMBER_WARM_PART, tiering_capacity(c->tier_bytes));
    const uint64_t file_bytes = t->disk.error == ENOSPC ? t->disk.used_bytes : t->disk.usable_bytes;

    t->capacity_bytes = max_u64(tiering_capacity(file_bytes), present);
    t->own_capacity_bytes = t->disk.error != 0 || t->disk.stall_ms >= STALL_MS ? present : t->capacity_bytes;
}

/* Returns the capacity plus a margin, since other nodes may act on a slightly outdated capacity. */
static uint64_t cold_bytes_max(const struct tiering *t)
{
    return t->capacity_bytes + t->capacity_bytes / 8;
}

/* Returns the state of the disk. Reaching `tier-size` does not count as a full disk: it limits the data, as maxmemory
 * does. */
static enum tiering_state state_of(const struct scratch_status *disk, const struct config *c, uint64_t cold_bytes)
{
    const bool lacks_space = disk->usable_bytes + STORE_TIER_SEGMENT_BYTES <= c->tier_bytes &&
                             cold_bytes >= tiering_capacity(disk->usable_bytes) / 10 * 9;

    return disk->stall_ms >= STALL_MS                  ? TIERING_STALLED
           : disk->error != 0 && disk->error != ENOSPC ? TIERING_FAILING
           : disk->error == ENOSPC || lacks_space      ? TIERING_FULL
                                                       : TIERING_OK;
}

void tiering_init(struct tiering *t, struct config *c, const struct memory_budget *budget, uint64_t data_bytes)
{
    const unsigned n_groups = budget->n_groups;

    if (c->scratch == NULL) {
        return;
    }
    scratch_tick(c->scratch, &t->disk);
    find_capacity(t, c, data_bytes, 0);
    t->for_stores = (struct store_tier_config){.device = scratch_device(c->scratch),
                                               .limits = divide(limits_of(budget, data_bytes, 0), 0, 0, n_groups),
                                               .spills_all = c->tier_spills_all};
    /* These limits also apply to each load of a snapshot, whose group may have nearly all of the node's data. */
    t->for_stores.limits.cold_bytes = cold_bytes_max(t);
    t->for_stores.limits.stop_bytes = limits_of(budget, data_bytes, 0).keep_bytes;
    t->for_stores.limits.fixed_bytes = data_bytes / n_groups;
    c->tier = &t->for_stores;
}

static void log_failure(struct tiering *t, struct node *node)
{
    if (t->disk.error != 0 && !t->has_logged_failure) {
        node_log(
            node, 1,
            "values can't be written to tier-dir %.400s: %s. They stay in memory, and this node takes no more data "
            "when that is full. Check that disk and its free space",
            node_config(node)->tier_dir, strerror(t->disk.error));
    }
    t->has_logged_failure = t->disk.error != 0;
}

void tiering_tick(struct tiering *t, struct node *node, uint64_t data_bytes, uint64_t used_bytes)
{
    const struct config *c = node_config(node);
    const unsigned n = node_groups(node);
    uint64_t warm = 0, cold = 0, fixed = 0;

    if (c->scratch == NULL) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        const struct store *store = group_store(node_group(node, i));
        cold += store_cold_memory(store);
        warm += store_warm_memory(store);
        fixed += store_fixed_memory(store);
    }
    scratch_tick(c->scratch, &t->disk);
    find_capacity(t, c, data_bytes, cold);
    t->state = state_of(&t->disk, c, cold);
    log_failure(t, node);
    struct store_tier_limits all = limits_of(node_budget(node), data_bytes, saturating_sub(used_bytes, warm));
    const uint64_t fixed_max =
        saturating_sub(data_bytes, saturating_sub(used_bytes, warm + fixed)); /* less indexes and overhead */
    all.is_space_short = t->disk.used_bytes > t->disk.usable_bytes / 100 * SHORT_SPACE_PERCENT;
    /* A full disk does not make a node unhealthy: all nodes may have one, and the leader refuses what they can't
     * hold. */
    const uint32_t stall_ms = (uint32_t)max_u64(t->disk.stall_ms, t->disk.error != ENOSPC ? t->disk.failing_ms : 0);
    for (unsigned i = 0; i < n; i++) {
        struct group *group = node_group(node, i);
        struct store_tier_stats stats;
        const uint64_t own_cold = store_cold_memory(group_store(group));
        struct store_tier_limits limits = divide(all, store_warm_memory(group_store(group)), warm, n);
        limits.fixed_bytes = 1 + part_of(fixed_max, store_fixed_memory(group_store(group)), fixed, n);
        limits.cold_bytes = part_of(cold_bytes_max(t), own_cold, cold, n);
        store_tier_stats(group_store(group), &stats);
        limits.disk_bytes =
            1 + part_of(t->disk.usable_bytes / 100 * SPILL_SPACE_PERCENT, stats.disk_bytes, t->disk.used_bytes, n);
        store_tier_tick(group_store(group), &limits);
        replica_health_note_disk(group_replica(group), stall_ms, t->disk.read_us);
    }
}
