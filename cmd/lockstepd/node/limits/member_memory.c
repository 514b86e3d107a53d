#include "cmd/lockstepd/node/limits/member_memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "store/settings.h"

#define NAME_MAX_BYTES 48u
/* The retry interval for storing the bound, which needs a leader and a committed entry. */
#define RETRY_MS 5000u
#define RETRY_TIER_MS 300u
/* Available memory varies from start to start. A change below 1/TOLERANCE is not worth a log entry. */
#define TOLERANCE 16u
/* Until the data shows otherwise, a member expects that GUESS_RATIO spillable bytes come with each byte that can't be
 * spilled. That guess weighs as much as data that fills 1/GUESS_PART of its memory. */
#define GUESS_RATIO 64.0
#define GUESS_PART 4096.0
#define SMALL_NODE_SPARE_BYTES ((uint64_t)64 << 20)
/* What the buffers of each further group take of that. */
#define GROUP_BUFFER_BYTES ((uint64_t)3 << 20)

static const char memory_prefix[] = "data-bound-of-node-", tier_prefix[] = "tier-bound-of-node-";
static const char groups_prefix[] = "most-groups-of-node-", swap_prefix[] = "no-swap-at-node-";

void member_memory_init(struct member_memory *m, uint64_t id, uint64_t bytes)
{
    m->own.id = id;
    m->own.bytes = bytes;
    m->next_ms = 0;
}

/* Returns the bound that member `id` has stored in the settings, or 0 if it is not known. */
static uint64_t stored(struct group *group, const char *prefix, uint64_t id)
{
    char name[NAME_MAX_BYTES], value[24];
    struct store_setting setting;

    (void)snprintf(name, sizeof name, "%s%" PRIu64, prefix, id);
    if (!store_setting_find(group_store(group), name, &setting) || setting.type != STORE_SETTING_NUMBER) {
        return 0;
    }
    (void)snprintf(value, sizeof value, "%.*s", (int)setting.value.iov_len, (const char *)setting.value.iov_base);
    return strtoull(value, NULL, 10);
}

static uint64_t credit_of(const struct member_bound *b, unsigned n_groups, double spillable_bytes)
{
    const uint64_t spilled = spillable_bytes < (double)b->tier_bytes ? (uint64_t)spillable_bytes : b->tier_bytes;
    const uint64_t warm = b->bytes * n_groups / MEMBER_WARM_PART;

    return spilled > warm ? spilled - warm : 0;
}

static void consider(struct member_least *least, const struct member_bound *b, const struct member_data *data)
{
    const double memory = (double)(b->bytes * data->n_groups), fixed = (double)data->fixed_bytes;
    const double spillable = (double)data->spillable_bytes, room = memory - memory / MEMBER_WARM_PART - fixed;
    const double ratio = (spillable + GUESS_RATIO * memory / GUESS_PART) / (fixed + memory / GUESS_PART);
    const uint64_t own = b->bytes * data->n_groups, known = least->bound.bytes * data->n_groups;
    const uint64_t credit = credit_of(b, data->n_groups, spillable);
    uint64_t expected = own + credit_of(b, data->n_groups, spillable + (room > 0 ? room * ratio : 0));

    expected = known != 0 && known + least->expected_bytes < expected ? known + least->expected_bytes : expected;
    if (known == 0 || own + credit < known + least->credit_bytes) {
        least->bound = *b;
        least->credit_bytes = credit;
    }
    least->expected_bytes = expected - least->bound.bytes * data->n_groups;
}

/* Lowers the free memory in `least` to that of a member with bound `b`. Apart from its buffers, a node has about a
 * fifth more memory than its bound, and a small one up to three quarters more. With tiering, spillable values may fill
 * the bound, and are spilled only between commands. A voter as large as this node needs no estimate of the peak, since
 * a measured write runs here first. */
