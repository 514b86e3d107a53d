#include "cmd/lockstepd/node/limits/memory.h"

#include "base/levels.h"
#include "base/number.h"
#include "cmd/lockstepd/node/limits/capacity.h"
#include "cmd/lockstepd/node/limits/client_limits.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "cmd/lockstepd/node/limits/traffic.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/merge/merging.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/util/block_pool.h"
#include "net/server.h"
#include "store/address_space.h"
#include "store/eviction.h"
#include "store/search.h"
#include "store/settings.h"

#define REFRESH_MS 1000u
/* A burst of eviction may take 1/BURST_PART of a group's bound, and those of all groups 1/BURST_FREE_PART of what is
 * free. */
#define BURST_PART 16u
#define BURST_FREE_PART 4u
#define BURST_BYTES_MIN ((uint64_t)256 * 1024)
#define CREDIT_TOLERANCE_PART 64u
/* A node has no large work while its work takes less than 1/IDLE_PART of the memory. */
#define IDLE_PART 64u
/* A fuller node counts as having this part of its memory free at a start, or it would take snapshots all the time. */
#define START_FREE_PART 16u
/* The stacks at the start differ by less than this from one start or node to another. */
#define START_VARIES_BYTES ((uint64_t)1024 * 1024)

/* Work out how much data this node can hold per group. */
static void find_own_bound(struct node_memory *m)
{
    const struct config *c = node_config(m->node);
    const uint64_t twice = capacity_twice(&m->budget, c), data = m->is_shared ? capacity_data(&m->budget, c) : twice;

    m->old_part = (double)twice / (double)data;
    m->most_part = (double)memory_budget_most(&m->budget) / (double)data;
    member_memory_init(&m->members, c->id, (data + m->budget.n_groups - 1) / m->budget.n_groups);
}

/* Set the default maxmemory. Overhead lowers it, but below older versions' default only if that would not fit. */
static void set_default(const struct node_memory *m)
{
    struct config *c = node_config(m->node);
    const uint64_t data = c->maxmemory_safe * m->budget.n_groups;
    uint64_t logical = 0, overhead = 0;

    for (unsigned i = 0; i < m->budget.n_groups; i++) {
        logical += m->groups[i].logical_bytes;
        overhead += m->groups[i].overhead_bytes;
    }
    const uint64_t fits = memory_budget_less_overhead(data, logical, overhead);
    const uint64_t most = memory_budget_fitting((uint64_t)((double)data * m->most_part), logical, overhead);
    const uint64_t old = (uint64_t)((double)data * m->old_part), least = old < most ? old : most;

    c->maxmemory_default = !m->is_shared ? c->maxmemory_safe : fits > least ? fits : least;
}

static uint64_t measure_cb(void *ctx)
{
    struct node_memory *m = ctx;

    m->kernel_bytes = machine_memory_of_kernel(&m->budget, client_limits_stats(m).sockets);
    return machine_memory_used(&m->budget, m->held_bytes) + m->kernel_bytes;
}

static void trim_cb(void *ctx)
{
    (void)ctx;
    machine_memory_trim();
}

/* No write waits for those of a former leader: they may stay in doubt for as long as a partition lasts. */
static uint64_t flying_cb(void *ctx)
{
    const struct node_memory *m = ctx;
    uint64_t bytes = 0;

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct group *group = node_group(m->node, i);
        bytes += replica_is_leader(group_replica(group)) ? executor_flying_bytes(group_executor(group)) : 0;
    }
    return bytes;
}

/* The memory of the work that has not ended, wherever it waits: at its client, in an executor, or in the log. */
static uint64_t work_bytes(const struct node_memory *m)
{
    uint64_t bytes = client_limits_stats(m).memory;

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct executor_stats executor;
        struct replica_info replica;

        executor_stats(group_executor(node_group(m->node, i)), &executor);
        replica_info(group_replica(node_group(m->node, i)), &replica);
        bytes += executor.request_bytes + executor.reply_bytes + replica.inflight_bytes +
                 saturating_sub(replica.tail_bytes, node_config(m->node)->log_tail_bytes);
    }
    return bytes;
}

