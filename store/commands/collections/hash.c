/* The commands on hashes. */
#include "store/value/hash.h"

#include <math.h>
#include <stdlib.h>

#include "store/commands/collections/collection.h"
#include "store/commands/number.h"
#include "store/commands/real.h"
#include "store/commands/collections/picks.h"

/* --- Reading ------------------------------------------------------------------------------------------------------ */

static bool is_live(const struct store_call *call, const struct hash_field *field)
{
    return field->deadline_ms > store_time_ms(call->store);
}

static uint64_t count_live(const struct store_call *call, const struct value *hash)
{
    return hash_count(hash, store_time_ms(call->store));
}

/* Finds a field. Returns false if there is none, or its deadline has passed. */
static bool find_live(const struct store_call *call, const struct value *hash, struct iovec name,
                      struct hash_field *field)
{
    struct wanted wanted;
    struct cursor cursor;
    if (!hash_find(hash, name, &wanted, &cursor)) {
        return false;
    }
    hash_field_read(field, cursor.element);
    return is_live(call, field);
}

/* Reads the field argv[2] of the hash argv[1]. Returns false after replying WRONGTYPE. */
static bool read_field(struct store_call *call, struct hash_field *field, bool *found)
{
    struct value hash;
    if (!collection_read(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return false;
    }
    *found = find_live(call, &hash, call->argv[2], field);
    return true;
}

void cmd_hget(struct store_call *call)
{
    struct hash_field field;
    bool found;
    if (!read_field(call, &field, &found)) {
        return;
    }
    if (found) {
        reply_bulk(call, field.value);
    } else {
        reply_null(call);
    }
}

void cmd_hexists(struct store_call *call)
{
    struct hash_field field;
    bool found;
    if (read_field(call, &field, &found)) {
        reply_integer(call, found);
    }
}

void cmd_hstrlen(struct store_call *call)
{
    struct hash_field field;
    bool found;
    if (read_field(call, &field, &found)) {
        reply_integer(call, found ? (int64_t)field.value.iov_len : 0);
    }
}

void cmd_hlen(struct store_call *call)
{
    struct value hash;
    if (collection_read(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        reply_integer(call, (int64_t)count_live(call, &hash));
    }
}

void cmd_hmget(struct store_call *call)
{
    struct value hash;
    if (!collection_read(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    reply_array(call, call->argc - 2);
    for (unsigned i = 2; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        struct hash_field field;
        if (find_live(call, &hash, call->argv[i], &field)) {
            reply_bulk(call, field.value);
        } else {
            reply_null(call);
        }
    }
}

/* Replies the names, the values or both of all fields. */
static void reply_fields(struct store_call *call, bool names, bool values)
{
    struct value hash;
    struct cursor cursor;
    struct hash_field field;
    if (!collection_read(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    if (names && values) {
        reply_map(call, count_live(call, &hash));
    } else {
        reply_array(call, count_live(call, &hash));
    }
    for (bool more = value_at(&hash, 0, &cursor); more; more = cursor_next(&cursor)) {
        hash_field_read(&field, cursor.element);
        if (names && is_live(call, &field)) {
            reply_bulk(call, field.name);
        }
        if (values && is_live(call, &field)) {
            reply_bulk(call, field.value);
        }
        if (!keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT)) {
            return;
        }
    }
}

void cmd_hgetall(struct store_call *call)
{
    reply_fields(call, true, true);
}

void cmd_hkeys(struct store_call *call)
{
    reply_fields(call, true, false);
}

void cmd_hvals(struct store_call *call)
{
    reply_fields(call, false, true);
}

static struct iovec scan_name(struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    return field.name;
}

static unsigned scan_reply(struct store_call *call, struct iovec element, bool name_only)
{
    struct hash_field field;
    hash_field_read(&field, element);
    if (!is_live(call, &field)) {
        return 0;
    }
    reply_bulk(call, field.name);
    if (name_only) {
        return 1;
    }
    reply_bulk(call, field.value);
    return 2;
}

void cmd_hscan(struct store_call *call)
{
    static const struct collection_scan scan = {.type = KEYSPACE_HASH, .name = scan_name, .reply = scan_reply};
    collection_scan(call, &scan);
}

/* --- Random fields ------------------------------------------------------------------------------------------------ */

static void reply_field(struct store_call *call, const struct hash_field *field, bool values)
{
    if (values) {
        reply_pair(call);
    }
    reply_bulk(call, field->name);
    if (values) {
        reply_bulk(call, field->value);
    }
}

static bool field_at(const struct store_call *call, const struct value *hash, uint64_t rank, struct hash_field *field)
{
    struct cursor cursor;
    (void)value_at(hash, rank, &cursor);
    hash_field_read(field, cursor.element);
    return is_live(call, field);
}

static void reply_picks_begin(struct store_call *call, uint64_t n, bool values)
{
    if (values) {
        reply_pairs(call, n);
    } else {
        reply_array(call, n);
    }
}

static void reply_drawn(struct store_call *call, const struct value *hash)
{
    uint64_t random = keyspace_read_random(call->store);
    struct hash_field field = {0};
    while (!field_at(call, hash, picks_draw(&random, hash->count), &field) &&
           keyspace_should_continue(call->store, KEYSPACE_WORK_KEY)) {
    }
    reply_field(call, &field, false);
}

/* Returns the ranks of the unexpired fields in an array that the caller frees, or NULL if memory is exhausted. */
static uint64_t *live_ranks(const struct store_call *call, const struct value *hash, uint64_t live)
{
    uint64_t *ranks = keyspace_admits(call->store, 0, live * sizeof *ranks) ? malloc(live * sizeof *ranks) : NULL;
    struct cursor cursor;
    bool more = ranks != NULL && value_at(hash, 0, &cursor);
    for (uint64_t rank = 0, n = 0; more && n < live; rank++) {
        struct hash_field field;
        hash_field_read(&field, cursor.element);
        if (is_live(call, &field)) {
            ranks[n++] = rank;
        }
        more = cursor_next(&cursor) && keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
    }
    return ranks;
}

/* Replies random fields, with repetition. The hash must have at least one unexpired field. */
static void reply_repeated(struct store_call *call, const struct value *hash, uint64_t count, bool values)
{
    const uint64_t live = count_live(call, hash);
    uint64_t random = keyspace_read_random(call->store);
    uint64_t *ranks = live < hash->count ? live_ranks(call, hash, live) : NULL;
    if (live < hash->count && ranks == NULL) {
        reply_error(call, "OOM not enough memory to pick that many fields");
        return;
    }
    reply_picks_begin(call, count, values);
    for (; count > 0 && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); count--) {
        const uint64_t drawn = picks_draw(&random, live);
        struct hash_field field;
        (void)field_at(call, hash, ranks != NULL ? ranks[drawn] : drawn, &field);
        reply_field(call, &field, values);
    }
    free(ranks);
}

/* Replies up to `count` random fields, without repetition. */
static void reply_picked(struct store_call *call, const struct value *hash, uint64_t count, bool values)
{
    const uint64_t live = count_live(call, hash);
    struct picks picks;
    count = count < live ? count : live;
    /* If some fields have expired, any other field may be needed as a substitute. */
    if (!picks_init(&picks, hash->count, live < hash->count ? hash->count : count, keyspace_read_random(call->store))) {
        reply_error(call, "OOM not enough memory to pick that many fields");
        return;
    }
    reply_picks_begin(call, count, values);
    while (count > 0 && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY)) {
        struct hash_field field;
        if (field_at(call, hash, picks_next(&picks), &field)) {
            reply_field(call, &field, values);
            count--;
        }
    }
    picks_fini(&picks);
}

void cmd_hrandfield(struct store_call *call)
{
    struct value hash;
    int64_t count = 0;
    const bool values = call->argc == 4 && arg_is(call->argv[3], "WITHVALUES");
    if (call->argc > 2 && !collection_count(call, call->argv[2], &count)) {
        return;
    }
    if (call->argc > 4 || (call->argc == 4 && !values)) {
        reply_syntax_error(call);
        return;
    }
    if (values && (count < -INT64_MAX / 2 || count > INT64_MAX / 2)) {
        reply_error(call, "ERR value is out of range");
        return;
    }
    if (!collection_read(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    const bool any = count_live(call, &hash) > 0;
    if (call->argc == 2 && any) {
        reply_drawn(call, &hash);
    } else if (call->argc == 2) {
        reply_null(call);
    } else if (count == 0 || !any) {
        reply_array(call, 0);
    } else if (count < 0) {
        reply_repeated(call, &hash, (uint64_t)-count, values);
    } else {
        reply_picked(call, &hash, (uint64_t)count, values);
    }
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* Sets the call's fields, and counts the new ones in `*added`. Returns false after replying an error. */
static bool set_fields(struct store_call *call, int64_t *added)
{
    struct value_change hash;
    *added = 0;
    if (call->argc % 2 != 0) {
        reply_error(call, "ERR wrong number of arguments for '%s' command", call->command->name);
        return false;
    }
    if (!collection_change(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return false;
    }
    for (unsigned i = 2; i < call->argc; i += 2) {
        const struct hash_field field = {call->argv[i], call->argv[i + 1], KEYSPACE_NO_DEADLINE};
        *added += hash_set(&hash, &field);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&hash, STORE_EVENT_HSET);
    return true;
}

void cmd_hset(struct store_call *call)
{
    int64_t added;
    if (set_fields(call, &added)) {
        reply_integer(call, added);
    }
}

void cmd_hmset(struct store_call *call)
{
    int64_t added;
    if (set_fields(call, &added)) {
        reply_ok(call);
    }
}

void cmd_hsetnx(struct store_call *call)
{
    struct value_change hash;
    struct wanted wanted;
    struct cursor cursor;
    if (!collection_change(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    const bool found = hash_find(&hash.value, call->argv[2], &wanted, &cursor);
    if (!found) {
        (void)hash_set(&hash, &(struct hash_field){call->argv[2], call->argv[3], KEYSPACE_NO_DEADLINE});
    }
    value_change_end(&hash, STORE_EVENT_HSET);
    reply_integer(call, !found);
}

void cmd_hdel(struct store_call *call)
{
    struct value_change hash;
    int64_t removed = 0;
    if (!collection_change(call, call->argv[1], KEYSPACE_HASH, &hash)) {
        return;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        removed += hash_remove(&hash, call->argv[i]);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&hash, STORE_EVENT_HDEL);
    reply_integer(call, removed);
}

/* Begins a change of the field argv[2]. If the field is absent, its value's iov_base is NULL. Returns false after
 * replying WRONGTYPE. */
static bool change_field(struct store_call *call, struct value_change *hash, struct hash_field *field)
{
    struct wanted wanted;
    struct cursor cursor;
    *field = (struct hash_field){.deadline_ms = KEYSPACE_NO_DEADLINE};
    if (!collection_change(call, call->argv[1], KEYSPACE_HASH, hash)) {
        return false;
    }
    if (hash_find(&hash->value, call->argv[2], &wanted, &cursor)) {
        hash_field_read(field, cursor.element);
    }
    return true;
}

/* Stores the new value of the field argv[2], which keeps its deadline, and ends the change. */
static void end_field(struct store_call *call, struct value_change *hash, const struct hash_field *old,
                      struct iovec value, enum store_event event)
{
    (void)hash_set(hash, &(struct hash_field){call->argv[2], value, old->deadline_ms});
    value_change_end(hash, event);
}

void cmd_hincrby(struct store_call *call)
{
    struct value_change hash;
    struct hash_field old;
    char text[NUMBER_INTEGER_BYTES_MAX];
    int64_t by = 0, value = 0;
    if (!arg_integer(call->argv[3], &by)) {
        reply_not_integer(call);
        return;
    }
    if (!change_field(call, &hash, &old)) {
        return;
    }
    if (old.value.iov_base != NULL &&
        (old.value.iov_len >= NUMBER_INTEGER_BYTES_MAX || !arg_integer(old.value, &value))) {
        reply_error(call, "ERR hash value is not an integer");
        return;
    }
    if (__builtin_add_overflow(value, by, &value)) {
        reply_error(call, "ERR increment or decrement would overflow");
        return;
    }
    end_field(call, &hash, &old, (struct iovec){text, number_format_integer(value, text)}, STORE_EVENT_HINCRBY);
    reply_integer(call, value);
}

void cmd_hincrbyfloat(struct store_call *call)
{
    struct value_change hash;
    struct hash_field old;
    char text[NUMBER_TEXT_BYTES_MAX];
    long double by = 0, value = 0;
    if (!number_parse_real(call->argv[3], call->level, &by)) {
        reply_error(call, "ERR value is not a valid float");
        return;
    }
    if (!isfinite(by)) {
        reply_error(call, "ERR value is NaN or Infinity");
        return;
    }
    if (!change_field(call, &hash, &old)) {
        return;
    }
    if (old.value.iov_base != NULL && !number_parse_real(old.value, call->level, &value)) {
        reply_error(call, "ERR hash value is not a float");
        return;
    }
    value = real_add(call->level, value, by);
    if (!isfinite(value)) {
        reply_error(call, "ERR increment would produce NaN or Infinity");
        return;
    }
    const struct iovec new = {text, number_format_real(value, text)};
    end_field(call, &hash, &old, new, STORE_EVENT_HINCRBYFLOAT);
    reply_bulk(call, new);
}
