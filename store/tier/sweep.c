/* The marks of use are a lossy table of one byte for each 512 bytes of memory. They are separate from those of
 * eviction, which cost 8 to 16 bytes for every key, cold or not.
 *
 * To collect a sparse segment, the walk reads its values, and adds them to its batches. Disk space counts as short
 * while 70 % of the file are in use, and the last 15 % are for collection alone. */
#include "store/tier/sweep.h"

#include "store/keyspace/keys.h"
#include "store/keyspace/pause.h"
#include "store/search/hooks.h"
#include "store/tier/state.h"

#define STEP_KEYS 2048u
/* A turn is one pass of the sweep over all keys. The first turn clears the marks of use. After two more turns that find
 * no value to spill the marks are ignored, and after three the sweep rests. */
#define TURNS_TO_FORCE 3u
#define TURNS_TO_REST 4u
/* Segments with less than LIVE_PERCENT live data are collected once their garbage is 1/GARBAGE_PART of all space. The
 * _SHORT values apply when disk space is short. */
#define LIVE_PERCENT 50u
#define LIVE_PERCENT_SHORT 72u
#define GARBAGE_PART 4u
#define GARBAGE_PART_SHORT 32u
/* After a turn that has found few small values, the next waits until the data in memory has grown by this part. */
#define FUTILE_PART 32u

/* A value of at least CHANGED_BYTES_MIN that a write had to load is spilled again only after CHANGED_TURNS turns
 * without a use. The low bits of its second mark count these turns. */
#define CHANGED_BYTES_MIN 16384u
#define CHANGED_TURNS 7u

/* One run of the walk. */
struct visit {
    struct tier *tier;
    uint64_t keep_bytes;
    bool collects, takes_small;
    unsigned budget; /* the number of keys left to visit */
};

void tier_sweep_note_value(struct tier *tier, uint64_t hash)
{
    if (tier->config.spills_all) {
        tier->sweep.spill_turn = tier->sweep.turns + 2;
        tier->sweep.progress_turn = tier->sweep.turns;
    } else {
        tier_mark(tier, hash);
    }
}

static uint8_t *second_mark(const struct tier *tier, uint64_t hash)
{
    return &tier->changed[hash & tier->ghosts_mask];
}

void tier_sweep_note_change(struct tier *tier, uint64_t hash, size_t len)
{
    if (len >= CHANGED_BYTES_MIN) {
        *second_mark(tier, hash) = tier_mark_of(hash) | CHANGED_TURNS;
    }
}

/* --- What is due -------------------------------------------------------------------------------------------------- */

static uint64_t position_of(const struct tier_sweep *s)
{
    return s->database * TABLE_CURSOR_END + s->cursor;
}

static unsigned live_percent(const struct tier *tier)
{
    return tier->config.limits.is_space_short ? LIVE_PERCENT_SHORT : LIVE_PERCENT;
}

static uint64_t fixed_bytes(const struct tier *tier)
{
    return store_fixed_memory(tier->store) + tier->load_overhead_bytes;
}

int64_t tier_sweep_excess(const struct tier *tier)
{
    const uint64_t limit = tier->config.limits.fixed_bytes, futile = tier->sweep.futile_bytes;

    return limit == 0 || tier->store->merge != NULL
               ? INT64_MIN
               : (int64_t)fixed_bytes(tier) - (int64_t)(limit > futile ? limit : futile);
}

void tier_sweep_plan(struct tier *tier)
{
    struct tier_sweep *s = &tier->sweep;
    const uint64_t segment_bytes = tier->config.device->segment_bytes;
    const uint64_t part = tier->config.limits.is_space_short ? GARBAGE_PART_SHORT : GARBAGE_PART;
    const uint64_t futile_max = fixed_bytes(tier) + fixed_bytes(tier) / FUTILE_PART;

    s->progress_turn = s->turns - s->progress_turn >= TURNS_TO_REST ? s->turns : s->progress_turn;
    s->futile_bytes = s->futile_bytes < futile_max ? s->futile_bytes : futile_max;
    if (!s->collects && tier_segments_garbage(&tier->segments, live_percent(tier)) >
                            2 * segment_bytes + tier->segments.n_owned * segment_bytes / part) {
        s->collects = true;
        s->collect_turn = s->turns + 1;
        s->collect_position = position_of(s);
    }
}

/* True for a merge group, whose values can't be spilled because its cells refer to their bytes. While a snapshot is
 * loaded, the cells alone may show that this is one. */
static bool merges(const struct store *store)
{
    return store->merge != NULL || database_table(store, DATABASE_CELLS)->n_keys > 0;
}

static bool has_space(const struct tier *tier)
{
    const struct store_tier_limits *limits = &tier->config.limits;

    return tier->cold_memory + tier->batches.saving < limits->cold_bytes &&
           (limits->disk_bytes == 0 ||
            (uint64_t)tier->segments.n_owned * tier->config.device->segment_bytes <= limits->disk_bytes);
}

