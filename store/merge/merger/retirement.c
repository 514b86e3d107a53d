/* Origins that are gone (docs/internals/MERGE.md, section Lost regions): retiring them, sealing them, and the sweep
 * that cleans up after them and rebalances bounded counters. */
#include "store/merge/bounded/escrow.h"
#include "store/merge/merger/state.h"
#include "store/plant.h"
#include "store/prefixes.h"
#include "store/value/hash.h"

/* The pause between sweeps that are not urgent: a fixed time, and a multiple of what the last one took. */
#define SWEEP_PAUSE_MS 10000u
#define SWEEP_PAUSE_TIMES 20u

/* --- Retiring ----------------------------------------------------------------------------------------------------- */

static void add_due(const struct merge *own, uint32_t origin, struct vector *due)
{
    if (origin != 0 && origin != own->origin && !merge_is_retired(own, origin)) {
        (void)vector_raise(due, (struct dot){origin, 1});
    }
}

unsigned retirement_due(const struct store_merger *merger, uint32_t origins[STORE_MERGE_ORIGINS_MAX])
{
    const struct merge *own = merger_own(merger);
    struct vector due;
    due.n = 0;
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        const struct merger_copy *copy = &merger->copies[i];
        const struct merge *theirs = copy->state != STORE_COPY_ABSENT ? copy->store->merge : NULL;
        if (copy->state == STORE_COPY_LOST || copy->state == STORE_COPY_REMOVED) {
            add_due(own, copy->origin, &due);
        }
        for (unsigned o = 0; theirs != NULL && merger_copy_is_source(copy) && o < theirs->n_origins; o++) {
            add_due(own, theirs->origins[o].is_retired ? theirs->origins[o].origin : 0, &due);
        }
    }
    for (unsigned i = 0; i < due.n; i++) {
        origins[i] = due.at[i].origin;
    }
    return due.n;
}

/* --- Sealing ------------------------------------------------------------------------------------------------------ */

static unsigned count_retired(const struct merge *merge)
{
    unsigned n = 0;
    for (unsigned i = 0; i < merge->n_origins; i++) {
        n += merge->origins[i].is_retired;
    }
    return n;
}

static unsigned count_sealed(const struct merge *merge)
{
    unsigned n = 0;
    for (unsigned i = 0; i < merge->vector.n; i++) {
        n += merge->vector.at[i].timestamp == STORE_MERGE_SEALED;
    }
    return n;
}

unsigned retirement_shared(const struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger), *theirs = copy->store->merge;
    for (unsigned i = 0; i < own->n_origins; i++) {
        if (own->origins[i].is_retired && (theirs == NULL || !merge_is_retired(theirs, own->origins[i].origin))) {
            return 0;
        }
    }
    return count_retired(own);
}

bool retirement_wants_comparison(const struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger);
    const unsigned n_retired = count_retired(own);
    return n_retired > count_sealed(own) && copy->compared_retired != n_retired && retirement_shared(copy) == n_retired;
}

/* Seals the retired origins once all regions were compared. Also waits for a lost region, whose successor may bring
 * writes of a retired origin that nobody else has. */
enum store_merger_next seal_job(struct store_merger *merger)
{
    const struct merge *own = merger_own(merger);
    const unsigned n_retired = count_retired(own);
    if (n_retired == count_sealed(own)) {
        return STORE_MERGER_IDLE;
    }
    for (unsigned i = 0; i < merger->config.n_copies && !STORE_PLANT(STORE_PLANT_MERGE_SEAL_EARLY); i++) {
        const struct merger_copy *copy = &merger->copies[i];
        if (copy->state != STORE_COPY_REMOVED &&
            (!merger_copy_is_source(copy) || copy->compared_retired != n_retired)) {
            return STORE_MERGER_IDLE;
        }
    }
    struct buffer *payload = merger_payload(merger, PAYLOAD_SEAL);
    for (unsigned i = 0; i < own->n_origins; i++) {
        if (own->origins[i].is_retired) {
            buffer_add_fixed(payload, own->origins[i].origin, ORIGIN_BYTES);
        }
    }
    return STORE_MERGER_PROPOSE;
}

/* --- The sweep ---------------------------------------------------------------------------------------------------- */

/* True if an element's cell needs cleanup. A large collection always counts: only the log entry can pause its scan. */
static bool elements_need_tidy(struct store_merger *merger, const struct key *found)
{
    const struct merge *own = merger_own(merger);
    struct value elements;
    struct cursor cursor;
    bool needs = found != NULL && key_large(found) != NULL;
    value_open(&elements, found, KEYSPACE_HASH);
    for (bool more = value_at(&elements, 0, &cursor); more && !needs; more = cursor_next(&cursor)) {
        struct hash_field field;
        hash_field_read(&field, cursor.element);
        needs = cell_decode(&merger->cell, field.value) && cell_tidy(&merger->cell, own->origin, &own->vector);
    }
    return needs;
}

