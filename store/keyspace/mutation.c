#include "store/keyspace/mutation.h"

#include <assert.h>

#include "base/levels.h"
#include "store/keyspace/digest/digest.h"
#include "store/keyspace/digest/chunks.h"
#include "store/keyspace/state.h"
#include "store/migration/send.h"
#include "store/overdue.h"
#include "store/prefixes/conversion/marker.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"
#include "store/tier/hooks.h"
#include "store/tier/replace.h"
#include "store/tier/stub.h"
#include "store/value/flat.h"

uint64_t mutation_logical_bytes(const struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    view.value_len = key_is_cold(key) ? key_stored_bytes(key) : view.value_len;
    return view.name_len + (key_large(key) != NULL ? key_value_bytes(key) : view.value_len) + KEYSPACE_KEY_BYTES +
           (key_has_deadline(key) ? KEYSPACE_DEADLINE_BYTES : 0);
}

uint64_t mutation_due_ms(const struct key *key)
{
    const uint64_t own = key_deadline_get(key);
    const uint64_t field = key_has_deadline(key) ? value_next_deadline(key) : KEYSPACE_NO_DEADLINE;
    return field < own ? field : own;
}

/* Updates the tiering counters for a key that is a stub, or may become one (stub_is_concerned). */
__attribute__((noinline)) static void count_uncommon(struct store *store, const struct key *key, uint64_t by)
{
    const uint64_t saving = by * stub_saving_slow(key);

    store->spillable_bytes += saving;
    store->wide_bytes += saving != 0 && stub_is_wide(key) ? saving : 0;
    if (key_is_cold(key)) {
        store->derived_bytes += by * stub_of(key).derived_bytes;
        tier_count_stub(store->local.tier, key, by);
    }
}

static void count_large(struct store *store, const struct key *key, const struct large *large, uint64_t by)
{
    store->derived_bytes += by * large_derived_bytes(large);
    if (!stub_is_concerned(key) && !database_is_internal(store->selected)) {
        const uint64_t saving = by * stub_tree_saving(key->info & KEY_TYPE_MASK, large->tree.bytes + 1);
        store->spillable_bytes += saving;
        store->wide_bytes += saving;
    }
}

void mutation_count(struct store *store, const struct key *key, uint64_t by)
{
    const unsigned type = key_type_exact(key);
    const uint64_t bytes = by * mutation_logical_bytes(key);
    store->logical_bytes += bytes;
    if (key_deadline_get(key) != KEYSPACE_NO_DEADLINE) {
        store->deadlines.volatile_bytes += bytes;
        if (store->selected == DATABASE_IDMP) { /* each of its keys has a deadline */
            store->idmp_bytes[database_idmp_scope(key_name(key))] += bytes;
        }
    }
    if (type == KEYSPACE_STRING) {
        store->n_chunked += key_is_chunked(key) ? by : 0;
    } else if (key_is_compressed(key)) {
        store->compressed.n_keys += by;
        store->compressed.saved_bytes += by * (key_value_bytes(key) - key_stored_bytes(key));
    } else if (!key_type_is_string(type)) {
        const struct large *large = key_large(key);
        if (large != NULL) {
            count_large(store, key, large, by);
        }
        store->n_collections += by;
    }
    if (type == KEYSPACE_LEDGER && value_is_protected(key)) {
        store->n_protected += by;
        store->protected[store->selected] += by;
    }
    if (stub_is_concerned(key) && !database_is_internal(store->selected)) {
        if (stub_is_common(key)) {
            store->spillable_bytes += by * stub_common_saving(key);
        } else {
            count_uncommon(store, key, by);
        }
    }
}

static uint64_t next_revision(struct store *store)
{
    assert(store->revision < KEY_REVISION_MAX);
    return ++store->revision;
}

static void notify_all(struct store *store, const struct store_change *change)
{
    for (struct store_observer *o = store->local.observers; o != NULL; o = o->next) {
        o->changed(o->ctx, change);
    }
}

void mutation_notify_done(struct store *store)
{
    for (struct store_observer *o = store->local.observers; o != NULL; o = o->next) {
        if (o->settled != NULL) {
            o->settled(o->ctx);
        }
    }
}

static void notify_in_database(struct store *store, enum store_event event, unsigned database, struct iovec name)
{
    notify_all(store,
               &(struct store_change){
                   .event = event, .database = database, .name = name, .revision = store->revision, .store = store});
}

static void notify(struct store *store, enum store_event event, struct iovec name)
{
    notify_in_database(store, event, store->selected, name);
}

