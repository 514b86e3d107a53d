/* Finds keys, and reads their fields. */
#include <assert.h>

#include "store/keyspace/keys.h"
#include "store/keyspace/overlay_base.h"
#include "store/keyspace/pause.h"
#include "store/slots/table.h"
#include "store/tier/lookup.h"
#include "store/value/compressed.h"
#include "store/value/value.h"

enum keyspace_type key_type(const struct key *key)
{
    const unsigned type = key_type_exact(key);
    return key_type_is_string(type) ? KEYSPACE_STRING : (enum keyspace_type)type;
}

bool keyspace_is_speculative(const struct store *store, const struct key *key)
{
    return store->is_speculative && key_revision_get(key) > store->base_revision;
}

struct iovec key_name(const struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    return (struct iovec){.iov_base = view.name, .iov_len = view.name_len};
}

struct iovec key_value(const struct key *key)
{
    struct key_view view;
    assert(!key_is_cold(key));
    key_view(key, &view);
    return (struct iovec){.iov_base = view.value, .iov_len = view.value_len};
}

struct iovec key_string(const struct key *key)
{
    struct iovec value = key_value(key);
    value.iov_len -= key_is_flagged(key) ? KEY_FLAGS_BYTES : 0;
    return value;
}

uint32_t key_flags(const struct key *key)
{
    if (!key_is_flagged(key)) {
        return 0;
    }
    const struct iovec string = key_string(key);
    return key_load32((const uint8_t *)string.iov_base + string.iov_len);
}

size_t key_stored_bytes(const struct key *key)
{
    return key_is_cold(key) ? stub_of(key).len : key_value(key).iov_len;
}

uint64_t key_value_bytes(const struct key *key)
{
    const struct large *large = key_large(key);
    if (key_is_cold(key)) {
        return stub_of(key).plain_len;
    }
    if (key_is_compressed(key)) {
        return compressed_plain_len(key_value(key));
    }
    return large != NULL ? large->tree.bytes + 1 : key_string(key).iov_len;
}

bool keyspace_is_changing(const struct store *store, const struct key *key)
{
    return key == store->running.changing;
}

uint64_t key_deadline_ms(const struct key *key)
{
    return key_deadline_get(key);
}

uint64_t key_revision(const struct key *key)
{
    return key_revision_get(key);
}

/* Completes a lookup in the selected database: with tiering, it passes `key`, which may be NULL, to tier_found. */
static inline struct key *with_value(const struct store *store, uint64_t hash, struct key *key)
{
    return store->local.tier != NULL ? tier_found(store, hash, key) : key;
}

struct key *keyspace_find(const struct store *store, struct iovec name)
{
    uint64_t hash = table_hash(&store->table, name.iov_base, name.iov_len);
    struct key *found = table_find(&store->table, hash, name.iov_base, name.iov_len);
    return found != NULL && !keyspace_is_dead(store, found) ? with_value(store, hash, found) : NULL;
}

struct key *keyspace_with_value(const struct store *store, struct key *key)
{
    return key != NULL && key_is_cold(key) ? tier_resolve(store, store->selected, key, true) : key;
}

const struct key *keyspace_find_any_in(const struct store *store, unsigned database, struct iovec name)
{
    struct key *found = keyspace_find_stored(store, database, name);
    return found != NULL && key_is_cold(found) ? tier_resolve(store, database, found, false) : found;
}

const struct key *keyspace_find_header(const struct store *store, unsigned database, struct iovec name)
{
    const struct key *found = keyspace_find_stored(store, database, name);
    return found != NULL && !keyspace_is_dead(store, found) ? found : NULL;
}

const struct key *keyspace_find_in(const struct store *store, unsigned database, struct iovec name)
{
    struct key *found = keyspace_find_stored(store, database, name);
    if (found == NULL || keyspace_is_dead(store, found)) {
        return NULL;
    }
    return key_is_cold(found) ? tier_resolve(store, database, found, false) : found;
}