/* Idle memory raises the account's limit. If work counted as idle, each large request would make room for the next. */
static void tick_account(struct node_memory *m, uint64_t work)
{
    const uint64_t limit = memory_budget_account(&m->budget, m->held_bytes, m->idle_bytes);

    account_tick(&m->account, limit + m->overcommit.extra_bytes, m->held_bytes);
    if (!account_has_running_work(&m->account) && work < m->budget.bytes / IDLE_PART) {
        m->idle_bytes = saturating_sub(m->account.used_bytes, m->held_bytes + m->kernel_bytes);
        m->stack_bytes = machine_memory_untouched(&m->budget);
        for (unsigned i = 0; i < m->budget.n_groups; i++) {
            m->stack_bytes = saturating_sub(m->stack_bytes, m->groups[i].hole_bytes);
        }
    }
}

void node_memory_init(struct node_memory *m, struct node *node, unsigned n_groups)
{
    struct config *c = node_config(node);

    *m = (struct node_memory){.node = node, .is_shared = true, .least.bound.id = c->id, .overcommit = OVERCOMMIT_NONE};
    capacity_measure(&m->budget, c, n_groups);
    m->account = (struct account){
        .measure = measure_cb, .trim = trim_cb, .flying = flying_cb, .ctx = m, .fatal_bytes = m->budget.bytes};
    tick_account(m, 0);
    m->start_bytes = m->budget.bytes;
    c->account = &m->account;
    c->windows = &m->windows;
    find_own_bound(m);
    tiering_init(&m->tiering, c, &m->budget, m->members.own.bytes * n_groups);
    m->members.own.tier_bytes = m->members.stored_tier_bytes = m->tiering.capacity_bytes;
    c->memory_bytes = m->windows.memory_bytes = m->budget.bytes;
    c->maxmemory_clients_safe = memory_budget_clients(m->budget.bytes, c->client_output_bytes);
    c->maxmemory_safe = m->members.own.bytes;
    set_default(m);
}

/* --- Limits in force ---------------------------------------------------------------------------------------------- */

/* A group that has dropped its dataset will soon have as much again, so its last measurements stay. */
static bool is_measurable(struct group *group)
{
    return !replica_lacks_dataset(group_replica(group));
}

static void measure(struct node_memory *m, unsigned i)
{
    struct group *group = node_group(m->node, i);
    struct group_memory *g = &m->groups[i];
    struct store_footprint footprint;

    g->is_known = group_is_retired(group) || (group_is_current(group) && is_measurable(group));
    if (!is_measurable(group)) {
        return;
    }
    store_footprint(group_store(group), &footprint);
    const uint64_t resident =
        saturating_sub(store_charged_memory(group_store(group)), store_cold_memory(group_store(group)));
    g->held_bytes = footprint.bytes + (m->budget.counts_mappings ? store_mapped_holes(group_store(group)) : 0);
    const uint64_t used = resident + footprint.overhead_bytes + footprint.spare_bytes;
    g->hole_bytes = g->held_bytes > used ? g->held_bytes - used : 0;
    if (!footprint.has_garbage || footprint.overhead_bytes < g->overhead_bytes) {
        g->overhead_bytes = footprint.overhead_bytes;
    }
    g->used_bytes = resident + g->overhead_bytes + footprint.spare_bytes;
}

/* Measures the real memory of all groups. Returns the sum of their used_bytes. */
static uint64_t measure_groups(struct node_memory *m)
{
    uint64_t used_bytes = 0;

    m->held_bytes = 0;
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        measure(m, i);
        m->held_bytes += m->groups[i].held_bytes;
        used_bytes += m->groups[i].used_bytes;
    }
    return used_bytes;
}

/* What a group of `bytes` has above its limit, as far as a burst explains that, and eviction will free it. */
static uint64_t lag_bytes(const struct node_memory *m, unsigned i, uint64_t bytes)
{
    const uint64_t limit = m->groups[i].limit_bytes, most = 2 * (m->least.bound.bytes / BURST_PART); /* with grace */

    if (bytes <= limit || limit == 0 || node_config(m->node)->maxmemory_policy == STORE_NOEVICTION) {
        return 0;
    }
    return min_u64(min_u64(bytes - limit, most), store_evictable_bytes(group_store(node_group(m->node, i))));
}