static uint64_t digest_of(const struct mutation *m, const struct key *key)
{
    if (m->store->is_speculative) { /* an overlay's digest is unused, and its strings may be only partly copied */
        m->store->local.work += KEYSPACE_WORK_KEY;
        return 0;
    }
    if (!m->by_sum) {
        return digest_key_changing(m->store, key);
    }
    m->store->local.work += KEYSPACE_WORK_KEY;
    return digest_key_summed(key, m->sum);
}

/* In a sharded store: add a key to its slot's counters, or subtract it. */
__attribute__((noinline)) static void count_in_slot(struct store *store, const struct key *key, uint64_t digest,
                                                    uint64_t by)
{
    if (store->selected != DATABASE_IDMP) {
        slots_count(store, key, digest_checksum(store, key, digest), by);
    }
}

/* In a sharded store: true if observers may see this changed or removed key. */
__attribute__((noinline)) static bool is_visible(struct store *store, const struct key *key, bool is_removed)
{
    /* hidden_keys already counts this key if it is hidden, unless it was removed. */
    return (store->hidden_keys == 0 && !is_removed) || !slots_hide(store, key_name(key));
}

void mutation_join(struct mutation *m, const struct key *key)
{
    struct store *store = m->store;
    m->has_new_consumer = m->has_trimmed = m->keeps_revision = false;
    m->old = key;
    m->old_due_ms = KEYSPACE_NO_DEADLINE;
    if (key == NULL) {
        return;
    }
    if (store->local.search != NULL) {
        search_key_will_change(store, key);
    }
    m->old_revision = key_revision_get(key);
    if (key_has_deadline(key)) {
        m->old_due_ms = mutation_due_ms(key);
        m->old_place = key_queue_index_get(key);
    }
    const uint64_t digest = digest_of(m, key);
    if (store->local.cut != NULL) {
        /* The digest of a chunked string is not needed, since its block is not copied. */
        view_save(store->local.cut, key, m->by_sum && !key_is_chunked(key) ? digest_key(key) : digest);
    }
    if (store->slots != NULL) {
        count_in_slot(store, key, digest, UINT64_MAX);
    }
    store->key_digests -= digest;
    mutation_count(store, key, UINT64_MAX);
}

static void begin(struct mutation *m, struct store *store, const struct key *key, bool by_sum)
{
    m->store = store;
    m->revision = next_revision(store);
    m->by_sum = by_sum;
    m->sum = 0;
    mutation_join(m, key);
}

void mutation_begin(struct mutation *m, struct store *store, const struct key *key)
{
    begin(m, store, key, false);
}

void mutation_begin_by_sum(struct mutation *m, struct store *store, const struct key *key)
{
    begin(m, store, key, true);
}

void mutation_extend(struct mutation *m)
{
    m->revision = next_revision(m->store);
}

/* Update the expiry queue for the key's new due time: add, change or remove its entry. */
static void deadline_follow(const struct mutation *m, struct key *key, uint64_t due_ms)
{
    struct deadlines *deadlines = &m->store->deadlines;
    const bool had = m->old_due_ms != KEYSPACE_NO_DEADLINE;
    if (due_ms == KEYSPACE_NO_DEADLINE) {
        if (had) {
            deadlines_remove(deadlines, m->old_place);
        }
    } else if (!had) {
        deadlines_add(deadlines, key, due_ms);
    } else if (key != m->old || due_ms != m->old_due_ms) {
        deadlines_change(deadlines, m->old_place, key, due_ms);
    }
}

/* A change of a key ends its fill: the value that the filling client is loading would be stale. */
static void end_fill(struct store *store, const struct key *key)
{
    if (store->tokens.n_fills > 0) {
        (void)fill_end(&store->tokens, store->selected, key_name(key));
    }
}

void mutation_end(struct mutation *m, struct key *key, uint64_t deadline_ms, enum store_event event)
{
    struct store *store = m->store;
    if (key_has_deadline(key)) {
        key_deadline_set(key, deadline_ms);
    }
    const uint64_t due_ms = mutation_due_ms(key);
    assert(key_has_deadline(key) == (due_ms != KEYSPACE_NO_DEADLINE));
    deadline_follow(m, key, due_ms);
    key_revision_set(key, m->keeps_revision ? m->old_revision : m->revision);
    if (m->keeps_revision && store->local.cut != NULL) {
        view_exclude(store->local.cut, key);
    }
    if (!m->keeps_revision || store->running.level < LEVEL_ITEMS) {
        end_fill(store, key);
    }
    const uint64_t digest = digest_of(m, key);
    store->key_digests += digest;
    mutation_count(store, key, 1);
    if (store->local.search != NULL) {
        search_key_changed(store, key_name(key), key, event);
    }
    keyspace_note_use(store, key);
    if (store->local.tier != NULL) {
        tier_key_written(store, key);
    }
    if (store->local.migration != NULL) {
        migration_changed(store->local.migration, key, event, false);
    }
    if (store->slots != NULL) {
        count_in_slot(store, key, digest, 1);
        if (!is_visible(store, key, false)) {
            return;
        }
    }
    if (store->local.observers != NULL && !database_is_internal(store->selected) && !marker_hides(store, key)) {
        notify_all(store, &(struct store_change){.event = event,
                                                 .database = store->selected,
                                                 .name = key_name(key),
                                                 .expires = deadline_ms != KEYSPACE_NO_DEADLINE,
                                                 .created = m->old == NULL,
                                                 .has_new_consumer = m->has_new_consumer,
                                                 .has_trimmed = m->has_trimmed,
                                                 .revision = store->revision,
                                                 .deadline_ms = deadline_ms,
                                                 .store = store,
                                                 .key = key});
    }
}

