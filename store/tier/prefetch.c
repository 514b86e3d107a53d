/* Starts to read the cold values that a request or an entry is going to need. */
#include "store/command.h"
#include "store/guards/guard.h"
#include "store/keyspace/keys.h"
#include "store/parts.h"
#include "store/prepared/state.h"
#include "store/tier/state.h"

struct tier_prefetch {
    struct tier *tier;
    bool may_start, releases;
    unsigned database;
    enum store_tier_state state;
    bool is_repeated;       /* an earlier call has started a read that is still in flight */
    uint64_t bytes;         /* the size of the values so far */
    uint64_t command_bytes; /* the size of the current command's values */
    uint64_t command_bytes_max;
};

static struct tier_prefetch prefetch_of(struct tier *tier, enum store_tier_turn turn)
{
    const uint64_t space = tier->config.limits.buffer_bytes / (turn == STORE_TIER_LATER ? 2 : 1);

    return (struct tier_prefetch){.tier = tier,
                                  .releases = turn == STORE_TIER_DONE,
                                  .may_start = turn == STORE_TIER_NOW || tier->fetches.prefetched_bytes < space};
}

static void prefetch_key_cb(void *ctx, struct iovec name, unsigned use)
{
    struct tier_prefetch *p = ctx;
    struct tier *tier = p->tier;

    if ((use & KEY_NOT_KEY) != 0 || p->is_repeated || p->state == STORE_TIER_BUFFER_FULL) {
        return;
    }
    const struct key *key = keyspace_find_header(tier->store, p->database, name);
    if (p->releases) {
        if (key != NULL && key_is_cold(key)) {
            tier_fetch_abandon(tier, key);
        }
        return;
    }
    if (key == NULL || !key_is_cold(key)) {
        tier_mark(tier, keyspace_hash(tier->store, name));
        return;
    }
    const uint64_t bytes = tier_fetch_bytes(key);
    const bool exists = tier_fetch_find(tier, key) != NULL, fits = p->bytes < tier->config.limits.buffer_bytes;
    p->bytes += bytes;
    p->command_bytes += bytes;
    if (fits && !exists && !p->may_start) {
        p->state = STORE_TIER_BUFFER_FULL;
    } else if (fits) {
        struct tier_fetch *fetch = tier_fetch_begin(tier, key);
        p->is_repeated = exists && !fetch->is_loaded && p->state == STORE_TIER_READY;
        p->state = fetch->is_loaded ? p->state : STORE_TIER_READING;
        tier_fetch_set_prefetched(tier, fetch, true);
        tier_fetch_put(tier, fetch);
    }
}

static void prefetch_command(struct tier_prefetch *p, const struct store_request *one)
{
    const struct iovec *argv = one->argv;
    unsigned argc = one->argc;
    const struct store_command *inner = store_command_guarded(one->command, &argv, &argc);

    p->database = one->database;
    p->command_bytes = 0;
    if (inner != NULL && !store_command_ignores_values(inner, argv, argc)) {
        (void)store_command_keys(one->command, one->argv, one->argc, prefetch_key_cb, p);
    } else if ((one->command->flags & COMMAND_GUARD) != 0) {
        guard_keys(one->argv, one->argc, prefetch_key_cb, p);
    }
    if (inner != NULL && inner->growth == NULL && p->command_bytes > p->command_bytes_max) {
        p->command_bytes_max = p->command_bytes;
    }
}

bool store_tier_has_prefetched(const struct store *store)
{
    return store->local.tier->fetches.prefetched_bytes > 0;
}

enum store_tier_state store_tier_prefetch(struct store *store, const struct store_request *request,
                                          enum store_tier_turn turn, uint64_t *cold_bytes)
{
    struct tier_prefetch p = prefetch_of(store->local.tier, turn);

    for (unsigned i = 0; i < store_request_count(request) && p.tier->stats.cold_keys > 0 && !p.is_repeated; i++) {
        const struct store_request one = store_request_at(request, i);
        if (one.command != NULL) {
            prefetch_command(&p, &one);
        }
    }
    tier_fetches_start(p.tier, STORE_TIER_READ);
    *cold_bytes = p.command_bytes_max;
    return p.state;
}

static void prefetch_effects(struct tier_prefetch *p, struct iovec effects)
{
    struct store_entry_reader reader;

    store_entry_reader_init(&reader, effects.iov_base, effects.iov_len);
    while (!p->is_repeated && store_entry_next_command(&reader)) {
        if (reader.request.command != NULL && (reader.request.command->flags & COMMAND_WRITE) != 0) {
            prefetch_command(p, &reader.request);
        }
    }
    store_entry_reader_fini(&reader);
}

/* A step of a two-phase commit needs the keys of the effects that it prepares or applies. */
static void prefetch_step(struct tier_prefetch *p, const struct store_request *step)
{
    struct store_prepared batch;
    struct store_batch_id id;

    if (prepared_read(&batch, step->argv, step->argc)) {
        prefetch_effects(p, batch.effects);
    } else if (step->argv[PREPARE_NUMBERS].iov_len >= sizeof id) {
        memcpy(&id, step->argv[PREPARE_NUMBERS].iov_base, sizeof id);
        const struct store_prepared *held = store_prepared_of(p->tier->store, store_batch_source(id));
        if (held != NULL) {
            prefetch_effects(p, held->effects);
        }
    }
}

static void prefetch_writes(struct tier_prefetch *p, const void *data, size_t len)
{
    struct store_entry_reader reader;

    store_entry_reader_init(&reader, data, len);
    while (!p->is_repeated && store_entry_next_command(&reader)) {
        const struct store_request *one = &reader.request;
        if (one->command != NULL && one->command->id == COMMAND_ID_BATCH) {
            prefetch_step(p, one);
        } else if (one->command != NULL && (one->command->flags & COMMAND_WRITE) != 0) {
            prefetch_command(p, one);
        }
    }
    store_entry_reader_fini(&reader);
}

enum store_tier_state store_tier_prefetch_entry(struct store *store, const void *data, size_t len,
                                                enum store_tier_turn turn)
{
    struct tier_prefetch p = prefetch_of(store->local.tier, turn);

    if (p.tier->stats.cold_keys == 0 || (p.releases && !store_tier_has_prefetched(store)) ||
        store_entry_check(data, len) != STORE_OK || store_entry_is_part(data)) {
        return STORE_TIER_READY;
    }
    prefetch_writes(&p, data, len);
    tier_fetches_start(p.tier, STORE_TIER_READ);
    return p.state;
}
