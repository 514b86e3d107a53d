#include "store/keyspace/pause.h"

#include "base/number.h"
#include "store/address_space.h"
#include "store/growth.h"
#include "store/reply_discard.h"
#include "store/tier/lookup.h"

/* Bytes processed between two checks for a pause. */
#define CHUNK_BYTES ((size_t)256 * 1024)
/* The work that counts as one byte of log in store_replay_bytes. Several times what ordinary writes cause. */
#define WORK_PER_LOG_BYTE 128u
#define WORK_PER_NS 4u
/* The nodes of deleted trees that an entry frees at each check for a pause: more than it can have allocated since. */
#define DEAD_NODES 4096u

struct dataset_totals pause_totals(const struct store *store)
{
    return (struct dataset_totals){.revision = store->revision,
                                   .time_ms = store->time_ms,
                                   .key_digests = store->key_digests,
                                   .settings_digests = store->settings.digests,
                                   .prefix_digests = store->prefixes.digests,
                                   .script_digests = store->scripts.digests,
                                   .token_digests = store->tokens.digests,
                                   .slot_digests = store->slot_digests,
                                   .hidden_keys = store->hidden_keys,
                                   .n_keys = store->table.n_keys,
                                   .logical_bytes = store->logical_bytes,
                                   .others = store->others};
}

static void show(struct store *store, const struct dataset_totals *figures)
{
    store->revision = figures->revision;
    store->time_ms = figures->time_ms;
    store->key_digests = figures->key_digests;
    store->settings.digests = figures->settings_digests;
    store->prefixes.digests = figures->prefix_digests;
    store->scripts.digests = figures->script_digests;
    store->tokens.digests = figures->token_digests;
    store->slot_digests = figures->slot_digests;
    store->hidden_keys = figures->hidden_keys;
    store->table.n_keys = figures->n_keys;
    store->logical_bytes = figures->logical_bytes;
    store->others = figures->others;
}

static uint64_t peak_with(const struct store *store, uint64_t bytes)
{
    return max_u64(store->local.peak_bytes, store_resident_memory(store, store->local.tier != NULL) + bytes);
}

uint64_t store_take_peak(struct store *store)
{
    const uint64_t peak = peak_with(store, 0);

    store->local.peak_bytes = 0;
    return peak;
}

/* Pause in the middle of an entry. Its effects must stay invisible, so the store shows its earlier totals meanwhile. */
static bool ask_in_entry(struct store *store)
{
    const struct dataset_totals now = pause_totals(store);
    show(store, &store->running.before);
    store->local.peak_bytes = peak_with(store, store_expected_bytes(store));
    const bool goes_on = store->local.pause.ask(store->local.pause.ctx);
    show(store, &now);
    return goes_on && (store->running.read_sink == NULL || store->running.read_sink->ops != &reply_discard_ops);
}

bool store_is_reading(const struct store *store)
{
    return store->running.read_sink != NULL;
}

bool pause_read_begins(struct store *store, struct store_reply *reply)
{
    const bool is_wanted = reply->ops != &reply_discard_ops;
    store->running.read_sink = is_wanted ? reply : NULL;
    return is_wanted;
}

void pause_read_ends(struct store *store)
{
    store->running.read_sink = NULL;
    if (store->running.given_up) {
        store_read_aborted(store);
    }
}

bool pause_ask(struct store *store)
{
    if (store->running.given_up) {
        return false; /* so that every loop of the command ends */
    }
    if (store->running.enough != NULL && *store->running.enough) {
        store->running.given_up = true;
        store->local.work = PAUSE_EVERY;
        return false;
    }
    store->local.applied_work += store->running.applying ? store->local.work : 0;
    store->local.earlier_work += store->local.work;
    store->local.work = 0;
    if (store->running.applying) { /* store_tidy can't run until the entry ends, which may need this memory */
        store_give_back(store);
    }
    if (store->local.pause.ask == NULL) {
        return true;
    }
    const unsigned selected = store->selected;
    database_select(store, 0); /* every caller of the store expects database 0 */
    const struct store_call *call = tier_set_call(store, &tier_no_call);
    store->running.given_up =
        !(store->running.applying ? ask_in_entry(store) : store->local.pause.ask(store->local.pause.ctx));
    (void)tier_set_call(store, call);
    database_select(store, selected);
    store->local.work = store->running.given_up ? PAUSE_EVERY : 0;
    return !store->running.given_up;
}

uint64_t store_expected_bytes(const struct store *store)
{
    const uint64_t taken = saturating_sub(memory_bytes(store->memory), store->running.held_bytes);

    return max_u64(store->running.expected_bytes, taken >= PAUSE_EVERY ? taken : 0);
}

void store_add_work(struct store *store, uint64_t bytes)
{
    store->local.work += bytes;
}

uint64_t store_work_ns(const struct store *store)
{
    return (store->local.earlier_work + store->local.work) / WORK_PER_NS;
}

uint64_t store_replay_bytes(const struct store *store)
{
    return store->local.applied_work / WORK_PER_LOG_BYTE;
}

void pause_copy_long(struct store *store, void *to, const void *from, size_t len)
{
    for (size_t at = 0; at < len;) {
        const size_t piece = len - at < CHUNK_BYTES ? len - at : CHUNK_BYTES;
        memmove((char *)to + at, (const char *)from + at, piece);
        at += piece;
        (void)pause_after(store, piece);
    }
}

void pause_clear(struct store *store, void *to, size_t len)
{
    for (size_t at = 0; at < len;) {
        const size_t piece = len - at < CHUNK_BYTES ? len - at : CHUNK_BYTES;
        memset((char *)to + at, 0, piece);
        at += piece;
        (void)pause_after(store, piece);
    }
}

void store_give_back(struct store *store)
{
    (void)nodes_free_dead(&store->nodes, DEAD_NODES);
    (void)memory_give_back(store->memory, 2 * PAUSE_EVERY);
}

void pause_give_back(struct store *store, size_t bytes)
{
    for (size_t at = 0; at < bytes && memory_give_back(store->memory, 4 * CHUNK_BYTES); at += 4 * CHUNK_BYTES) {
        (void)pause_after(store, CHUNK_BYTES);
    }
}
