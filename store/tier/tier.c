/* The life of a tier, its reactions to the store's events, and its statistics. */
#include "base/levels.h"
#include "store/entry/allocate.h"
#include "store/tier.h"

#include <assert.h>
#include <stdlib.h>

#include "store/commands/call.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/plant.h"
#include "store/tier/hooks.h"
#include "store/tier/lookup.h"

/* The tables of marks, ghosts and fetches have one entry for this many bytes of their limit. */
#define BYTES_PER_MARK 512u
#define BYTES_PER_GHOST 16384u
#define BYTES_PER_BUCKET 1024u
#define PLACES_MIN 256u
#define PLACES_MAX (UINT64_C(1) << 26)
/* With spills_all, a store with at most this many keys spills after each command. */
#define SPILL_ALL_KEYS_MAX 256u
/* While a snapshot loads, the store's overhead is measured again each time this many keys have been added. */
#define MEASURE_KEYS 64u

void *tier_io_buffer(size_t len)
{
    void *buffer = aligned_alloc(STORE_TIER_BLOCK, len);

    if (buffer == NULL) {
        memory_exhausted(len);
    }
    return buffer;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static uint64_t places_for(uint64_t wanted)
{
    uint64_t n = PLACES_MIN;

    while (n < wanted && n < PLACES_MAX) {
        n *= 2;
    }
    return n;
}

void store_tier_attach(struct store *store, const struct store_tier_config *config)
{
    const uint64_t keep_bytes = config->is_blocking ? 0 : config->limits.keep_bytes;
    struct tier *tier = must_calloc(1, sizeof *tier);

    assert(store->local.tier == NULL);
    assert(config->device->segment_bytes % STORE_TIER_BLOCK == 0);
    assert((uint64_t)config->device->n_segments * config->device->segment_bytes <= STORE_TIER_DEVICE_BYTES_MAX);
    *tier = (struct tier){.store = store,
                          .config = *config,
                          .events = 1,
                          .marks_mask = places_for(keep_bytes / BYTES_PER_MARK) - 1,
                          .ghosts_mask = places_for(keep_bytes / BYTES_PER_GHOST) - 1};
    tier->marks = must_calloc(tier->marks_mask + 1, sizeof *tier->marks);
    tier->changed = must_calloc(tier->ghosts_mask + 1, sizeof *tier->changed);
    tier->ghosts = must_calloc(tier->ghosts_mask + 1, sizeof *tier->ghosts);
    tier_segments_init(&tier->segments, config->device);
    tier_fetches_init(&tier->fetches, places_for(config->limits.buffer_bytes / BYTES_PER_BUCKET));
    store->local.tier = tier;
}

static void free_if_done(struct tier *tier)
{
    if (tier->store == NULL && tier->n_requests == 0) {
        tier_fetches_fini(&tier->fetches);
        tier_batches_fini(&tier->batches);
        tier_segments_fini(&tier->segments);
        free(tier->marks);
        free(tier->changed);
        free(tier->ghosts);
        free(tier);
    }
}

void tier_detach(struct store *store)
{
    struct tier *tier = store->local.tier;

    read_ahead_clear(&tier->sweep.moves, store);
    tier->store = NULL;
    store->local.tier = NULL;
    free_if_done(tier);
}

void tier_io_begin(struct tier *tier, struct store_tier_io *io, bool blocks)
{
    struct store_tier_device *device = tier->config.device;

    tier->n_requests++;
    if (blocks) {
        device->run(device, io);
        io->done(io);
    } else {
        device->submit(device, io);
    }
}

void tier_io_end(struct tier *tier)
{
    tier->n_requests--;
    tier->events++;
    free_if_done(tier);
}

/* --- What the owner does ------------------------------------------------------------------------------------------ */

void store_tier_tick(struct store *store, const struct store_tier_limits *limits)
{
    struct tier *tier = store->local.tier;

    tier->config.limits = *limits;
    tier->load_overhead_bytes = 0;
    tier->tick++;
    tier->events++;
    tier_fetches_tick(tier);
    tier_batches_tick(tier);
    tier_sweep_plan(tier);
}

bool store_tier_step(struct store *store)
{
    assert(!store->running.applying);
    tier_fetches_release(store->local.tier, NULL);
    tier_promote(store->local.tier);
    return tier_sweep_step(store->local.tier);
}

/* True if memory can take no more while nothing can be spilled. */
static bool is_overfull(const struct tier *tier)
{
    const struct store_tier_limits *limits = &tier->config.limits;

    return tier_warm_bytes(tier) > limits->stop_bytes || tier_sweep_excess(tier) > 4 * (int64_t)limits->buffer_bytes;
}

bool store_tier_is_congested(const struct store *store)
{
    const struct tier *tier = store->local.tier;

    return store->merge == NULL &&
           (tier_sweep_can_spill(tier) ? tier_warm_bytes(tier) > tier->config.limits.wait_bytes : is_overfull(tier));
}

uint64_t store_tier_events(const struct store *store)
{
    return store->local.tier->events;
}

void store_tier_set_abort(struct store *store, bool (*aborts)(void *ctx), void *ctx)
{
    store->local.tier->aborts = aborts;
    store->local.tier->aborts_ctx = ctx;
}

/* --- Events of the store ------------------------------------------------------------------------------------------ */

void tier_key_written(struct store *store, const struct key *key)
{
    const uint64_t hash = keyspace_hash(store, key_name(key));

    assert(!key_is_cold(key));
    assert(table_contains(&store->table, hash, key)); /* fails if a copy of the key was changed */
    tier_sweep_note_value(store->local.tier, hash);
}

/* Fails the device if its writes fail while memory is overfull. A blocking store can't wait for free space. */
static void fail_if_overfull(struct tier *tier)
{
    if (tier->batches.error != 0 && is_overfull(tier)) {
        tier->config.device->fail(tier->config.device, STORE_TIER_UNWRITABLE, tier->batches.error);
    }
}

void tier_command_ended(struct store *store)
{
    struct tier *tier = store->local.tier;
    const struct store_tier_limits *limits = &tier->config.limits;
    const uint64_t warm_bytes = tier_warm_bytes(tier);

    tier_fetches_release(tier, NULL);
    const bool spills_now = (tier->config.spills_all && store_keys(store) <= SPILL_ALL_KEYS_MAX) ||
                            (tier_sweep_excess(tier) > (int64_t)limits->buffer_bytes && tier_batch_can_write(tier));
    if (tier->config.is_blocking &&
        (spills_now || warm_bytes > limits->keep_bytes + (tier->config.spills_all ? TIER_BATCH_BYTES : 0))) {
        store_tier_tick(store, limits);
        tier_sweep_until(tier, limits->keep_bytes);
        fail_if_overfull(tier);
    } else if (spills_now || warm_bytes > limits->wait_bytes + 2 * limits->buffer_bytes) {
        tier_sweep_until(tier, limits->wait_bytes);
    }
}

void tier_key_loaded(struct store *store, const struct key *key, uint64_t logical_bytes)
{
    struct tier *tier = store->local.tier;

    if (logical_bytes > tier->config.limits.keep_bytes || tier->config.spills_all) {
        tier_sweep_spill(tier, key);
    }
    if (store->table.n_keys % MEASURE_KEYS == 0) {
        struct store_footprint footprint;
        store_footprint(store, &footprint);
        tier->load_overhead_bytes = footprint.overhead_bytes;
    }
    if (tier_sweep_excess(tier) > 0) {
        tier_sweep_until(tier, tier->config.limits.stop_bytes);
    }
    fail_if_overfull(tier);
}

void tier_load_ended(struct store *store)
{
    tier_batch_write(store->local.tier, true);
    if (store->local.tier->config.is_blocking) { /* a tool has no loop that would do this before it reads the values */
        (void)memory_give_back(store->memory, SIZE_MAX / 2);
    }
}

void tier_keys_discarded(struct store *store, bool are_in_snapshot)
{
    struct tier *tier = store->local.tier;

    read_ahead_clear(&tier->sweep.moves, store);
    tier_batch_abort_long(tier);
    tier_segments_flush(&tier->segments, are_in_snapshot && !STORE_PLANT(STORE_PLANT_TIER_REUSED_EARLY));
    tier->cold_memory = tier->extra_memory = tier->stats.cold_keys = tier->stats.cold_bytes = 0;
}

void tier_snapshot_ended(struct store *store)
{
    tier_segments_drop_flushed(&store->local.tier->segments);
}

void tier_keys_taken(struct store *store, struct store *loaded)
{
    struct tier *tier = store->local.tier, *from = loaded->local.tier;

    read_ahead_clear(&from->sweep.moves, loaded);
    tier_fetches_clear(from);
    tier_segments_take(&tier->segments, &from->segments);
    tier->cold_memory = from->cold_memory;
    tier->extra_memory = from->extra_memory;
    tier->stats.cold_keys = from->stats.cold_keys;
    tier->stats.cold_bytes = from->stats.cold_bytes;
    tier->stats.spilled_bytes += from->stats.spilled_bytes;
}

/* --- Statistics --------------------------------------------------------------------------------------------------- */

static uint64_t spillable_here(const struct store *store)
{
    return store->merge == NULL ? store->spillable_bytes : 0;
}

/* A store that was just loaded does not know its feature level yet, and counts values with wide stubs as spillable. Too
 * low a result would make its leader evict cold keys. */
uint64_t store_spillable_memory(const struct store *store)
{
    const bool has_older = store->running.level != 0 && store->running.level < LEVEL_WIDE_STUBS && store->merge == NULL;

    return spillable_here(store) - (has_older ? store->wide_bytes : 0);
}

uint64_t store_cold_memory(const struct store *store)
{
    return store->local.tier != NULL ? store->local.tier->cold_memory : 0;
}

uint64_t store_warm_memory(const struct store *store)
{
    return store_memory(store) - store_fixed_memory(store) - store_cold_memory(store);
}

uint64_t store_fixed_memory(const struct store *store)
{
    return store_memory(store) - spillable_here(store) -
           (store->local.tier != NULL ? store->local.tier->extra_memory : 0);
}

void store_tier_stats(const struct store *store, struct store_tier_stats *stats)
{
    const struct tier *tier = store->local.tier;

    *stats = tier != NULL ? tier->stats : (struct store_tier_stats){0};
    stats->disk_bytes = tier != NULL ? (uint64_t)tier->segments.n_owned * tier->config.device->segment_bytes : 0;
}

void tier_stats_reset(struct store *store)
{
    struct store_tier_stats *stats = &store->local.tier->stats;

    *stats = (struct store_tier_stats){
        .cold_keys = stats->cold_keys, .cold_bytes = stats->cold_bytes, .longest_bytes = stats->longest_bytes};
}