bool tier_sweep_can_spill(const struct tier *tier)
{
    return tier->batches.error == 0 && has_space(tier);
}

/* True if more values should be spilled. A batch that has begun is filled, so that the device gets few, large
 * writes. */
static bool wants_spill(const struct visit *v)
{
    const struct tier *tier = v->tier;
    const struct tier_batches *b = &tier->batches;
    const uint64_t more = b->saving == 0                         ? 0
                          : v->keep_bytes / 4 < TIER_BATCH_BYTES ? v->keep_bytes / 4
                                                                 : TIER_BATCH_BYTES;
    const bool is_due = tier->config.spills_all ? tier->sweep.turns < tier->sweep.spill_turn
                                                : tier_warm_bytes(tier) + more > v->keep_bytes + b->saving;

    return is_due && has_space(tier) && tier->sweep.turns - tier->sweep.progress_turn < TURNS_TO_REST;
}

static bool wants_small(const struct tier *tier)
{
    return tier_sweep_excess(tier) > 0 && (has_space(tier) || tier->config.is_blocking);
}

static bool wants_walk(const struct visit *v)
{
    const struct tier *tier = v->tier;
    const bool collects = v->collects && tier->sweep.collects;

    return !tier->batches.is_full && tier_batch_can_write(tier) &&
           (collects ? !read_ahead_is_full(&tier->sweep.moves, tier->store) : v->takes_small || wants_spill(v));
}

/* --- The walk ----------------------------------------------------------------------------------------------------- */

static bool is_spillable(const struct tier *tier, const struct key *key)
{
    return (tier->config.spills_all ? stub_is_possible(key) : stub_saving(key) > 0) &&
           stub_value_bytes(key) <= tier_batch_value_bytes_max(tier);
}

/* True if a write has recently had to load this value (see CHANGED_TURNS). Each call counts as one turn. */
static bool is_changed_often(const struct tier *tier, const struct key *key, uint64_t hash, bool is_used)
{
    uint8_t *mark = second_mark(tier, hash);
    const uint8_t full = tier_mark_of(hash) | CHANGED_TURNS;

    if ((*mark | CHANGED_TURNS) != full || (*mark & CHANGED_TURNS) == 0 || stub_value_bytes(key) < CHANGED_BYTES_MIN) {
        return false;
    }
    *mark = is_used ? full : *mark - 1;
    return true;
}

/* True if the key stays in memory for this turn, because it was used, is changed often, or is indexed. Queries read
 * documents without declaring them, so indexed keys stay while they take less than half of `keep_bytes`. */
static bool is_spared(struct tier *tier, const struct key *key, unsigned database)
{
    struct tier_sweep *s = &tier->sweep;
    const uint64_t hash = keyspace_hash(tier->store, key_name(key));
    uint8_t *mark = &tier->marks[hash & tier->marks_mask];
    const bool is_used = *mark == tier_mark_of(hash), is_indexed = database == 0 && search_covers(tier->store, key);
    const bool is_changed = is_changed_often(tier, key, hash, is_used);

    *mark = is_used ? 0 : *mark;
    s->indexed_bytes += is_indexed ? stub_saving(key) : 0;
    return !tier->config.spills_all && s->turns - s->progress_turn < TURNS_TO_FORCE &&
           (is_used || is_changed || (is_indexed && s->last_indexed_bytes < tier->config.limits.keep_bytes / 2));
}

/* Queues the extents that lie in sparse segments. Those of a wide stub are read and moved one by one. */
static void collect(struct tier *tier, const struct key *key)
{
    const struct stub stub = stub_of(key);
    const struct iovec name = key_name(key);
    uint8_t block[sizeof(struct key) + KEY_LONG_NAME_BYTES + 1 + STUB_NAME_BYTES_MAX + STUB_BYTES_MAX];
    struct key *alone = (struct key *)block;

    for (unsigned i = 0; i < stub.n_extents; i++) {
        const struct stub_extent extent = stub_extent_at(key, i);
        if (!tier_segments_is_sparse(&tier->segments, extent.offset, live_percent(tier))) {
            continue;
        }
        if (stub.n_extents > 1) {
            const size_t header = key_header_bytes(KEYSPACE_STRING | KEY_COLD, name.iov_len, 1, false);
            const size_t len = stub_encode_extent(block + header + name.iov_len, extent);
            key_header_write(alone, KEYSPACE_STRING | KEY_COLD, name.iov_len, len, false);
            key_revision_set(alone, 0);
            memcpy(block + header, name.iov_base, name.iov_len);
        }
        read_ahead_push(&tier->sweep.moves, tier->store, stub.n_extents > 1 ? alone : key, tier->sweep.database);
    }
}

