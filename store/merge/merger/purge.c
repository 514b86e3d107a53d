/* Decides which expired keys may be removed for good (docs/internals/MERGE.md, section Expiry). The leader scans the
 * expired bodies repeatedly, by position in the queue of deadlines. A key that a pass misses is found by the next. */
#include "store/merge/merger/state.h"
#include "store/plant.h"

/* A pass spends about 0.3 us on each key that it can't purge yet. The next pass waits 1 ms per this many such keys. */
#define KEPT_PER_MS 200u

/* The time up to which the other regions' deltas have been merged. Deltas that wait for memory may need the memory of
 * expired keys, so for their region the progress of its copy counts instead. */
struct horizon {
    uint64_t passed_ms; /* the time that all regions have passed, except silent ones */
    struct {
        const struct merger_copy *copy;
        uint64_t merged_ms, passed_ms; /* `passed_ms` is later only if the region's deltas wait for memory */
        bool is_silent;
    } regions[STORE_MERGER_COPIES_MAX];
    unsigned n;
};

static uint64_t last_delta_ms(const struct merge *merge, uint32_t origin)
{
    return vector_get(&merge->vector, origin) >> STORE_MERGE_TIMESTAMP_SHIFT;
}

/* The time of the region's last delta that waits for memory, or 0 if there is none. */
static uint64_t last_waiting_ms(const struct merger_copy *copy)
{
    const bool waits = copy->shortage.delta_bytes != 0 || copy->shortage.missing_bytes != 0;
    return waits && copy->has_own_slots && copy->state == STORE_COPY_READY && copy->store->merge != NULL
               ? last_delta_ms(copy->store->merge, copy->origin)
               : 0;
}

static void horizon_init(struct horizon *horizon, const struct store_merger *merger)
{
    const struct merge *own = merger_own(merger);
    horizon->passed_ms = own->store->time_ms;
    horizon->n = 0;
    for (unsigned i = 0; i < merger->config.n_copies && !STORE_PLANT(STORE_PLANT_MERGE_EXPIRY_DELETES); i++) {
        const struct merger_copy *copy = &merger->copies[i];
        const struct store_merge_origin *known = merge_origin_find(own, copy->origin);
        if (copy->state == STORE_COPY_REMOVED) {
            continue;
        }
        /* A lost region's successor may bring TTL extensions that no other region has received. */
        const bool is_lost = copy->state == STORE_COPY_LOST || (known != NULL && known->is_retired);
        const uint64_t heard_ms = known != NULL && known->heard_ms != 0 ? known->heard_ms : merger->leads_since_ms;
        const uint64_t merged_ms = is_lost ? 0 : last_delta_ms(own, copy->origin);
        const uint64_t waiting_ms = is_lost ? 0 : last_waiting_ms(copy);
        const uint64_t passed_ms = waiting_ms > merged_ms ? waiting_ms : merged_ms;
        const bool is_silent = merger->now_ms > heard_ms + merger->config.silence_ms;
        horizon->regions[horizon->n].copy = copy;
        horizon->regions[horizon->n].merged_ms = merged_ms;
        horizon->regions[horizon->n].passed_ms = passed_ms;
        horizon->regions[horizon->n++].is_silent = is_silent;
        horizon->passed_ms = !is_silent && passed_ms < horizon->passed_ms ? passed_ms : horizon->passed_ms;
    }
}

static bool may_have(struct store_merger *merger, const struct merger_copy *copy, const struct merged *key)
{
    if (copy->state != STORE_COPY_READY || !scope_has(copy->store, key->name)) {
        return true;
    }
    merged_open(&merger->their_key, copy->store, key->database, key->name);
    return merged_has_life(&merger->their_key);
}

static bool uses_copy_progress(const struct horizon *horizon, unsigned i)
{
    return horizon->regions[i].passed_ms > horizon->regions[i].merged_ms;
}