/* Returns the size by which the groups share the memory. Eviction does not change it. What was evicted for a waiting
 * write still counts, or it would be shared out, and the group would go on evicting. What a burst has added above the
 * limit does not count, or idle groups would evict for it. */
static uint64_t logical_bytes(struct node_memory *m, unsigned i)
{
    struct group *group = node_group(m->node, i);
    struct group_memory *g = &m->groups[i];

    if (is_measurable(group)) {
        const uint64_t bytes = saturating_sub(store_charged_memory(group_store(group)), g->credit_bytes);
        g->awaited_bytes =
            min_u64(executor_awaited_bytes(group_executor(group)), saturating_sub(g->limit_bytes, bytes));
        g->logical_bytes = bytes + g->awaited_bytes - lag_bytes(m, i, bytes);
    }
    return g->logical_bytes;
}

static uint64_t resident_bytes(const struct node_memory *m, unsigned i)
{
    return max_u64(store_resident_memory(group_store(node_group(m->node, i)), m->least.is_tiered), 1);
}

static uint64_t all_resident_bytes(const struct node_memory *m)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        bytes += is_measurable(node_group(m->node, i)) ? resident_bytes(m, i) : m->groups[i].resident_bytes;
    }
    return bytes;
}

/* A group that is partitioned from this node may still be written elsewhere, and its leader then has no contact with
 * the other groups either. Both sides count unreachable groups at their last limits, so the sum stays within the
 * budget. */
static uint64_t counted_bytes(const struct group_memory *g)
{
    return g->is_known ? g->logical_bytes : max_u64(g->logical_bytes, g->claim_bytes);
}

static bool still_merges(struct group *group)
{
    return group_merges(group) && !group_is_retired(group);
}

/* Memory used by the node's groups. Merge groups converge, so each is counted at the size of the largest. */
struct usage {
    uint64_t logical_bytes;            /* the sum over all groups */
    uint64_t home_bytes, home_counted; /* the sum over all groups that are not merge groups */
    uint64_t merge_bytes;
    uint64_t merge_claims; /* what silent regions may add, to all merge groups together */
    uint64_t other_claims; /* merge_claims without this node's region, whose clients may use its claim */
    unsigned n_merging;
};

static struct usage usage_of(struct node_memory *m)
{
    struct usage u = {0};

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        const uint64_t bytes = logical_bytes(m, i), counted = counted_bytes(&m->groups[i]);
        u.logical_bytes += bytes;
        if (still_merges(node_group(m->node, i))) {
            u.merge_bytes = max_u64(u.merge_bytes, bytes);
            u.merge_claims += counted - bytes;
            if (counted > bytes && merge_group_is_foreign(m->node, node_group(m->node, i))) {
                u.other_claims += counted - bytes;
            }
            u.n_merging++;
        } else {
            u.home_bytes += bytes;
            u.home_counted += counted;
        }
    }
    return u;
}

/* What the other groups leave of `bytes` for each merge group. Never 0. */
static uint64_t merge_part(const struct usage *u, uint64_t bytes)
{
    return max_u64(bytes > u->home_bytes && u->n_merging > 0 ? (bytes - u->home_bytes) / u->n_merging : 0, 1);
}

static uint64_t share_of(const struct node_memory *m, const struct usage *u, unsigned i)
{
    const struct group_memory *g = &m->groups[i];
    const uint64_t own = still_merges(node_group(m->node, i)) ? u->merge_bytes : g->logical_bytes;
    const uint64_t own_claim = counted_bytes(g) - g->logical_bytes;
    const uint64_t all = u->home_counted + u->n_merging * u->merge_bytes + u->merge_claims - own_claim;

    return memory_budget_group(node_config(m->node)->maxmemory_default, node_groups(m->node), own, all);
}

