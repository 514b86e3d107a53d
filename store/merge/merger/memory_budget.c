/* Which merges fit into memory, and how much of it clients may fill (docs/internals/MERGE.md, section Memory). */
#include "base/number.h"
#include "store/merge/merger/state.h"
#include "store/plant.h"

/* No delta adds more memory than this multiple of its length. A delta that fits even then needs no estimate. */
#define DELTA_GROWTH_TIMES 8u
/* A comparison that does not fit is measured again after a heartbeat plus this multiple of what measuring took. */
#define RETRY_TIMES 4u
/* Eviction frees 1/MARGIN_PART of the limit more than is needed. */
#define MARGIN_PART 32u

static uint64_t free_memory_of(const struct store_merger *merger)
{
    return STORE_PLANT(STORE_PLANT_MERGE_IGNORES_MEMORY)
               ? UINT64_MAX
               : saturating_sub(merger->memory_max, store_memory(merger->config.own));
}

/* A merge that mostly deletes frees memory, so it must not wait for memory. The source's copy has shrunk already. */
uint64_t memory_budget_for_staging(const struct store_merger *merger, uint64_t payload_bytes, int64_t growth)
{
    const bool is_staged = payload_bytes > merger_payload_max(merger),
               deletes = growth <= -(int64_t)(payload_bytes / 2);
    return is_staged && !deletes && !STORE_PLANT(STORE_PLANT_MERGE_STAGES_FREELY) ? payload_bytes : 0;
}

/* The memory that the planned but unapplied deltas may add. */
static uint64_t growth_in_flight(const struct store_merger *merger)
{
    uint64_t bytes = merger->payload_growth;
    for (unsigned i = 1; i <= merger->n_proposed; i++) {
        bytes += merger->growths[(merger->n_commands - i) % MERGER_PROPOSED_MAX];
    }
    return bytes;
}

/* The free memory that a merge needs: its result must fit `memory_max`, and its peak `peak_max`. */
static uint64_t memory_needed(const struct store_merger *merger, int64_t growth, uint64_t peak_growth)
{
    const uint64_t peak = saturating_sub(peak_growth, saturating_sub(merger->peak_max, merger->memory_max));
    return growth > (int64_t)peak ? (uint64_t)growth : peak;
}

bool memory_budget_admit_delta(struct merger_copy *copy, struct iovec step)
{
    struct store_merger *merger = copy->merger;
    const uint64_t room = free_memory_of(merger), left = saturating_sub(room, growth_in_flight(merger));
    uint64_t growth = DELTA_GROWTH_TIMES * (uint64_t)step.iov_len;
    if (copy->shortage.delta_bytes > room) {
        return false;
    }
    if (growth > left / 2) {
        const int64_t estimate = estimate_delta(&merger->estimate, merger_own(merger), step);
        growth = memory_needed(merger, estimate, memory_budget_for_staging(merger, step.iov_len, estimate));
    }
    if (growth > left) {
        copy->shortage.delta_bytes = growth > room ? growth : 0;
        return false;
    }
    copy->shortage = (struct shortage){0};
    merger->payload_growth += growth;
    return true;
}

bool memory_budget_is_ample(const struct merger_copy *copy)
{
    return store_memory(copy->store) <= free_memory_of(copy->merger) / 2;
}

static bool frees_memory_for_another(const struct merger_copy *source)
{
    const struct store_merger *merger = source->merger;
    bool makes = false;
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        makes = makes || (&merger->copies[i] != source && merger->copies[i].shortage.write_limit != 0);
    }
    return makes;
}

/* Usually the source lacks memory for this group's changes too. So each side evicts half of what is missing, for one
 * source at a time. Nothing is evicted for a merge that would never fit. */
bool memory_budget_admit_comparison(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    struct shortage *shortage = &c->source->shortage;
    const uint64_t used = store_memory(merger->config.own), margin = merger->memory_max / MARGIN_PART;
    const uint64_t growth = memory_needed(merger, c->growth, (uint64_t)c->peak_growth);
    if (growth <= free_memory_of(merger)) {
        return true;
    }
    shortage->missing_bytes = used + growth - merger->memory_max;
    const bool makes_room = growth < merger->memory_max && !frees_memory_for_another(c->source);
    shortage->write_limit = makes_room ? 1 + saturating_sub(used, shortage->missing_bytes / 2 + margin) : 0;
    shortage->retry_ms =
        merger->now_ms + merger->config.beat_ms + RETRY_TIMES * saturating_sub(merger->now_ms, c->began_ms);
    return false;
}

/* The lower of two limits. An `other` of 0 is no limit. */
static uint64_t lower_limit(uint64_t limit, uint64_t other)
{
    return other != 0 && other < limit ? other : limit;
}

uint64_t store_merger_write_limit(const struct store_merger *merger, uint64_t limit)
{
    const struct comparison *c = &merger->comparison;
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        const struct shortage *shortage = &merger->copies[i].shortage;
        limit = lower_limit(limit, shortage->write_limit);
        limit = lower_limit(limit, saturating_sub(merger->memory_max, shortage->delta_bytes));
    }
    if (c->stage == COMPARISON_WALKING && c->growth > 0) { /* keys are spread evenly over the positions */
        const double left = 1 - (double)c->from / (double)TABLE_CURSOR_END;
        limit = lower_limit(limit, saturating_sub(merger->memory_max, (uint64_t)(left * (double)c->growth)));
    }
    return limit;
}