static void consider_free(struct member_least *least, const struct member_bound *b, const struct member_bound *own,
                          const struct member_data *data)
{
    const bool tiers = credit_of(b, data->n_groups, (double)data->spillable_bytes) > 0;
    const uint64_t bound = max_u64(b->bytes, b->tier_bytes == 0 ? data->maxmemory : 0) * data->n_groups;
    const uint64_t spare = min_u64(bound / 4 * 3, SMALL_NODE_SPARE_BYTES);
    const uint64_t most = bound + bound / 5 + saturating_sub(spare, (data->n_groups - 1) * GROUP_BUFFER_BYTES);
    const uint64_t all = data->fixed_bytes + data->spillable_bytes;

    least->is_tiered = least->is_tiered || tiers;
    least->resident_free =
        min_u64(least->resident_free, tiers ? saturating_sub(bound, data->fixed_bytes) : saturating_sub(most, all));
    if (b->bytes < own->bytes - own->bytes / TOLERANCE || (b->tier_bytes == 0 && own->tier_bytes != 0)) {
        least->peak_free = min_u64(least->peak_free, saturating_sub(most, tiers ? min_u64(all, bound) : all));
    }
}

static struct member_bound stored_bound(struct group *first, uint64_t id)
{
    return (struct member_bound){id, stored(first, memory_prefix, id), stored(first, tier_prefix, id),
                                 stored(first, swap_prefix, id) != 0};
}

void member_memory_least(const struct member_memory *m, struct group *first, struct group *voting,
                         const struct member_data *data, struct member_least *least)
{
    struct replica_info info;
    bool is_known = false;

    replica_info(group_replica(voting), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        const uint64_t id = info.servers[i].id;
        const struct member_bound bound = id == m->own.id ? m->own : stored_bound(first, id);
        if (info.servers[i].voter && bound.bytes != 0) {
            least->lacks_swap = least->lacks_swap || bound.lacks_swap;
            consider(least, &bound, data);
            consider_free(least, &bound, &m->own, data);
            is_known = true;
        }
    }
    if (!is_known) {
        consider(least, &m->own, data);
    }
}

struct member_groups_max member_memory_groups_max(const struct member_memory *m, struct group *first)
{
    struct replica_info info;
    struct member_groups_max least = {.n = CONFIG_GROUPS_MAX};

    replica_info(group_replica(first), &info);
    for (const struct replica_server *s = info.servers; s < info.servers + info.n_servers; s++) {
        const uint64_t most = s->id == m->own.id ? m->groups_max : stored(first, groups_prefix, s->id);
        if (most != 0 && most < least.n) {
            least = (struct member_groups_max){(unsigned)most, s->id};
        }
    }
    return least;
}

/* Stores a bound in the settings. Returns false if the cluster knows the bound already. */
static bool store_bound(const struct member_memory *m, struct group *group, const char *prefix, uint64_t bytes)
{
    const uint64_t known = stored(group, prefix, m->own.id);
    char name[NAME_MAX_BYTES];

    if (bytes <= known + known / TOLERANCE && bytes >= known - known / TOLERANCE) {
        return false;
    }
    (void)snprintf(name, sizeof name, "%s%" PRIu64, prefix, m->own.id);
    (void)executor_set_number(group_executor(group), "always", name, bytes, EXECUTOR_FOLLOW);
    return true;
}

/* The disk's bound is stored first: a leader that knew only the memory's bound would evict cold values. The disk's
 * bound changes while the disk fills up, so it is stored again sooner. */
void member_memory_tick(struct member_memory *m, struct group *group, uint64_t now_ms)
{
    if (now_ms < m->next_ms || replica_is_loading(group_replica(group)) || !cluster_options_are_shared(group) ||
        !group_is_current(group)) {
        return;
    }
    const bool stores_tier = store_bound(m, group, tier_prefix, m->stored_tier_bytes);
    const bool stores_swap = store_bound(m, group, swap_prefix, m->own.lacks_swap);
    const bool stores_memory = store_bound(m, group, memory_prefix, m->own.bytes);
    const bool stores_groups = store_bound(m, group, groups_prefix, m->groups_max);
    m->next_ms = now_ms + (stores_tier ? RETRY_TIER_MS : stores_swap || stores_memory || stores_groups ? RETRY_MS : 0);
}