/* The limit of each merge group, if all groups share `data`, of which `taken` is not available to merge groups. */
static uint64_t merge_limit(const struct node_memory *m, const struct usage *u, uint64_t data, uint64_t taken)
{
    return memory_budget_alike(data, node_groups(m->node), u->n_merging, taken);
}

static uint64_t given_limit(const struct config *c)
{
    return config_group_maxmemory(c, c->maxmemory_safe);
}

bool node_memory_is_overcommitted(const struct node_memory *m)
{
    const struct config *c = node_config(m->node);

    return given_limit(c) > c->maxmemory_safe && m->least.bound.tier_bytes == 0;
}

/* True if a resource limit leaves no room for data. No eviction could make room then, so the node only refuses
 * writes. */
static bool lacks_address_space(const struct node_memory *m)
{
    return m->lacks_space && !node_memory_is_overcommitted(m);
}

static enum store_policy policy_of(const struct node_memory *m)
{
    return lacks_address_space(m) ? STORE_NOEVICTION : (enum store_policy)node_config(m->node)->maxmemory_policy;
}

/* The data of all groups for which stacks, and holes that compaction has not freed, leave enough address space. */
static uint64_t mappable_data(const struct node_memory *m, const struct usage *u)
{
    uint64_t waste = 0;

    if (!m->budget.counts_mappings) {
        return UINT64_MAX;
    }
    if (m->lacks_space) {
        return 0;
    }
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        waste += m->groups[i].overhead_bytes + m->groups[i].hole_bytes;
    }
    /* Holes that outlast their keys can't be evicted, but they can take new keys. */
    return max_u64(memory_budget_fitting(memory_budget_mapped(&m->budget, m->stack_bytes), u->logical_bytes, waste),
                   m->budget.bytes / 64);
}

static void measure_overcommit(struct node_memory *m)
{
    if (!node_memory_is_overcommitted(m)) {
        m->overcommit = OVERCOMMIT_NONE;
        return;
    }
    const struct usage u = usage_of(m);
    struct overcommit_data data = {.logical_bytes = u.logical_bytes, .resident_bytes = all_resident_bytes(m)};

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        const struct store *store = group_store(node_group(m->node, i));
        struct store_footprint footprint;

        store_footprint(store, &footprint);
        data.cold_bytes += store_cold_memory(store);
        data.garbage_bytes += store_garbage_bytes(store);
        data.deleted_bytes += footprint.deleted_bytes;
    }
    (void)measure_groups(m);
    m->overcommit = overcommit_measure(m, data, min_u64(node_config(m->node)->maxmemory_default, mappable_data(m, &u)));
}

/* Returns the most that group `i` can hold, whatever its limit. */
static uint64_t group_most(const struct node_memory *m, const struct usage *u, unsigned i)
{
    const uint64_t own = m->groups[i].logical_bytes;

    if (node_memory_is_overcommitted(m)) {
        return overcommit_group_most(m, i, u->logical_bytes);
    }
    return m->budget.counts_mappings
               ? memory_budget_group(mappable_data(m, u), node_groups(m->node), own, u->logical_bytes)
               : UINT64_MAX;
}

/* Returns the part of `grace` for which there is memory. `limit` is that of a group which can hold `most`. */
static uint64_t fitting_grace(const struct node_memory *m, uint64_t grace, uint64_t limit, uint64_t most)
{
    const uint64_t beyond = m->overcommit.grace_bytes / m->budget.n_groups;

    return node_memory_is_overcommitted(m) ? min_u64(grace, saturating_sub(most, limit) + beyond) : grace;
}

/* The limit of a group without what tiering adds. */
static uint64_t memory_limit_of(const struct config *c)
{
    return given_limit(c) != 0 ? given_limit(c) : c->maxmemory_default;
}