struct sweeping {
    struct store_merger *merger;
    bool frees_markers;
    size_t work;
};

static void sweep_cb(void *ctx, const struct key *head)
{
    struct sweeping *s = ctx;
    struct store_merger *merger = s->merger;
    const struct merge *own = merger_own(merger);
    struct merged *key = &merger->own_key;
    const struct iovec name = key_name(head);
    merged_open(key, own->store, hidden_database_of(name), without_tag(name));
    merger->sweep.frozen_units += escrow_frozen(own, &key->head);
    merger->sweep.has_seen_demand |= escrow_has_demand(own, &key->head);
    if (escrow_needs_tidy(own, &key->head) ||
        (s->frees_markers && (cell_tidy(&key->head, own->origin, &own->vector) ||
                              elements_need_tidy(merger, merged_find(key, HIDDEN_ELEMENTS))))) {
        merger_list_key(merger, key);
    }
    s->work += s->frees_markers ? 4 : 1;
}

static bool has_bounded_prefix(const struct store *store)
{
    struct store_prefix row;
    bool found = false;
    for (unsigned i = 0; !found && store_prefix_at(store, i, &row); i++) {
        found = (store_merge_rules_of(row.group) & STORE_MERGE_BOUNDED) != 0;
    }
    return found;
}

/* A new leader sweeps once, since it can't know what the former one has left undone. Bounded counters are rebalanced
 * when the set of reachable regions changes. Old demands, and the count of frozen units, can wait. */
static bool sweep_is_due(struct store_merger *merger)
{
    const struct merge *own = merger_own(merger);
    const uint64_t reachable = escrow_reachable(own);
    if ((own->sweep != 0 && own->sweep != merger->sweep.id) || (!merger->sweep.has_run && count_retired(own) > 0)) {
        return true;
    }
    if (merger->sweep.is_running) {
        return false;
    }
    const bool has_leftovers = merger->sweep.has_seen_demand || merger->sweep.frozen_units > 0 ||
                               merger->sweep.share_short != own->share_short;
    if (merger->sweep.has_run && reachable == merger->sweep.reachable &&
        !(has_leftovers && merger->now_ms >= merger->sweep.again_ms)) {
        return false;
    }
    merger->sweep.has_run = true;
    merger->sweep.reachable = reachable;
    return has_bounded_prefix(own->store);
}

enum store_merger_next sweep_job(struct store_merger *merger)
{
    const struct merge *own = merger_own(merger);
    struct sweeping sweeping = {.merger = merger, .frees_markers = own->markers > 0 && count_sealed(own) > 0};
    if (sweep_is_due(merger)) {
        merger->sweep.is_running = merger->sweep.has_run = true;
        merger->sweep.reachable = escrow_reachable(own);
        merger->sweep.share_short = own->share_short;
        merger->sweep.has_seen_demand = false;
        merger->sweep.began_ms = merger->now_ms;
        merger->sweep.id = own->sweep;
        merger->sweep.position = merger->sweep.frozen_units = 0;
    }
    if (!merger->sweep.is_running) {
        return STORE_MERGER_IDLE;
    }
    struct buffer *payload = merger_payload(merger, PAYLOAD_TIDY);
    buffer_add_fixed(payload, 0, TIMESTAMP_BYTES);
    while (merger->sweep.position < TABLE_CURSOR_END && sweeping.work++ < MERGER_WORK_MAX &&
           payload->len < merger_payload_max(merger) / 2) {
        merger->sweep.position = hidden_walk(own->store, merger->sweep.position, sweep_cb, &sweeping);
    }
    if (merger->sweep.position < TABLE_CURSOR_END) {
        return payload->len > 1 + TIMESTAMP_BYTES ? STORE_MERGER_PROPOSE : STORE_MERGER_AGAIN;
    }
    merger->sweep.is_running = false;
    merger->sweep.again_ms =
        merger->now_ms + SWEEP_PAUSE_MS + SWEEP_PAUSE_TIMES * (merger->now_ms - merger->sweep.began_ms);
    merger->stats.frozen_units = merger->sweep.frozen_units;
    memcpy(payload->data + 1, &merger->sweep.id, TIMESTAMP_BYTES);
    return payload->len > 1 + TIMESTAMP_BYTES || merger->sweep.id != 0 ? STORE_MERGER_PROPOSE : STORE_MERGER_IDLE;
}
