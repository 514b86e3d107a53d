/* How the regions divide the free memory, so that what they admit fits after merging (docs/internals/MERGE.md, section
 * Memory). */
#include "base/number.h"
#include "store/merge/merger/state.h"
#include "store/plant.h"

/* A region is partitioned after this many heartbeats without a merge in one direction, or with a full window. */
#define LINK_BEATS 2u

/* --- Links -------------------------------------------------------------------------------------------------------- */

static bool is_recent(const struct store_merger *merger, uint64_t at_ms)
{
    return merger->now_ms <= at_ms + LINK_BEATS * (uint64_t)merger->config.beat_ms;
}

static bool stays_linked(const struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger);
    const struct store_merge_origin *known = own != NULL ? merge_origin_find(own, copy->origin) : NULL;
    const bool is_too_slow = copy->link.is_awaited && !is_recent(copy->merger, copy->merger->unpaused_ms);
    return copy->link.is_up && !is_too_slow && is_recent(copy->merger, copy->link.acked_ms) && known != NULL &&
           is_recent(copy->merger, known->heard_ms);
}

/* Advances the link's round. After a partition the link is up again only once a round completes quickly, so that
 * clients don't wait while the backlog is merged. */
static void follow_link(struct merger_copy *copy, const struct merge *own, const struct merge *theirs)
{
    const struct store_merger *merger = copy->merger;
    struct merger_link *link = &copy->link;
    const uint64_t acked = vector_get(&theirs->vector, own->origin);
    link->acked_ms = acked != link->acked_timestamp ? merger->now_ms : link->acked_ms;
    link->acked_timestamp = acked;
    if (!link->round.is_returning && vector_covers(&theirs->vector, &link->round.wanted)) {
        link->round.is_returning = true;
        vector_copy(&link->round.wanted, &theirs->vector);
    }
    if (link->round.is_returning && vector_covers(&own->vector, &link->round.wanted)) {
        link->is_up = link->is_up || is_recent(merger, link->round.began_ms);
        link->acked_bytes = link->round.bytes;
        link->round.is_returning = false;
        link->round.began_ms = merger->now_ms;
        link->round.bytes = store_memory(own->store);
        vector_copy(&link->round.wanted, &own->vector);
    }
}

void reserve_follow(struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger), *theirs = copy->store->merge;
    if (copy->state == STORE_COPY_ABSENT) {
        return;
    }
    if (copy->merged_bytes == 0 || deltas_are_connected(copy)) {
        copy->merged_bytes = 1 + saturating_sub(store_memory(copy->store), delta_queue_bytes(&copy->queue));
    }
    if (own != NULL && theirs != NULL) {
        follow_link(copy, own, theirs);
    }
}

/* --- Shares ------------------------------------------------------------------------------------------------------- */

static bool has_share(const struct merger_copy *copy)
{
    return copy->state != STORE_COPY_LOST && copy->state != STORE_COPY_REMOVED &&
           !STORE_PLANT(STORE_PLANT_MERGE_RESERVES_NOTHING);
}

/* The size of the data that both groups have. Both estimates may be too low: `acked_bytes` changes only once per round,
 * and `merged_bytes` lacks this group's idempotency records. */
static uint64_t common_bytes(const struct merger_copy *copy)
{
    return copy->link.acked_bytes > copy->merged_bytes ? copy->link.acked_bytes : copy->merged_bytes;
}

/* Writes pause when this group is more than a *window* ahead of a linked region. The window is half of a region's share
 * of the free memory; the other half is for the write that exceeds it. Merges may exceed `limit` up to `memory_max`,
 * which keeps the window open at the limit. */
struct store_merger_reserve store_merger_reserve(struct store_merger *merger, uint64_t limit)
{
    struct merger_copy *const end = merger->copies + merger->config.n_copies;
    const uint64_t used = store_memory(merger->config.own);
    uint64_t unused = 0, n_regions = 1;
    for (struct merger_copy *copy = merger->copies; copy < end; copy++) {
        copy->link.is_up = stays_linked(copy);
        n_regions += has_share(copy);
        unused += has_share(copy) && !copy->link.is_up && copy->merged_bytes != 0
                      ? saturating_sub(limit, copy->merged_bytes)
                      : 0;
    }
    struct store_merger_reserve reserve = {.bytes = unused / n_regions};
    for (struct merger_copy *copy = merger->copies; copy < end; copy++) {
        const uint64_t room =
            saturating_sub(limit - reserve.bytes, common_bytes(copy)) + saturating_sub(merger->memory_max, limit);
        const uint64_t pause = common_bytes(copy) + room / (2 * n_regions);
        if (has_share(copy) && copy->link.is_up && (reserve.pause_bytes == 0 || pause < reserve.pause_bytes)) {
            reserve.pause_bytes = pause;
        }
        copy->link.is_awaited = used > pause;
    }
    if (reserve.pause_bytes == 0 || used <= reserve.pause_bytes) {
        merger->unpaused_ms = merger->now_ms;
    }
    return reserve;
}