/* Set the merge groups' limits. Merges may use half of the grace, so they continue when clients fill a group. */
static void limit_merges(const struct node_memory *m, const struct usage *u, bool shares, uint64_t grace)
{
    const struct config *c = node_config(m->node);
    const uint64_t part = merge_part(u, c->maxmemory_default);
    const uint64_t given = min_u64(shares ? part : memory_limit_of(c), c->maxmemory != 0 ? c->maxmemory : UINT64_MAX);
    const uint64_t fitting = merge_part(u, m->overcommit.logical_max), most = min_u64(given, fitting);

    grace = fitting_grace(m, grace, most, fitting);
    const uint64_t safe = max_u64(part, most) + grace;
    const bool reserves =
        merge_memory_reserves((enum store_policy)c->maxmemory_policy, c->database_rules.protected_databases);
    const uint64_t mappable = node_memory_is_overcommitted(m) ? UINT64_MAX : mappable_data(m, u);
    const uint64_t data = min_u64(shares ? c->maxmemory_default : UINT64_MAX, mappable);
    const uint64_t taken = shares ? u->home_counted + (reserves ? u->other_claims : 0) : u->home_bytes;
    const uint64_t limit = min_u64(merge_limit(m, u, data, u->home_bytes), most);
    const uint64_t unclaimed = min_u64(merge_limit(m, u, data, taken), most);
    const struct merge_memory memory = {.limit_bytes = limit,
                                        .claimed_bytes = limit - unclaimed,
                                        .grace_bytes = grace,
                                        .policy = policy_of(m),
                                        .protected_databases = c->database_rules.protected_databases,
                                        .merged_bytes_max = most + grace / 2,
                                        .safe_bytes = safe,
                                        .fatal_bytes = max_u64(safe, merge_part(u, memory_budget_fatal(&m->budget)))};

    merging_set_memory(node_merging(m->node), &memory);
}

/* Sets the limit of group `i`. If the smallest voter has tiering, `maxmemory` can only lower the limit, since the safe
 * amount depends on the data. */
static void limit_group(struct node_memory *m, const struct usage *u, unsigned i, uint64_t each, uint64_t grace)
{
    struct config *c = node_config(m->node);
    struct group *group = node_group(m->node, i);
    struct group_memory *g = &m->groups[i];
    const bool is_default = m->is_shared && given_limit(c) == 0;
    const bool tiers = m->least.bound.tier_bytes != 0 && !still_merges(group);
    const uint64_t most = (tiers || is_default) && c->maxmemory != 0 ? c->maxmemory : UINT64_MAX;
    const uint64_t to_come = (m->least.expected_bytes - m->least.credit_bytes) / node_groups(m->node);
    const uint64_t share = share_of(m, u, i), fitting = group_most(m, u, i);

    g->limit_bytes = min_u64(is_default || (tiers && m->is_shared) ? share : each, fitting);
    grace = fitting_grace(m, grace, g->limit_bytes, fitting);
    const uint64_t limit = min_u64(g->limit_bytes + g->credit_bytes, most);
    c->maxmemory_of_group[i] = tiers ? min_u64(limit + to_come, most) : limit;
    executor_set_maxmemory(group_executor(group), limit, grace, policy_of(m));
    const bool evicts = c->maxmemory_policy != STORE_NOEVICTION;
    store_search_set_peak(group_store(group), evicts ? max_u64(limit, share + g->credit_bytes) + grace : limit,
                          g->credit_bytes != 0 && limit < most);
    store_search_set_limit(group_store(group), limit);
}

static void limit_groups(struct node_memory *m)
{
    const struct config *c = node_config(m->node);
    const bool shares = m->is_shared && given_limit(c) == 0;
    const uint64_t each = shares ? c->maxmemory_safe : memory_limit_of(c);
    const uint64_t in_memory = m->least.bound.tier_bytes != 0 ? min_u64(each, c->maxmemory_safe) : each;
    const uint64_t grace = m->is_shared ? memory_budget_grace(in_memory, c->maxmemory_safe) : each / 4;
    const struct usage usage = usage_of(m);

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        limit_group(m, &usage, i, each, grace);
    }
    if (usage.n_merging > 0) {
        limit_merges(m, &usage, shares, grace);
    }
}

/* Returns executor_capacity.burst_bytes. It shrinks while holes, or other groups' bursts, fill this node's memory. */
static uint64_t burst_bytes(const struct node_memory *m)
{
    const uint64_t planned = max_u64(m->least.bound.bytes, given_limit(node_config(m->node))) / BURST_PART;
    const uint64_t left = account_free(&m->account) / BURST_FREE_PART / m->budget.n_groups;

    return min_u64(planned, max_u64(left, BURST_BYTES_MIN));
}