static bool visit_cb(void *ctx, struct key *key)
{
    struct visit *v = ctx;
    struct tier *tier = v->tier;
    struct tier_sweep *s = &tier->sweep;

    v->budget -= v->budget > 0;
    if (key_is_cold(key) && (!v->collects || !s->collects)) {
        return v->budget > 0;
    }
    if (key_is_cold(key)) {
        collect(tier, key);
    } else if (v->takes_small && stub_extra_saving(key) > 0) {
        s->small_bytes += tier_batch_add(tier, key, s->database) ? stub_extra_saving(key) : 0;
    } else if (is_spillable(tier, key) && wants_spill(v) && !is_spared(tier, key, s->database) &&
               tier_batch_add(tier, key, s->database)) {
        s->progress_turn = s->turns;
    }
    return v->budget > 0 && wants_walk(v);
}

static void walk(struct visit *v)
{
    struct tier_sweep *s = &v->tier->sweep;
    const struct store *store = v->tier->store;
    const struct table *table = database_table(store, s->database);

    s->cursor = table->n_keys > 0 ? table_walk(table, s->cursor, visit_cb, v) : TABLE_CURSOR_END;
    v->budget -= v->budget > 0;
    if (s->cursor == TABLE_CURSOR_END) {
        s->cursor = 0;
        s->database++;
    }
    const bool has_ended = s->database >= store->n_databases || s->database >= STORE_DATABASES;
    s->has_skipped_small |= !v->takes_small;
    if (has_ended) {
        const uint64_t fixed = fixed_bytes(v->tier), step = fixed / FUTILE_PART;
        s->futile_bytes = !s->has_skipped_small && s->small_bytes <= step / 2 ? fixed + step : s->futile_bytes;
        s->progress_turn += v->takes_small && !wants_spill(v); /* a turn that only sought small values isn't futile */
        s->has_skipped_small = false;
        s->small_bytes = 0;
        v->takes_small = wants_small(v->tier);
        s->database = 0;
        s->turns++;
        s->last_indexed_bytes = s->indexed_bytes;
        s->indexed_bytes = 0;
    }
    s->collects = s->collects &&
                  (s->turns < s->collect_turn || (s->turns == s->collect_turn && position_of(s) < s->collect_position));
    /* A batch ends with its turn, so that no key is added twice. */
    v->tier->batches.is_full = v->tier->batches.is_full || (has_ended && v->tier->batches.len > 0);
}

static void add_moves(struct tier *tier)
{
    struct read_ahead *moves = &tier->sweep.moves;
    unsigned database;

    for (struct tier_fetch *fetch; (fetch = read_ahead_peek(moves, &database)) != NULL;) {
        if (!tier_batch_add_move(tier, fetch, database)) {
            return;
        }
        read_ahead_pop(moves, tier->store);
    }
}

/* Fills the open batch, and writes it when nothing more can be added soon. Returns true if it should be called
 * again. */
static bool advance(struct visit *v, bool blocks)
{
    struct tier *tier = v->tier;
    struct read_ahead *moves = &tier->sweep.moves;

    if (!tier_batch_can_write(tier) || merges(tier->store)) {
        read_ahead_clear(moves, tier->store);
        tier_batch_abort_long(tier);
        return false;
    }
    if (!tier_batch_continue_long(tier) && v->collects) {
        add_moves(tier);
    }
    v->takes_small = wants_small(tier);
    for (v->budget = STEP_KEYS; v->budget > 0 && wants_walk(v);) {
        walk(v);
    }
    if (wants_walk(v)) {
        return true;
    }
    const bool has_moves = v->collects && !tier->batches.is_full && read_ahead_start(moves, tier->store);
    const bool writes = tier->batches.len > 0 && (tier->batches.is_full || !has_moves);
    if (writes) {
        tier_batch_write(tier, blocks);
    }
    return writes ? blocks : has_moves;
}

bool tier_sweep_step(struct tier *tier)
{
    struct visit v = {.tier = tier, .keep_bytes = tier->config.limits.keep_bytes, .collects = true};

    tier_batch_poll(tier);
    return tier->batches.writing == NULL && advance(&v, false);
}

void tier_sweep_until(struct tier *tier, uint64_t bytes)
{
    struct visit v = {.tier = tier, .keep_bytes = bytes, .collects = tier->config.is_blocking};

    tier_batch_poll(tier);
    if (tier->batches.writing != NULL) { /* its extents must be committed in their order */
        tier_batch_abort_long(tier);
    }
    while (advance(&v, true)) {
        (void)pause_after(tier->store, PAUSE_EVERY);
    }
}

void tier_sweep_spill(struct tier *tier, const struct key *key)
{
    const struct store *store = tier->store;
    const bool stays = store->selected == 0 && search_covers(store, key) && !tier->config.spills_all &&
                       tier_warm_bytes(tier) < tier->config.limits.keep_bytes / 2;
    const bool fits = has_space(tier) || tier_warm_bytes(tier) > tier->config.limits.stop_bytes;

    if (stays || !fits || database_is_internal(store->selected) || !is_spillable(tier, key) || merges(store)) {
        return;
    }
    if (!tier_batch_add(tier, key, store->selected) && tier->batches.is_full) {
        tier_batch_write(tier, true);
        (void)tier_batch_add(tier, key, store->selected);
    }
    while (tier_batch_continue_long(tier)) {
        tier_batch_write(tier, true);
    }
}
