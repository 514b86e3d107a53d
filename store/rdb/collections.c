/* The codecs of lists, sets, sorted sets, hashes and streams. */
#include "base/number.h"
#include "store/rdb/codec.h"
#include "store/rdb/stream.h"
#include "store/rdb/types.h"
#include "store/value/hash.h"
#include "store/value/set.h"
#include "store/value/zset.h"

enum {
    TYPE_LIST = 1,
    TYPE_SET = 2,
    TYPE_HASH = 4,
    TYPE_ZSET = 5,
    TYPE_STREAM = 19,
    TYPE_HASH_OF_VALKEY = 22,
    TYPE_HASH_OF_REDIS = 24,
    TYPE_STREAM_NEW = 27
};

static bool save_elements(const struct rdb_saving *s, bool (*save)(const struct rdb_saving *s, struct iovec element))
{
    struct cursor cursor;
    bool goes_on = true;
    rdb_write_length(s->writer, s->value.count);
    for (bool more = value_at(&s->value, 0, &cursor); more && goes_on; more = cursor_next(&cursor)) {
        goes_on = save(s, cursor.element);
    }
    return goes_on;
}

/* `add` returns false for an element that is a duplicate, which Redis refuses too. */
static bool load_elements(struct rdb_reader *reader, const struct rdb_type *type, struct value_change *change,
                          bool (*add)(struct value_change *change, const struct rdb_element *element))
{
    struct rdb_elements elements;
    struct rdb_element element;
    enum rdb_next next = rdb_elements_open(&elements, reader, type) ? RDB_ELEMENT : RDB_MALFORMED;
    bool any = false;
    while (next == RDB_ELEMENT && (next = rdb_elements_next(&elements, &element)) == RDB_ELEMENT) {
        any = true;
        if (element.name.iov_len + element.value.iov_len > STORE_VALUE_BYTES_MAX || !add(change, &element)) {
            next = RDB_MALFORMED;
        }
        (void)keyspace_should_continue(change->store, KEYSPACE_WORK_KEY + element.name.iov_len + element.value.iov_len);
    }
    rdb_elements_close(&elements);
    return next == RDB_END && any;
}

/* --- Lists -------------------------------------------------------------------------------------------------------- */

static bool save_list(const struct rdb_saving *s)
{
    rdb_save_begin(s, TYPE_LIST, RDB_VERSION);
    return save_elements(s, rdb_save_text);
}

static bool add_item(struct value_change *list, const struct rdb_element *element)
{
    struct cursor cursor;
    (void)value_at(&list->value, list->value.count, &cursor);
    value_insert(list, &cursor, (struct chunks){.at = &element->name, .n = 1});
    return true;
}

static bool load_list(struct rdb_reader *reader, const struct rdb_type *type, unsigned level, struct value_change *list)
{
    (void)level;
    return load_elements(reader, type, list, add_item);
}

const struct rdb_codec rdb_codec_list = {.save = save_list, .load = load_list};

/* --- Sets --------------------------------------------------------------------------------------------------------- */

static bool save_set(const struct rdb_saving *s)
{
    rdb_save_begin(s, TYPE_SET, RDB_VERSION);
    return save_elements(s, rdb_save_text);
}

static bool add_member(struct value_change *set, const struct rdb_element *element)
{
    return set_add(set, element->name);
}

static bool load_set(struct rdb_reader *reader, const struct rdb_type *type, unsigned level, struct value_change *set)
{
    (void)level;
    return load_elements(reader, type, set, add_member);
}

const struct rdb_codec rdb_codec_set = {.save = save_set, .load = load_set};

/* --- Sorted sets -------------------------------------------------------------------------------------------------- */

static bool save_scored(const struct rdb_saving *s, struct iovec element)
{
    struct zset_member member;
    zset_member_read(&member, element);
    const bool goes_on = rdb_save_text(s, member.name);
    rdb_write(s->writer, &member.score, sizeof member.score);
    return goes_on;
}

static bool save_zset(const struct rdb_saving *s)
{
    rdb_save_begin(s, TYPE_ZSET, RDB_VERSION);
    return save_elements(s, save_scored);
}

static bool add_scored(struct value_change *zset, const struct rdb_element *element)
{
    struct cursor cursor;
    if (zset_find(&zset->value, element->name, &cursor)) {
        return false;
    }
    zset_insert(zset, element->name, element->score);
    return true;
}

static bool load_zset(struct rdb_reader *reader, const struct rdb_type *type, unsigned level, struct value_change *zset)
{
    (void)level;
    const bool ok = load_elements(reader, type, zset, add_scored);
    if (ok) {
        zset_forget_signs(zset);
    }
    return ok;
}

const struct rdb_codec rdb_codec_zset = {.save = save_zset, .load = load_zset};