/* Returns the working memory that group `i` may count on, if the other groups grow to their limits meanwhile. All
 * groups have `resident` bytes now. With overcommit, the others' limits would leave nothing. */
static uint64_t peak_beside_others(const struct node_memory *m, unsigned i, uint64_t resident)
{
    uint64_t others = 0;

    for (unsigned j = 0; j < node_groups(m->node) && !node_memory_is_overcommitted(m); j++) {
        const bool may_grow = j != i && !group_is_retired(node_group(m->node, j));
        others += may_grow ? saturating_sub(m->groups[j].limit_bytes, m->groups[j].logical_bytes) : 0;
    }
    return others != 0 ? saturating_sub(traffic_ceiling(&m->account), m->idle_bytes + resident + others) : UINT64_MAX;
}

/* As with maxmemory, each group gets an equal part of what is free. That part is renewed as often as the limits are, or
 * it would refuse writes that they allow. */
static void set_capacities(const struct node_memory *m)
{
    const struct member_least *least = &m->least;
    const uint64_t maxmemory = node_config(m->node)->maxmemory, limit = least->bound.bytes + least->credit_bytes;
    const uint64_t now = all_resident_bytes(m);
    uint64_t before = 0, awaited = 0, spillable = 0;

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        before += m->groups[i].resident_bytes;
        awaited += m->groups[i].awaited_bytes;
        spillable += m->groups[i].spillable_bytes;
    }
    const uint64_t part = min_u64(saturating_sub(least->resident_free + before, now + awaited) / m->budget.n_groups,
                                  saturating_sub(m->overcommit.resident_max, now));
    const uint64_t peak = saturating_sub(least->peak_free + before, now);
    const uint64_t disk = saturating_sub(least->bound.tier_bytes, spillable) / m->budget.n_groups;
    struct executor_capacity capacity = {.is_tiered = least->is_tiered,
                                         .burst_bytes = burst_bytes(m),
                                         .cold_bytes =
                                             maxmemory != 0 ? min_u64(disk, saturating_sub(maxmemory, limit)) : disk};

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        capacity.resident_bytes = resident_bytes(m, i) + m->groups[i].awaited_bytes + part;
        capacity.peak_bytes = resident_bytes(m, i) + min_u64(peak, peak_beside_others(m, i, now));
        executor_set_capacity(group_executor(node_group(m->node, i)), &capacity);
    }
}

uint64_t node_memory_calm(const struct node_memory *m)
{
    return min_u64(m->held_bytes + m->idle_bytes, m->account.used_bytes);
}

uint64_t node_memory_start_free(const struct node_memory *m)
{
    return max_u64(saturating_sub(m->start_bytes, all_resident_bytes(m)), m->budget.bytes / START_FREE_PART);
}

void node_memory_enforce(struct node_memory *m)
{
    set_default(m);
    measure_overcommit(m);
    limit_groups(m);
    client_limits_set(m);
}

void node_memory_renew(struct node_memory *m)
{
    node_memory_enforce(m);
    node_memory_follow(m);
}

static void renew_bounds(struct node_memory *m)
{
    find_own_bound(m);
    node_memory_follow(m);
    node_config_changed(m->node);
}

void node_memory_resize(struct node_memory *m, uint64_t now_ms)
{
    if (now_ms < m->refresh_ms) {
        return;
    }
    m->refresh_ms = now_ms + REFRESH_MS;
    if (machine_memory_refresh(&m->budget, "")) {
        node_config(m->node)->memory_bytes = m->windows.memory_bytes = m->budget.bytes;
        renew_bounds(m);
    }
}

/* True if the amount that tiering adds to the limits must be recomputed. It follows the spillable data, which may
 * change by more than the whole memory between two ticks. */
