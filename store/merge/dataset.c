/* Operations on all keys of a merge group: checksums, dissolving, eviction victims, and validation of snapshots. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/keyspace/keys.h"
#include "store/keyspace/mutation.h"
#include "store/merge/hooks.h"
#include "store/merge/slots/scope.h"
#include "store/merge/state.h"
#include "store/value/hash.h"

/* --- Sums --------------------------------------------------------------------------------------------------------- */

#define CHUNK_BYTES ((size_t)256 * 1024)

/* The checksum of the key's value alone. */
static uint64_t sum_of(struct store *store, const struct key *key)
{
    uint64_t sum = key != NULL ? key_type(key) + 1u : 0;
    if (key == NULL || key_type(key) != KEYSPACE_STRING) {
        return key != NULL ? sum + value_sum(key) : 0;
    }
    const struct iovec value = key_value(key);
    for (size_t at = 0; at < value.iov_len && keyspace_should_continue(store, at > 0 ? CHUNK_BYTES : 0);
         at += CHUNK_BYTES) {
        const size_t len = value.iov_len - at < CHUNK_BYTES ? value.iov_len - at : CHUNK_BYTES;
        sum = XXH3_64bits_withSeed((const uint8_t *)value.iov_base + at, len, sum);
    }
    return sum;
}

struct summing {
    struct store *store;
    struct merged key;
    struct store_merge_sums *sums;
};

static void sum_cb(void *ctx, const struct key *head)
{
    struct summing *s = ctx;
    const struct iovec name = key_name(head);
    merged_open(&s->key, s->store, hidden_database_of(name), without_tag(name));
    const struct key *body = merged_body(&s->key);
    const uint64_t deadline_ms = body != NULL ? key_deadline_ms(body) : 0;
    const uint64_t words[] = {XXH3_64bits(name.iov_base, name.iov_len), sum_of(s->store, head),
                              sum_of(s->store, merged_find(&s->key, HIDDEN_ELEMENTS)), sum_of(s->store, body),
                              body != merged_shown(&s->key) ? deadline_ms - EXPIRED_BODY_OFFSET_MS : deadline_ms};
    s->sums->keys += body != NULL;
    s->sums->checksum += XXH3_64bits(words, sizeof words);
    store_add_work(s->store, 4 * KEYSPACE_WORK_KEY);
}

void store_merge_sums(struct store *store, struct store_merge_sums *sums)
{
    struct summing summing = {.store = store, .sums = sums};
    *sums = (struct store_merge_sums){0};
    for (uint64_t position = 0; position < TABLE_CURSOR_END && keyspace_should_continue(store, KEYSPACE_WORK_KEY);) {
        position = hidden_walk(store, position, sum_cb, &summing);
    }
    merged_fini(&summing.key);
}

/* --- The end of merging ------------------------------------------------------------------------------------------- */

static void note_name_cb(void *ctx, struct key *key)
{
    buffer_add_text(ctx, key_name(key));
}

void store_merge_dissolve(struct store *store)
{
    struct buffer names = {0};
    uint64_t scan_cursor = 0;
    if (store->merge == NULL) {
        return;
    }
    merge_replace(store, NULL);
    database_select(store, DATABASE_CELLS);
    while (store->table.n_keys > 0) {
        buffer_clear(&names);
        scan_cursor = table_scan(&store->table, scan_cursor, note_name_cb, &names);
        for (struct reader r = reader_of(buffer_bytes(&names)); reader_has_more(&r);) {
            keyspace_delete(store, keyspace_find_any(store, take_text(&r, SIZE_MAX)), STORE_EVENT_DEL);
        }
    }
    database_select(store, 0);
    buffer_fini(&names);
}

/* --- Victims ------------------------------------------------------------------------------------------------------ */

const struct key *merge_pick_hidden(struct store *store, struct store_victim *victim)
{
    const struct deadlines *shelf = database_deadlines(store, DATABASE_CELLS);
    if (shelf->n == 0) {
        return NULL;
    }
    const struct key *key = deadlines_at(shelf, (uint32_t)(keyspace_victim_random(store) % shelf->n));
    victim->database = hidden_database_of(key_name(key));
    victim->name = without_tag(key_name(key));
    return store->slots == NULL || slots_is_usable(store->slots, slots_key_slot(store->slots, victim->name)) ? key
                                                                                                             : NULL;
}

uint64_t merge_victim_bytes(const struct store *store, const struct store_victim *victim)
{
    uint8_t name[256];
    uint64_t bytes = 0;
    if (victim->name.iov_len >= sizeof name) {
        return KEYSPACE_KEY_BYTES + victim->name.iov_len; /* a lower bound; not worth allocating a copy of the name */
    }
    memcpy(name + 1, victim->name.iov_base, victim->name.iov_len);
    for (unsigned kind = HIDDEN_HEAD; kind <= HIDDEN_ELEMENTS; kind++) {
        name[0] = HIDDEN_TAG(kind, victim->database);
        const struct key *key = hidden_find(store, (struct iovec){name, 1 + victim->name.iov_len});
        bytes += key != NULL ? mutation_logical_bytes(key) : 0;
    }
    return bytes;
}

/* --- Snapshots ---------------------------------------------------------------------------------------------------- */

/* Validates a key's cells, but only the first ones of a large hash: checking all would stall the loader. Readers treat
 * a damaged cell as empty. */
static bool cells_are_valid(const struct key *key)
{
    struct cell cell = {0};
    struct value elements;
    struct cursor cursor;
    bool is_valid = true;
    if (key_type(key) == KEYSPACE_STRING) {
        is_valid = cell_decode(&cell, key_value(key));
    } else {
        value_open(&elements, key, KEYSPACE_HASH);
        bool more = value_at(&elements, 0, &cursor);
        for (unsigned i = 0; more && is_valid && i < VALUE_SMALL_ELEMENTS; i++, more = cursor_next(&cursor)) {
            struct hash_field field;
            hash_field_read(&field, cursor.element);
            is_valid = label_is_valid(field.name) && cell_decode(&cell, field.value);
        }
    }
    cell_fini(&cell);
    return is_valid;
}

bool merge_key_is_valid(const struct store *store, const struct key *key)
{
    const struct iovec name = key_name(key);
    const unsigned type = key_type_exact(key);
    if (store->slots != NULL && (slots_key_is(store->slots, DATABASE_CELLS, name, STORE_SLOT_ARRIVING) ||
                                 slots_key_is(store->slots, DATABASE_CELLS, name, STORE_SLOT_AWAY))) {
        return true; /* the slot's keys may be incomplete, and nothing reads them */
    }
    if (name.iov_len == 0 || key_has_deadline(key) != (hidden_kind_of(name) == HIDDEN_EXPIRED_BODY)) {
        return false;
    }
    const bool is_tag = name.iov_len == 1 && hidden_database_of(name) == 0;
    switch (hidden_kind_of(name)) {
    case HIDDEN_HEAD:
        return type == KEYSPACE_STRING && cells_are_valid(key);
    case HIDDEN_ELEMENTS:
        return type == KEYSPACE_HASH && cells_are_valid(key);
    case HIDDEN_EXPIRED_BODY:
        return (key_type(key) == KEYSPACE_STRING || type_is_collection(type)) &&
               mutation_due_ms(key) >= EXPIRED_BODY_OFFSET_MS;
    case HIDDEN_STATE:
        return is_tag && type == KEYSPACE_STRING;
    case HIDDEN_STAGE:
        return is_tag && type == KEYSPACE_LIST;
    }
    return false;
}
