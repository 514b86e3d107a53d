/* The store's interface: creation and destruction, reads, observers and accessors. */
#include "store/store.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "base/number.h"
#include "store/commands/call.h"
#include "store/keyspace/digest/digest.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"
#include "store/tier/hooks.h"
#include "store/tier/lookup.h"

struct store *store_new(const struct store_config *config)
{
    struct store *store = calloc(1, sizeof *store);
    if (store != NULL) {
        keyspace_init(store, config);
        prefixes_init(&store->prefixes);
    }
    return store;
}

void store_free(struct store *store)
{
    if (store == NULL) {
        return;
    }
    assert(store->local.cut == NULL);
    assert(store->local.migration == NULL);
    if (store->local.tier != NULL) {
        tier_detach(store);
    }
    search_replace(store, NULL);
    keyspace_fini(store);
    merge_replace(store, NULL);
    slots_free(store->slots);
    settings_fini(&store->settings);
    prefixes_fini(&store->prefixes);
    script_texts_fini(&store->scripts);
    store_request_reader_fini(&store->local.requests);
    uses_free(store->local.uses);
    tokens_fini(&store->tokens);
    parts_fini(&store->parts);
    free(store->local.argv);
    free(store->running.popped.bytes);
    free(store);
}

bool store_tidy(struct store *store)
{
    assert(!store->running.applying);
    keyspace_tidy(store);
    const bool nodes = nodes_free_dead(&store->nodes, STORE_GIVE_BACK_NODES);
    const bool compacts = !nodes && compaction_step(store);
    return memory_give_back(store->memory, STORE_GIVE_BACK_BYTES) || nodes || compacts;
}

void store_footprint(const struct store *store, struct store_footprint *footprint)
{
    const struct snapshot_view *cut = store->local.cut;
    const struct memory *flushed = cut != NULL && cut->detached ? cut->memory : NULL;
    uint64_t held = memory_bytes(store->memory) + (flushed != NULL ? memory_bytes(flushed) : 0);
    uint64_t used = memory_used(store->memory) + (flushed != NULL ? memory_used(flushed) : 0);

    search_add_footprint(store, &held, &used);
    const uint64_t overhead = saturating_sub(used, keyspace_resident_bytes(store, store_charged_memory(store)));
    const uint64_t pinned = cut != NULL ? saturating_sub(overhead, cut->overhead_bytes) : 0;
    *footprint =
        (struct store_footprint){.bytes = held,
                                 .overhead_bytes = overhead,
                                 .spare_bytes = search_graph_bytes(store),
                                 .pinned_bytes = pinned,
                                 .deleted_bytes = pinned != 0 ? min_u64(pinned, view_shrinkage(cut)) : 0,
                                 .has_garbage = cut != NULL || store->nodes.dead != NULL || store->running.applying};
}

void store_read(struct store *store, const struct store_command *command, const struct iovec *argv, unsigned argc,
                struct store_reply *reply)
{
    assert((command->flags & COMMAND_WRITE) == 0);
    struct store_call call = {
        .store = store, .command = command, .argv = argv, .argc = argc, .level = STORE_LEVEL_MAX, .reply = reply};
    if (store->local.tier != NULL) {
        tier_read(&call);
    } else {
        command->exec(&call);
    }
}

void store_read_aborted(struct store *store)
{
    assert(store->running.given_up);
    store->running.given_up = false;
    store->local.work = 0;
}

void store_set_pause(struct store *store, const struct store_pause *pause)
{
    store->local.pause = *pause;
}

void store_set_read_time(struct store *store, uint64_t time_ms)
{
    store->local.read_time_ms = time_ms;
}

void store_seed_reads(struct store *store, uint64_t seed)
{
    store->local.read_random = seed;
    store->local.victim_random = ~seed;
}

/* --- Observers ---------------------------------------------------------------------------------------------------- */

const char *store_event_name(enum store_event event)
{
    static const char *const names[] = {
#define STORE_EVENT_NAME(constant, word) [constant] = (word),
        STORE_EVENTS(STORE_EVENT_NAME)
#undef STORE_EVENT_NAME
    };
    return names[event];
}

void store_observe(struct store *store, struct store_observer *observer)
{
    observer->next = store->local.observers;
    store->local.observers = observer;
}

void store_unobserve(struct store *store, struct store_observer *observer)
{
    struct store_observer **at = &store->local.observers;
    while (*at != observer) {
        assert(*at != NULL);
        at = &(*at)->next;
    }
    *at = observer->next;
}

/* --- What the owner may ask --------------------------------------------------------------------------------------- */

uint64_t store_revision(const struct store *store)
{
    return store->revision;
}

uint64_t store_time_ms(const struct store *store)
{
    return store->time_ms;
}

void store_set_time(struct store *store, uint64_t time_ms)
{
    store->time_ms = time_ms;
}

/* The sum of the digests of everything but keys. */
uint64_t tables_digests(const struct store *store)
{
    return store->settings.digests + store->prefixes.digests + store->scripts.digests + store->tokens.digests +
           store->slot_digests;
}

uint64_t store_digest(const struct store *store)
{
    const struct database_sums sums = database_sums(store);
    const uint64_t digests = sums.digests + tables_digests(store);
    return digest_dataset(digests, sums.n_keys, store->revision, store->time_ms);
}

uint64_t store_keys(const struct store *store)
{
    const uint64_t internal =
        database_table(store, DATABASE_IDMP)->n_keys + database_table(store, DATABASE_CELLS)->n_keys;
    return saturating_sub(store->table.n_keys + store->others.n_keys, internal + store->hidden_keys);
}