static bool credit_is_stale(struct node_memory *m)
{
    const uint64_t tolerance = m->least.bound.bytes / CREDIT_TOLERANCE_PART;
    bool is_stale = false;

    for (unsigned i = 0; m->least.bound.tier_bytes != 0 && i < node_groups(m->node) && !is_stale; i++) {
        const uint64_t bytes = store_spillable_memory(group_store(node_group(m->node, i))),
                       known = m->groups[i].spillable_bytes;
        is_stale = (bytes > known + tolerance || known > bytes + tolerance) && is_measurable(node_group(m->node, i));
    }
    return is_stale;
}

/* True if the data has changed much since overcommit was measured, or the work that was running then has ended. A write
 * that was running has counted twice, and deleted data may leave holes. */
static bool overcommit_is_stale(struct node_memory *m)
{
    if (!node_memory_is_overcommitted(m)) {
        return false;
    }
    const uint64_t now = usage_of(m).logical_bytes, known = m->overcommit.logical_bytes;

    return max_u64(now, known) - min_u64(now, known) > m->overcommit.grace_bytes ||
           (m->overcommit.includes_work && !account_has_running_work(&m->account));
}

void node_memory_iteration_end(struct node_memory *m)
{
    account_reclaim(&m->account);
    if (m->is_shared != replica_feature_level_may_be(group_replica(node_first_group(m->node)), LEVEL_SHARED_MEMORY)) {
        m->is_shared = !m->is_shared;
        renew_bounds(m);
    } else if (credit_is_stale(m)) {
        node_memory_follow(m);
        node_memory_enforce(m);
    } else if (overcommit_is_stale(m)) {
        node_memory_renew(m);
    } else if (m->budget.n_groups > 1) {
        limit_groups(m);
        set_capacities(m);
    }
}

/* Remember each group's limit while the group is reachable. After a start, wait until all groups have loaded. */
static void note_claims(struct node_memory *m)
{
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        if (replica_is_loading(group_replica(node_group(m->node, i)))) {
            return;
        }
    }
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct group_memory *g = &m->groups[i];
        g->claim_bytes = g->is_known || g->claim_bytes == 0 ? g->limit_bytes : g->claim_bytes;
    }
}

void node_memory_start(struct node_memory *m)
{
    node_buffers_start(m);
    m->account.measured = client_limits_set;
    m->budget.stack_bytes = machine_memory_untouched(&m->budget);
    const uint64_t needed = memory_budget_least_mapped(&m->budget);

    m->lacks_space = memory_budget_lacks_space(&m->budget);
    if (lacks_address_space(m)) {
        node_log(m->node, 1,
                 "%s leaves no room for the data of %u groups, so writes get -OOM and nothing is evicted: raise it to "
                 "%llu MB",
                 m->budget.from, m->budget.n_groups, (unsigned long long)(2 * needed + m->budget.rlimit_used) >> 20);
    }
}

/* Returns member_memory.groups_max, as it would be if the node started with that many groups. */
static unsigned find_groups_max(const struct node_memory *m)
{
    struct memory_budget more = m->budget;

    more.stack_bytes += START_VARIES_BYTES;
    for (more.n_groups = 2; more.n_groups <= CONFIG_GROUPS_MAX; more.n_groups++) {
        if (memory_budget_lacks_space(&more)) {
            return more.n_groups - 1;
        }
    }
    return 0;
}

/* A node with more data than it can hold still counts as having some memory free, so that keys can be deleted. With
 * overcommit, no write is refused for its worst case, only for the memory that is free when it arrives. */
static void limit_traffic(struct node_memory *m)
{
    const uint64_t least = m->least.bound.bytes * m->budget.n_groups / TRAFFIC_PART;
    const uint64_t own_free = max_u64(saturating_sub(m->budget.bytes, node_memory_calm(m)), least);

    m->account.fatal_bytes = m->budget.bytes + m->overcommit.extra_bytes;
    traffic_limit(m->node, node_memory_is_overcommitted(m) ? INT64_MAX : own_free, max_u64(m->least.peak_free, least),
                  !m->least.lacks_swap);
}