void mutation_end_removed(struct mutation *m, enum store_event event)
{
    assert(m->old != NULL);
    if (m->by_sum) {
        m->store->key_digests += digest_sum(key_name(m->old), m->sum);
    }
    deadline_follow(m, NULL, KEYSPACE_NO_DEADLINE);
    if (m->store->local.search != NULL) {
        search_key_changed(m->store, key_name(m->old), NULL, event);
    }
    if (m->store->local.migration != NULL && m->store->selected != DATABASE_IDMP) {
        migration_changed(m->store->local.migration, m->old, event, true);
    }
    if (m->store->slots != NULL && m->store->selected != DATABASE_IDMP) {
        if (m->by_sum) {
            slots_correct(m->store, m->old, digest_sum(key_name(m->old), m->sum));
        }
        if (!is_visible(m->store, m->old, true)) {
            return;
        }
    }
    if (database_is_internal(m->store->selected)) {
        return; /* clients can't watch or observe internal keys */
    }
    if (event != STORE_EVENT_EXPIRED && event != STORE_EVENT_EVICTED) { /* expiry and eviction don't end a fill */
        end_fill(m->store, m->old);
    }
    /* A client that has watched an overdue key found it absent, and must not see its reclaiming as a change. */
    const bool is_backdated = event == STORE_EVENT_EXPIRED && m->store->running.level >= LEVEL_OVERDUE;
    removals_add(&m->store->removals, m->store->selected, key_name(m->old),
                 is_backdated ? m->old_revision + 1 : m->revision);
    if (m->store->local.observers != NULL && !marker_hides(m->store, m->old)) {
        notify_all(m->store, &(struct store_change){.event = event,
                                                    .database = m->store->selected,
                                                    .name = key_name(m->old),
                                                    .removed = true,
                                                    .revision = m->store->revision,
                                                    .store = m->store});
    }
}

void mutation_leave(struct mutation *m)
{
    deadline_follow(m, NULL, KEYSPACE_NO_DEADLINE);
    m->old_due_ms = KEYSPACE_NO_DEADLINE;
}

void mutation_end_flushed(struct mutation *m, unsigned database)
{
    struct store *store = m->store;
    assert(store->table.n_keys == 0);
    assert(store->deadlines.n == 0);
    assert(store->logical_bytes == 0);
    removals_add_all(&store->removals, m->revision);
    fills_end_all(&store->tokens);
    notify_in_database(store, STORE_EVENT_FLUSH, database, (struct iovec){0});
}

void mutation_swapped(struct store *store, unsigned a, unsigned b)
{
    removals_add_all(&store->removals, next_revision(store));
    fills_end_all(&store->tokens);
    notify_in_database(store, STORE_EVENT_SWAP, a, (struct iovec){0});
    notify_in_database(store, STORE_EVENT_SWAP, b, (struct iovec){0});
}

uint64_t mutation_table(struct store *store, enum store_event event)
{
    const uint64_t revision = next_revision(store);
    notify(store, event, (struct iovec){0});
    return revision;
}

void mutation_fill(struct store *store, struct iovec name, bool ended)
{
    const uint64_t revision = next_revision(store);
    notify_all(store, &(struct store_change){.event = STORE_EVENT_FILL,
                                             .database = store->selected,
                                             .name = name,
                                             .removed = ended,
                                             .revision = revision,
                                             .store = store});
}

void mutation_raise(struct store *store, uint64_t revision)
{
    assert(revision < KEY_REVISION_MAX);
    store->revision = revision > store->revision ? revision : store->revision;
}

void mutation_replaced(struct store *store)
{
    notify(store, STORE_EVENT_REPLACED, (struct iovec){0});
}

void mutation_published(struct store *store, enum store_event event, struct iovec channel, struct iovec message)
{
    notify_all(store,
               &(struct store_change){
                   .event = event, .name = channel, .message = message, .revision = store->revision, .store = store});
}