uint64_t store_keys_with_deadline(const struct store *store)
{
    const uint64_t internal =
        database_deadlines(store, DATABASE_IDMP)->n + database_deadlines(store, DATABASE_CELLS)->n;
    uint64_t n = saturating_sub(store->deadlines.n + store->others.n_deadlines, internal);
    for (unsigned i = 0; store->hidden_keys > 0 && i < STORE_DATABASES; i++) {
        n = saturating_sub(n, slots_hidden(store, i).with_deadline);
    }
    return n;
}

uint64_t store_memory(const struct store *store)
{
    return store->logical_bytes + store->others.logical_bytes;
}

uint64_t keyspace_resident_bytes(const struct store *store, uint64_t logical_bytes)
{
    return saturating_sub(logical_bytes, store_cold_memory(store));
}

uint64_t store_next_deadline_ms(const struct store *store)
{
    uint64_t next_ms = store->prefixes.thaw_ms;
    for (unsigned i = 0; i < store->n_databases && i != DATABASE_CELLS; i++) { /* cells never expire this way */
        const struct deadline *first = deadlines_first(database_deadlines(store, i));
        next_ms = first != NULL && first->at_ms < next_ms ? first->at_ms : next_ms;
    }
    if (store->slots != NULL && store->slots->move.stage == STORE_MOVE_FROZEN &&
        store->slots->move.until_ms < next_ms) {
        return store->slots->move.until_ms;
    }
    return next_ms < SLOTS_PARKED_MS ? next_ms : UINT64_MAX;
}

void store_select(struct store *store, unsigned database)
{
    database_select(store, database);
}

void store_database(const struct store *store, unsigned database, struct store_database *figures)
{
    const struct tally hidden = slots_hidden(store, database);
    *figures = (struct store_database){.keys = saturating_sub(database_table(store, database)->n_keys, hidden.keys),
                                       .with_deadline =
                                           saturating_sub(database_deadlines(store, database)->n, hidden.with_deadline),
                                       .bytes = saturating_sub(database_bytes(store, database), hidden.bytes),
                                       .evicted = store->local.evicted[database]};
    if (store->local.policy != STORE_NOEVICTION && !database_is_protected(store, database)) {
        figures->evictable_keys =
            store_policy_is_volatile(store->local.policy) ? figures->with_deadline : figures->keys;
    }
}

uint64_t store_key_revision(const struct store *store, struct iovec name)
{
    const struct key *found = keyspace_find_header(store, store->selected, name);
    return found != NULL ? key_revision(found) : 0;
}

uint64_t store_key_hash(const struct store *store, struct iovec name)
{
    return table_hash(&store->table, name.iov_base, name.iov_len);
}

uint64_t store_key_deadline_ms(const struct store *store, struct iovec name)
{
    const struct key *found = keyspace_find_header(store, store->selected, name);
    return found != NULL ? mutation_due_ms(found) : UINT64_MAX;
}

bool store_setting_find(const struct store *store, const char *name, struct store_setting *setting)
{
    const struct iovec wanted = {.iov_base = (void *)(uintptr_t)name, .iov_len = strlen(name)};
    return settings_find(&store->settings, wanted, setting) ||
           (store->settings_beneath != NULL && settings_find(store->settings_beneath, wanted, setting));
}

bool store_setting_number(const struct store *store, const char *name, uint64_t *number)
{
    struct store_setting setting;
    int64_t value;
    if (!store_setting_find(store, name, &setting) || !arg_integer(setting.value, &value) || value < 0) {
        return false;
    }
    *number = (uint64_t)value;
    return true;
}

bool store_setting_at(const struct store *store, unsigned i, struct store_setting *setting)
{
    return settings_at(&store->settings, i, setting);
}

uint64_t store_settings_digest(const struct store *store)
{
    return store->settings.digests;
}

bool store_prefix_at(const struct store *store, unsigned i, struct store_prefix *row)
{
    return prefixes_at(&store->prefixes, i, row);
}

bool store_prefix_of_key(const struct store *store, struct iovec key, struct store_prefix *row)
{
    return prefixes_of_key(&store->prefixes, key, row);
}

uint64_t store_prefixes_digest(const struct store *store)
{
    return store->prefixes.digests;
}

void store_stats(const struct store *store, struct store_stats *stats)
{
    *stats = store->local.stats;
    stats->compressed_keys = store->compressed.n_keys;
    stats->saved_bytes = store->compressed.saved_bytes;
    for (unsigned i = 0; i < store->n_databases; i++) {
        stats->scripts = store->scripts.n - store->scripts.n_libraries - store->scripts.n_indexes;
        stats->libraries = store->scripts.n_libraries;
        stats->table_bytes += table_bytes(database_table(store, i)) + deadlines_bytes(database_deadlines(store, i));
    }
    uint64_t bytes = memory_bytes(store->memory), used_bytes = 0;
    search_add_footprint(store, &bytes, &used_bytes);
    stats->entry_bytes = saturating_sub(bytes, stats->table_bytes);
}

uint64_t store_mismatches(const struct store *store)
{
    return store->local.stats.mismatches;
}

void store_stats_reset(struct store *store)
{
    store->local.stats = (struct store_stats){0};
    memset(store->local.evicted, 0, sizeof store->local.evicted);
    if (store->local.tier != NULL) {
        tier_stats_reset(store);
    }
    if (store->local.uses != NULL) {
        uses_note_stats_reset(store);
    }
}

bool store_has_library(const struct store *store, struct iovec text)
{
    struct script_text library;
    bool found = false;

    for (unsigned i = 0; !found && script_texts_at(&store->scripts, i, &library); i++) {
        found = library.origin == SCRIPT_LIBRARY && arg_equal(library.text, text);
    }
    return found;
}