const struct key *keyspace_find_source(const struct store *store, struct iovec name)
{
    const struct key *key = keyspace_find_header(store, store->selected, name);
    return key == NULL && store->beneath != NULL ? store->beneath->find(store->beneath->ctx, name) : key;
}

const struct key *keyspace_borrow(const struct store *store, struct iovec name, struct keyspace_loan *loan)
{
    assert(!loan->is_open);
    if (store->local.tier == NULL) {
        const struct key *key = keyspace_find_source(store, name);
        loan->is_open = key != NULL && key_is_cold(key);
        loan->mark = loan->is_open ? store->beneath->open(store->beneath->ctx, key) : key;
        return loan->mark;
    }
    loan->mark = store->local.tier->fetches.held;
    const struct key *key = keyspace_find_in(store, store->selected, name);
    loan->is_open = store->local.tier->fetches.held != loan->mark;
    return key;
}

struct keyspace_loan keyspace_loan_begin(const struct store *store)
{
    return store->local.tier != NULL ? (struct keyspace_loan){true, store->local.tier->fetches.held}
                                     : (struct keyspace_loan){0};
}

void keyspace_return(const struct store *store, struct keyspace_loan *loan)
{
    if (loan->is_open && store->local.tier != NULL) {
        tier_fetches_release(store->local.tier, loan->mark);
    } else if (loan->is_open) {
        tier_close_copy(store->beneath->store, loan->mark);
    }
    loan->is_open = false;
}

bool keyspace_admits(struct store *store, uint64_t bytes, uint64_t working_bytes)
{
    const struct overlay_base *base = store->beneath;
    if (base != NULL) {
        return base->admits == NULL || base->admits(base->speculation, bytes, working_bytes);
    }
    if (store->running.applying && bytes + working_bytes >= store->running.expected_bytes + PAUSE_EVERY) {
        store->running.expected_bytes = bytes + working_bytes;
        (void)pause_ask(store);
    }
    return true;
}

bool keyspace_is_whole(const struct store *store)
{
    return store->prefixes.n == 0 && store->slots == NULL && !store->is_part;
}

unsigned keyspace_selected(const struct store *store)
{
    return store->selected;
}

unsigned keyspace_databases(const struct store *store)
{
    uint64_t databases;
    return store_setting_number(store, "databases", &databases) && databases >= 1 && databases < STORE_DATABASES
               ? (unsigned)databases
               : STORE_DATABASES;
}

uint64_t keyspace_protected(const struct store *store, unsigned database)
{
    uint64_t n = database < STORE_DATABASES ? store->protected[database] + store->protected_beneath[database]
                                            : store->n_protected;
    for (unsigned i = 0; i < STORE_DATABASES && database >= STORE_DATABASES && store->is_speculative; i++) {
        n += store->protected_beneath[i];
    }
    for (unsigned i = 0; n > 0 && store->slots != NULL && i < STORE_DATABASES; i++) {
        n -= database >= STORE_DATABASES || database == i ? slots_hidden(store, i).protected : 0;
    }
    return n;
}

static inline struct key *peek(const struct store *store, uint64_t hash, struct iovec name)
{
    struct key *found = table_find(&store->table, hash, name.iov_base, name.iov_len);
    if (found == NULL || !key_has_deadline(found)) {
        return found;
    }
    const bool is_gone =
        keyspace_is_dead(store, found) || (key_type_exact(found) == KEYSPACE_HASH && keyspace_is_emptied(store, found));
    return is_gone ? NULL : found;
}

struct key *keyspace_peek(const struct store *store, struct iovec name)
{
    const uint64_t hash = keyspace_hash(store, name);
    return with_value(store, hash, peek(store, hash, name));
}

struct key *keyspace_find_read(struct store *store, struct iovec name)
{
    const uint64_t hash = keyspace_hash(store, name);
    struct key *found = peek(store, hash, name);
    if (store->local.uses != NULL) {
        uses_note_read(store, hash, found);
    }
    if (found != NULL) {
        store->local.stats.hits++;
    } else {
        store->local.stats.misses++;
    }
    return with_value(store, hash, found);
}
