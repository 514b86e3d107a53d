#include "store/tier/lookup.h"

#include "store/commands/call.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/pause.h"
#include "store/snapshot/view.h"
#include "store/tier/replace.h"

const struct store_call tier_no_call = {0};

const struct key *tier_open_stub(const struct store *store, const struct key *stub)
{
    return tier_fetch_copy(store->local.tier, tier_fetch_load(store->local.tier, stub));
}

void tier_close_copy(const struct store *store, const struct key *copy)
{
    tier_fetch_put(store->local.tier, tier_fetch_of(copy));
}

/* True if a value that is read should be promoted back to memory. That costs a write later, so while memory is full it
 * takes a second read within a short time. */
static bool is_hot(struct tier *tier, const struct key *stub)
{
    const struct stub value = stub_of(stub);
    const uint64_t keep_bytes = tier->config.limits.keep_bytes;
    uint16_t *ghost = &tier->ghosts[value.hash & tier->ghosts_mask];
    const uint16_t tag = (uint16_t)(value.hash >> 48) | 1u;
    const bool was_read = *ghost == tag;

    *ghost = was_read ? 0 : tag;
    if (stub_saving(stub) == 0 && tier_sweep_excess(tier) > (was_read ? 0 : -2 * (int64_t)TIER_BATCH_BYTES)) {
        return false;
    }
    return tier_warm_bytes(tier) + value.len + TIER_BATCH_BYTES < keep_bytes - keep_bytes / 16 ||
           (was_read && tier_sweep_can_spill(tier) && tier_warm_bytes(tier) < tier->config.limits.wait_bytes);
}

/* Loads the value for a client's command. */
static struct tier_fetch *use(struct tier *tier, unsigned database, const struct key *stub)
{
    struct tier_fetch *fetch = tier_fetch_load(tier, stub);

    tier->stats.cold_uses++;
    tier_fetch_set_prefetched(tier, fetch, false);
    if (!fetch->is_promoted && !tier->config.is_blocking && is_hot(tier, stub)) {
        fetch->is_promoted = tier->has_promotions = true;
        fetch->database = (uint8_t)database;
    }
    return fetch;
}

const struct key *tier_open_used(const struct store *store, unsigned database, uint64_t hash, const struct key *key)
{
    store->local.tier->stats.uses++;
    tier_mark(store->local.tier, hash);
    return key_is_cold(key) ? tier_fetch_copy(store->local.tier, use(store->local.tier, database, key)) : key;
}

/* True if the read is aborted instead of waiting for the cold value. A search query never is, since it may update its
 * index, where a key that seems absent would do harm. */
static bool aborts(struct tier *tier, const struct store_call *call, const struct key *stub)
{
    struct store *store = tier->store;
    const struct tier_fetch *fetch = tier_fetch_find(tier, stub);

    if ((call->command->categories & CATEGORY_SEARCH) != 0) {
        return false;
    }
    if (store->running.given_up) {
        return true; /* a read that was shed for lack of memory must not load its other values */
    }
    if (call != tier->call || tier->aborts == NULL || (fetch != NULL && fetch->is_loaded) ||
        !tier->aborts(tier->aborts_ctx)) {
        return false;
    }
    store->local.stats.hits -= store->local.stats.hits > 0; /* the read is counted when it is repeated */
    store->running.given_up = true;
    store->local.work = PAUSE_EVERY;
    return true;
}

/* Replaces the stub by its value for a write, and returns the new key. Consumes the caller's reference to `fetch`. */
static struct key *promote_to_write(struct tier *tier, struct key *stub, struct tier_fetch *fetch)
{
    const uint64_t hash = keyspace_hash(tier->store, key_name(stub));

    if (tier->store->local.cut != NULL && fetch->stub.n_elements > 0) {
        view_save_early(tier->store->local.cut, stub);
    }
    struct key *key = tier_replace_by_value(tier->store, hash, stub, tier_fetch_copy(tier, fetch));
    tier_sweep_note_change(tier, hash, fetch->stub.len);
    fetch->is_promoted = false;
    tier_fetch_put(tier, fetch);
    return key;
}

struct key *tier_resolve(const struct store *store, unsigned database, struct key *stub, bool may_promote)
{
    struct tier *tier = store->local.tier;
    const struct store_call *call = tier->call != NULL ? tier->call : store->running.call;
    const bool is_command = call != NULL && call != &tier_no_call;

    if (is_command && may_promote && store_command_ignores_values(call->command, call->argv, call->argc)) {
        return stub;
    }
    if (is_command && aborts(tier, call, stub)) {
        tier->stats.uses -= may_promote;
        return NULL;
    }
    tier->stats.uses += is_command && !may_promote;
    struct tier_fetch *fetch = is_command ? use(tier, database, stub) : tier_fetch_load(tier, stub);
    if (!is_command || !may_promote || (call->command->flags & COMMAND_WRITE) == 0) {
        tier_fetch_hold(tier, fetch);
        return tier_fetch_copy(tier, fetch);
    }
    return promote_to_write(tier, stub, fetch);
}

struct key *tier_promote_now(struct store *store, struct key *stub)
{
    return promote_to_write(store->local.tier, stub, tier_fetch_load(store->local.tier, stub));
}

void tier_read(struct store_call *call)
{
    struct tier *tier = call->store->local.tier;
    const struct store_call *outer = tier->call;
    const struct tier_fetch *held = tier->fetches.held;

    tier->call = call;
    call->command->exec(call);
    tier->call = outer;
    if (tier->fetches.held != held) {
        tier_fetches_release(tier, held);
    }
}

void tier_promote(struct tier *tier)
{
    struct store *store = tier->store;
    const struct link *unused = &tier->fetches.unused;

    for (struct link *link = unused->next; tier->has_promotions && link != unused; link = link->next) {
        struct tier_fetch *fetch = (struct tier_fetch *)link;
        if (!fetch->is_promoted) {
            continue;
        }
        const struct iovec name = key_name(tier_fetch_raw(fetch));
        const uint64_t hash = keyspace_hash(store, name);
        fetch->is_promoted = false;
        database_select(store, fetch->database);
        struct key *key = table_find(&store->table, hash, name.iov_base, name.iov_len);
        if (key != NULL && key_is_cold(key) && stub_of(key).offset == fetch->stub.offset) {
            (void)tier_replace_by_value(store, hash, key, tier_fetch_copy(tier, fetch));
        }
    }
    tier->has_promotions = false;
    database_select(store, 0);
}
