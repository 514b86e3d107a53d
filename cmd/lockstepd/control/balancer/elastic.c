#include "cmd/lockstepd/control/balancer/elastic.h"

#define FULL_PERCENT 80u
#define BUSY_PERCENT 70u
/* A plan by load must relieve some shard of this share of its load. A plan by memory is ruled out if a plan by load
 * would still relieve a shard of half this share afterwards. */
#define RELIEF_PERCENT 20u

static bool is_nearly_full(uint64_t memory, uint64_t maxmemory)
{
    return maxmemory != 0 && memory >= maxmemory / 100 * FULL_PERCENT;
}

static void sum_by_shard(const uint8_t owner[KEY_SLOTS], const uint64_t of_slot[KEY_SLOTS],
                         uint64_t sums[STORE_SHARDS_MAX])
{
    memset(sums, 0, STORE_SHARDS_MAX * sizeof *sums);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        sums[owner[slot]] += of_slot[slot];
    }
}

static bool has_slots(const uint8_t owner[KEY_SLOTS], unsigned shard)
{
    return memchr(owner, (int)shard, KEY_SLOTS) != NULL;
}

/* True if some shard has a load of at least `least` with the owners `from`, and `percent` % less with the owners
 * `to`. */
static bool relieves(const struct balance_input *input, const uint8_t *from, const uint8_t *to, uint64_t least,
                     unsigned percent)
{
    uint64_t before[STORE_SHARDS_MAX], after[STORE_SHARDS_MAX];
    bool is_relieved = false;

    sum_by_shard(from, input->load, before);
    sum_by_shard(to, input->load, after);
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        is_relieved |= before[shard] >= least && after[shard] * 100 <= before[shard] * (100 - percent);
    }
    return is_relieved;
}

void elastic_examine(struct elastic_findings *f, const struct balance_input *input, const struct plan plans[GOAL_AIMS],
                     const uint64_t memory[STORE_SHARDS_MAX])
{
    uint64_t before[STORE_SHARDS_MAX], after[STORE_SHARDS_MAX];

    sum_by_shard(input->owner, input->bytes, before);
    sum_by_shard(plans[AIM_SPACE].owner, input->bytes, after);
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        f->has_full_shard |= is_nearly_full(memory[shard], input->shards[shard].maxmemory) &&
                             after[shard] * 100 < before[shard] * (100 - PLAN_AUTO_PERCENT);
        f->fills_empty_shard |= !has_slots(input->owner, shard) && has_slots(plans[AIM_SPACE].owner, shard);
    }
    f->has_empty_shard |= plan_has_empty_shard(input);
    f->is_uneven |= plans[AIM_MEMORY].imbalance_percent >= PLAN_AUTO_PERCENT;
    f->has_busy_shard |= relieves(input, input->owner, plans[AIM_LOAD].owner, ELASTIC_LITTLE_LOAD, RELIEF_PERCENT);
    f->load_forbids |=
        relieves(input, plans[AIM_MEMORY].owner, plans[AIM_LOAD].owner, ELASTIC_LITTLE_LOAD / 2, RELIEF_PERCENT / 2);
}

bool elastic_choose(const struct elastic_findings *f, enum goal_aim *aim)
{
    if (!f->has_full_shard && f->has_busy_shard) {
        *aim = AIM_LOAD;
        return !f->load_is_unsettled;
    }
    if (f->has_full_shard || f->fills_empty_shard) {
        *aim = AIM_SPACE;
        return true;
    }
    *aim = AIM_MEMORY;
    return f->is_uneven && !f->load_forbids && !f->load_is_unsettled;
}

void elastic_add_usage(struct elastic_usage *usage, const struct shard_report *report)
{
    usage->memory += report->numbers[REPORT_MEMORY];
    usage->maxmemory += report->numbers[REPORT_MAXMEMORY];
    usage->never_fills |= report->numbers[REPORT_MAXMEMORY] == 0 || report->numbers[REPORT_EVICTS] == 1;
    usage->busy_percent += report->numbers[REPORT_BUSY_PERCENT];
    usage->n_shards++;
}

bool elastic_is_crowded(const struct elastic_usage *usage)
{
    return (!usage->never_fills && is_nearly_full(usage->memory, usage->maxmemory)) ||
           (usage->n_shards > 0 && usage->busy_percent >= (uint64_t)usage->n_shards * BUSY_PERCENT);
}