/* --- Hashes ------------------------------------------------------------------------------------------------------- */

/* The latest deadline that Redis lets a field have, in the year 4199. */
#define REDIS_DEADLINE_MS_MAX ((UINT64_C(1) << 46) - 1)

/* How one hash is written. */
struct hash_layout {
    enum rdb_deadlines deadlines;
    uint64_t first_ms; /* for Redis: the earliest deadline of a field that is written */
};

static struct hash_layout layout_of(const struct rdb_saving *s)
{
    uint64_t first_ms = KEYSPACE_NO_DEADLINE;
    struct hash_field field;
    struct cursor cursor;
    if (!s->value.timed || s->writer->target == RDB_VERSION) {
        return (struct hash_layout){.deadlines = RDB_NO_DEADLINES};
    }
    if (s->writer->target != RDB_VERSION_FIELD_TTLS) {
        return (struct hash_layout){.deadlines = RDB_DEADLINES_OF_VALKEY};
    }
    for (bool more = value_at(&s->value, 0, &cursor); more; more = cursor_next(&cursor)) {
        hash_field_read(&field, cursor.element);
        if (field.deadline_ms > store_time_ms(s->store) && field.deadline_ms < first_ms) {
            first_ms = field.deadline_ms;
        }
    }
    return (struct hash_layout){first_ms != KEYSPACE_NO_DEADLINE ? RDB_DEADLINES_OF_REDIS : RDB_NO_DEADLINES,
                                min_u64(first_ms, REDIS_DEADLINE_MS_MAX)};
}

static bool save_field(const struct rdb_saving *s, const struct hash_layout *layout, struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    if (field.deadline_ms <= store_time_ms(s->store)) {
        return keyspace_should_continue(s->store, KEYSPACE_WORK_ELEMENT);
    }
    if (layout->deadlines == RDB_DEADLINES_OF_REDIS) {
        const bool is_timed = field.deadline_ms != KEYSPACE_NO_DEADLINE;
        rdb_write_length(s->writer,
                         is_timed ? min_u64(field.deadline_ms, REDIS_DEADLINE_MS_MAX) - layout->first_ms + 1 : 0);
    }
    const bool goes_on = rdb_save_text(s, field.name) && rdb_save_text(s, field.value);
    if (layout->deadlines == RDB_DEADLINES_OF_VALKEY) { /* "no deadline" is UINT64_MAX, Valkey's -1 */
        rdb_write_number(s->writer, field.deadline_ms, sizeof field.deadline_ms);
    }
    return goes_on;
}

static bool save_hash(const struct rdb_saving *s)
{
    const struct hash_layout layout = layout_of(s);
    struct cursor cursor;
    bool goes_on = true;
    if (layout.deadlines == RDB_DEADLINES_OF_REDIS) {
        rdb_save_begin(s, TYPE_HASH_OF_REDIS, RDB_VERSION_FIELD_TTLS);
        rdb_write_number(s->writer, layout.first_ms, sizeof layout.first_ms);
    } else if (layout.deadlines == RDB_DEADLINES_OF_VALKEY) {
        rdb_save_begin(s, TYPE_HASH_OF_VALKEY, RDB_VERSION_VALKEY);
    } else {
        rdb_save_begin(s, TYPE_HASH, RDB_VERSION);
    }
    rdb_write_length(s->writer, hash_count(&s->value, store_time_ms(s->store)));
    for (bool more = value_at(&s->value, 0, &cursor); more && goes_on; more = cursor_next(&cursor)) {
        goes_on = save_field(s, &layout, cursor.element);
    }
    return goes_on;
}

static bool add_field(struct value_change *hash, const struct rdb_element *element)
{
    return element->deadline_ms <= store_time_ms(hash->store) ||
           hash_set(hash, &(struct hash_field){element->name, element->value, element->deadline_ms});
}

static bool load_hash(struct rdb_reader *reader, const struct rdb_type *type, unsigned level, struct value_change *hash)
{
    (void)level;
    return load_elements(reader, type, hash, add_field);
}

const struct rdb_codec rdb_codec_hash = {.save = save_hash, .load = load_hash};

/* --- Streams and ledgers ------------------------------------------------------------------------------------------ */

static bool save_stream(const struct rdb_saving *s)
{
    const bool is_new = s->writer->target == 0 && rdb_stream_is_new(s->store, &s->value);
    rdb_save_begin(s, is_new ? TYPE_STREAM_NEW : TYPE_STREAM, is_new ? RDB_VERSION_STREAMS : RDB_VERSION);
    return rdb_save_stream(s->store, &s->value, is_new, s->writer);
}

const struct rdb_codec rdb_codec_stream = {.save = save_stream, .load = rdb_load_stream};

const struct rdb_codec rdb_codec_ledger = {0};
