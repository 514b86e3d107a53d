/* OBJECT ENCODING of collections, by the cluster's settings (store/settings.h) that decide the encoding in Redis. They
 * change the reply, never how a value is stored. Without settings, as in a store without a server, the name comes from
 * the value's type. */
#include "store/commands/keys/encoding.h"

#include "store/arg.h"
#include "store/settings.h"
#include "store/value/hash.h"
#include "store/value/zset.h"

static const struct rule {
    enum keyspace_type type;
    const char *elements, *bytes; /* the names of the options that limit the elements' number and length */
    const char *small, *large;
} rules[] = {
    {KEYSPACE_HASH, "hash-max-listpack-entries", "hash-max-listpack-value", "listpack", "hashtable"},
    {KEYSPACE_ZSET, "zset-max-listpack-entries", "zset-max-listpack-value", "listpack", "skiplist"},
};

static const struct rule *rule_of(const struct value *value)
{
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (rules[i].type == value->type->type) {
            return &rules[i];
        }
    }
    return NULL;
}

static size_t longest_part(enum keyspace_type type, struct iovec element)
{
    if (type == KEYSPACE_HASH) {
        struct hash_field field;
        hash_field_read(&field, element);
        return field.name.iov_len > field.value.iov_len ? field.name.iov_len : field.value.iov_len;
    }
    if (type == KEYSPACE_SET) {
        return element.iov_len;
    }
    struct zset_member member;
    zset_member_read(&member, element);
    return member.name.iov_len;
}

static bool has_longer(struct store *store, const struct value *value, uint64_t bytes)
{
    struct cursor cursor;
    for (bool more = value_at(value, 0, &cursor); more; more = cursor_next(&cursor)) {
        if (longest_part(value->type->type, cursor.element) > bytes ||
            !keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT)) {
            return true;
        }
    }
    return false;
}

/* A set of integers may be an intset, and any set a listpack from Redis 7.2 on. */
static const char *set_encoding_name(struct store *store, const struct value *set)
{
    uint64_t elements, bytes;
    if (!store_setting_number(store, "set-max-intset-entries", &elements)) {
        return set->type->encoding(set);
    }
    if (set->count <= elements && value_special(set) == 0) {
        return "intset";
    }
    const bool small = store_setting_number(store, "set-max-listpack-entries", &elements) && set->count <= elements &&
                       store_setting_number(store, "set-max-listpack-value", &bytes) && !has_longer(store, set, bytes);
    return small ? "listpack" : "hashtable";
}

const char *encoding_name(struct store *store, const struct value *value)
{
    const struct rule *rule = rule_of(value);
    uint64_t elements, bytes;
    if (value->type->type == KEYSPACE_SET) {
        return set_encoding_name(store, value);
    }
    if (rule == NULL || !store_setting_number(store, rule->elements, &elements)) {
        return value->type->encoding(value);
    }
    if (value->count > elements || value->timed) {
        return rule->large;
    }
    return store_setting_number(store, rule->bytes, &bytes) && has_longer(store, value, bytes) ? rule->large
                                                                                               : rule->small;
}
