#include "store/merge/merged.h"

#include "store/keyspace/keys.h"
#include "store/merge/hooks.h"
#include "store/merge/slots/scope.h"
#include "store/value/hash.h"
#include "store/value/set.h"
#include "store/value/zset.h"

struct key *hidden_find(const struct store *store, struct iovec name)
{
    return keyspace_find_stored(store, DATABASE_CELLS, name);
}

void merge_prefetch(const struct store *store, unsigned database, const struct iovec *names, unsigned n)
{
    const struct table *table = database_table(store, DATABASE_CELLS);
    uint64_t hashes[TABLE_PREFETCH_MAX];
    uint8_t name[256];
    unsigned n_hashes = 0;
    name[0] = HIDDEN_TAG(HIDDEN_HEAD, database);
    for (unsigned i = 0; i < n && table->n_keys > 0; i++) {
        if (names[i].iov_len > 0 && names[i].iov_len < sizeof name) {
            memcpy(name + 1, names[i].iov_base, names[i].iov_len);
            hashes[n_hashes++] = table_hash(table, name, 1 + names[i].iov_len);
        }
    }
    table_prefetch(table, hashes, n_hashes);
}

struct walk {
    const struct store *store;
    void (*each)(void *ctx, const struct key *head);
    void *ctx;
};

static bool walk_cb(void *ctx, struct key *key)
{
    const struct walk *walk = ctx;
    if (hidden_kind_of(key_name(key)) == HIDDEN_HEAD && scope_has(walk->store, without_tag(key_name(key)))) {
        walk->each(walk->ctx, key);
    }
    return true;
}

uint64_t hidden_walk(const struct store *store, uint64_t position, void (*each)(void *ctx, const struct key *head),
                     void *ctx)
{
    const struct table *table = database_table(store, DATABASE_CELLS);
    return table->n_keys > 0 ? table_walk(table, position, walk_cb, &(struct walk){store, each, ctx})
                             : TABLE_CURSOR_END;
}

/* --- One key ------------------------------------------------------------------------------------------------------ */

void merged_fini(struct merged *key)
{
    cell_fini(&key->head);
    for (unsigned i = 0; i <= HIDDEN_EXPIRED_BODY; i++) {
        buffer_fini(&key->names[i]);
    }
}

struct iovec merged_name(struct merged *key, enum hidden_kind kind)
{
    struct buffer *name = &key->names[kind];
    if ((key->named & 1u << kind) == 0) {
        key->named |= 1u << kind;
        buffer_clear(name);
        buffer_add_fixed(name, HIDDEN_TAG(kind, key->database), 1);
        buffer_add(name, key->name);
    }
    return buffer_bytes(name);
}

void merged_open(struct merged *key, const struct store *store, unsigned database, struct iovec name)
{
    key->store = store;
    key->database = database;
    key->name = name;
    key->named = 0;
    key->name = without_tag(merged_name(key, HIDDEN_HEAD));
    key->head_key = merged_find(key, HIDDEN_HEAD);
    (void)cell_decode(&key->head, key->head_key != NULL ? key_value(key->head_key) : (struct iovec){0});
}

struct key *merged_find(struct merged *key, enum hidden_kind kind)
{
    return hidden_find(key->store, merged_name(key, kind));
}

struct key *merged_shown(const struct merged *key)
{
    return keyspace_find_stored(key->store, key->database, key->name);
}

struct key *merged_body(struct merged *key)
{
    struct key *body = merged_shown(key);
    return body != NULL ? body : merged_find(key, HIDDEN_EXPIRED_BODY);
}

void merged_apply_contexts(struct merged *key, const struct contexts *contexts, struct vector *seen)
{
    contexts_apply(contexts, table_cursor(keyspace_hash(key->store, merged_name(key, HIDDEN_HEAD))), key->name, seen);
}

bool merged_is_hidden(const struct merged *key)
{
    return merged_has_life(key) && cell_deadline_ms(&key->head, NULL) <= key->store->time_ms;
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

static bool field_find(const struct value *hash, struct iovec name, struct iovec *value)
{
    struct wanted wanted;
    struct cursor cursor;
    struct hash_field field = {0};
    const bool found = hash_find(hash, name, &wanted, &cursor);
    if (found) {
        hash_field_read(&field, cursor.element);
    }
    *value = field.value;
    return found;
}

struct iovec elements_find(const struct value *elements, struct iovec label)
{
    struct iovec cell;
    (void)field_find(elements, label, &cell);
    return cell;
}

bool body_find(const struct key *body, enum keyspace_type type, struct iovec element, struct body_value *value)
{
    struct value collection;
    struct cursor cursor;
    struct zset_member member;
    value->bytes = (struct iovec){.iov_base = &value->score, .iov_len = 0};
    if (body == NULL || key_type(body) != type) {
        return false;
    }
    if (type == KEYSPACE_STRING) {
        value->bytes = key_value(body);
        return true;
    }
    value_open(&collection, body, type);
    if (type == KEYSPACE_HASH) {
        return field_find(&collection, element, &value->bytes);
    }
    if (type == KEYSPACE_SET) {
        return set_has(&collection, element);
    }
    if (!zset_find(&collection, element, &cursor)) {
        return false;
    }
    zset_member_read(&member, cursor.element);
    value->score = member.score;
    value->bytes.iov_len = sizeof value->score;
    return true;
}

struct iovec body_element_name(enum keyspace_type type, struct iovec element)
{
    struct hash_field field;
    struct zset_member member;
    if (type == KEYSPACE_HASH) {
        hash_field_read(&field, element);
        return field.name;
    }
    if (type == KEYSPACE_ZSET) {
        zset_member_read(&member, element);
        return member.name;
    }
    return element;
}