void node_memory_tick(struct node_memory *m, uint64_t now_ms)
{
    const uint64_t used_bytes = measure_groups(m);

    tiering_tick(&m->tiering, m->node, m->members.own.bytes * m->budget.n_groups, used_bytes);
    m->members.own.tier_bytes = m->tiering.own_capacity_bytes;
    m->members.stored_tier_bytes = m->tiering.capacity_bytes;
    m->members.groups_max = find_groups_max(m);
    node_buffers_tick(m, now_ms);
    block_pools_fit(m->budget.bytes);
    member_memory_tick(&m->members, node_first_group(m->node), now_ms);
    node_memory_follow(m);
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        group_set_memory_short(node_group(m->node, i), memory_budget_is_short(&m->budget, m->held_bytes));
        replica_set_backlog_memory(group_replica(node_group(m->node, i)),
                                   memory_budget_backlog(&m->budget, m->held_bytes));
    }
    tick_account(m, work_bytes(m));
    limit_traffic(m);
    m->start_bytes = saturating_sub(m->account.fatal_bytes + all_resident_bytes(m), m->idle_bytes + used_bytes);
    node_memory_enforce(m);
    if (node_server(m->node) != NULL && client_limits_stats(m).memory > node_config(m->node)->maxmemory_clients_most) {
        server_check_memory(node_server(m->node)); /* an entry may need the memory of clients that keep still */
    }
    note_claims(m);
}

/* --- Members and the log ------------------------------------------------------------------------------------------ */

void node_memory_follow(struct node_memory *m)
{
    struct config *c = node_config(m->node);
    struct member_data data = {.n_groups = m->budget.n_groups, .maxmemory = c->maxmemory_overcommit ? c->maxmemory : 0};

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct group_memory *g = &m->groups[i];
        /* Measure again, since a snapshot may have been loaded after the last tick. */
        if (is_measurable(node_group(m->node, i))) {
            const struct store *store = group_store(node_group(m->node, i));
            g->spillable_bytes = store_spillable_memory(store);
            g->fixed_bytes = saturating_sub(store_charged_memory(store), g->spillable_bytes);
            /* Copies of a collection share their memory only until the next snapshot is loaded. */
            g->overhead_bytes =
                max_u64(g->overhead_bytes, store_resident_memory(store, false) - store_charged_memory(store));
        }
        data.spillable_bytes += g->spillable_bytes;
        data.fixed_bytes += g->fixed_bytes + g->overhead_bytes;
    }
    m->least = MEMBER_LEAST_NONE;
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        member_memory_least(&m->members, node_first_group(m->node), node_group(m->node, i), &data, &m->least);
    }
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct group_memory *g = &m->groups[i];
        const double part = data.spillable_bytes > 0 ? (double)g->spillable_bytes / (double)data.spillable_bytes : 0;
        g->credit_bytes = (uint64_t)(part * (double)m->least.credit_bytes);
        g->logical_bytes = saturating_sub(g->fixed_bytes + g->spillable_bytes, g->credit_bytes);
        g->resident_bytes = is_measurable(node_group(m->node, i)) ? resident_bytes(m, i) : g->resident_bytes;
    }
    c->maxmemory_safe = m->least.bound.bytes;
    c->maxmemory_cold = m->least.expected_bytes;
    set_capacities(m);
}

bool node_memory_inherit(struct node_memory *m)
{
    struct config *config = node_config(m->node);
    const struct store *store = group_store(node_first_group(m->node));
    struct store_setting setting;

    if (m->is_shared || config->maxmemory != 0 || m->least.bound.tier_bytes != 0 ||
        store_memory(store) <= config->maxmemory_safe || store_setting_find(store, "maxmemory", &setting)) {
        return false;
    }
    config->maxmemory = 2 * config->maxmemory_safe; /* one copy of the data instead of two */
    node_log(
        m->node, 1,
        "the data (%llu MB) is from a version without a default for maxmemory, and exceeds that default (%llu "
        "MB). The limit is raised so that writes go on. Give the nodes more memory, then run CONFIG SET maxmemory 0",
        (unsigned long long)store_memory(store) >> 20, (unsigned long long)config->maxmemory_safe >> 20);
    return true;
}