/* Returns the key's deadline, including the TTL extensions whose deltas wait for memory. Returns UINT64_MAX if such an
 * extension keeps the key alive. */
static uint64_t extended_ms(struct store_merger *merger, const struct horizon *horizon, const struct merged *key,
                            uint64_t deadline_ms)
{
    for (unsigned i = 0; i < horizon->n; i++) {
        if (uses_copy_progress(horizon, i) && may_have(merger, horizon->regions[i].copy, key)) {
            const struct merged *theirs = &merger->their_key;
            uint32_t setter = 0;
            const uint64_t their_ms = merged_is_hidden(theirs) ? cell_deadline_ms(&theirs->head, &setter) : UINT64_MAX;
            deadline_ms = their_ms > deadline_ms ? their_ms : deadline_ms;
        }
    }
    return deadline_ms;
}

/* True if this region is the one to purge the key. Two regions that purge it do no harm, but duplicate the work. */
static bool is_ours(struct store_merger *merger, const struct horizon *horizon, const struct merged *key)
{
    uint32_t setter = 0;
    const uint64_t own_ms = cell_deadline_ms(&key->head, &setter);
    const uint64_t deadline_ms = extended_ms(merger, horizon, key, own_ms);
    if (deadline_ms > own_ms && deadline_ms > horizon->passed_ms) {
        return false;
    }
    for (unsigned i = 0; i < horizon->n; i++) {
        const struct merger_copy *copy = horizon->regions[i].copy;
        if (horizon->regions[i].is_silent ? horizon->regions[i].passed_ms < deadline_ms && may_have(merger, copy, key)
                                          : copy->origin == setter && !uses_copy_progress(horizon, i)) {
            return false;
        }
    }
    return merged_is_hidden(key);
}

void merger_list_key(struct store_merger *merger, const struct merged *key)
{
    buffer_add_fixed(&merger->payload, key->database, 1);
    buffer_add_text(&merger->payload, key->name);
    buffer_add_number(&merger->payload, key_revision(key->head_key));
}

enum store_merger_next purge_job(struct store_merger *merger)
{
    const struct store *store = merger->config.own;
    const struct deadlines *shelf = database_deadlines(store, DATABASE_CELLS);
    struct horizon horizon;
    if (merger->purge.left == 0 && merger->now_ms >= merger->purge.next_ms) {
        merger->purge.left = shelf->n;
        merger->purge.n_kept = 0;
    }
    merger->purge.left = merger->purge.left < shelf->n ? merger->purge.left : shelf->n;
    if (merger->purge.left == 0) {
        return STORE_MERGER_IDLE;
    }
    horizon_init(&horizon, merger);
    const struct buffer *payload = merger_payload(merger, PAYLOAD_PURGE);
    for (unsigned n = 0; n < MERGER_WORK_MAX && merger->purge.left > 0 && payload->len < merger_payload_max(merger) / 2;
         n++) {
        const struct deadline seat = deadlines_entry_at(shelf, --merger->purge.left);
        const bool is_due = seat.at_ms - EXPIRED_BODY_OFFSET_MS <= horizon.passed_ms &&
                            scope_has(store, without_tag(key_name(seat.key)));
        if (is_due) {
            const struct iovec name = key_name(seat.key);
            merged_open(&merger->own_key, store, hidden_database_of(name), without_tag(name));
        }
        if (is_due && is_ours(merger, &horizon, &merger->own_key)) {
            merger_list_key(merger, &merger->own_key);
            merger->stats.purged++;
        } else {
            merger->purge.n_kept++;
        }
    }
    merger->purge.next_ms = merger->now_ms + merger->config.beat_ms / 2 + merger->purge.n_kept / KEPT_PER_MS;
    return payload->len > 1 ? STORE_MERGER_PROPOSE : merger->purge.left > 0 ? STORE_MERGER_AGAIN : STORE_MERGER_IDLE;
}
