#include "store/commands/collections/collection.h"

#include "store/commands/number.h"
#include "store/commands/keys/scan.h"

#define CURSOR_SHIFT 16

static bool type_ok(struct store_call *call, const struct key *key, enum keyspace_type type)
{
    const bool ok = key == NULL || key_type(key) == type;
    if (!ok) {
        reply_wrong_type(call);
    }
    return ok;
}

bool collection_read(struct store_call *call, struct iovec name, enum keyspace_type type, struct value *value)
{
    const struct key *key = keyspace_find_read(call->store, name);
    if (!type_ok(call, key, type)) {
        return false;
    }
    value_open(value, key, type);
    return true;
}

bool collection_change(struct store_call *call, struct iovec name, enum keyspace_type type, struct value_change *change)
{
    struct key *key = keyspace_find(call->store, name);
    if (!type_ok(call, key, type)) {
        return false;
    }
    value_change_begin(change, call->store, name, key, type);
    if (change->value.timed && value_deadline(&change->value) <= store_time_ms(call->store)) {
        (void)value_expire(call->store, key, UINT32_MAX);
        key = keyspace_find(call->store, name);
        value_change_begin(change, call->store, name, key, type);
    }
    return true;
}

bool collection_count(struct store_call *call, struct iovec arg, int64_t *count)
{
    if (!arg_integer(arg, count)) {
        reply_not_integer(call);
        return false;
    }
    if (*count == INT64_MIN) {
        reply_error(call, "ERR value is out of range, value must between %lld and %lld", -(long long)INT64_MAX,
                    (long long)INT64_MAX);
        return false;
    }
    if (*count < -COLLECTION_REPEATS_MAX) {
        reply_error(call, "ERR value is out of range, at most %d elements can be repeated", COLLECTION_REPEATS_MAX);
        return false;
    }
    return true;
}

bool collection_take_count(struct store_call *call, int64_t *count)
{
    *count = 1;
    if (call->argc > 2 && (!arg_integer(call->argv[2], count) || *count < 0)) {
        reply_error(call, "ERR value is out of range, must be positive");
        return false;
    }
    return true;
}

void collection_reply_too_large(struct store_call *call)
{
    reply_error(call, "ERR the result takes more than %u MB: store it, and read it in parts",
                COLLECTION_RESULT_BYTES_MAX >> 20);
}

/* --- Scanning ----------------------------------------------------------------------------------------------------- */

static int compare_mark(const struct wanted *wanted, struct iovec element)
{
    const struct value_type *type = wanted->more;
    return wanted->mark <= type->order.mark(element) ? -1 : 1;
}

static uint64_t scan_cursor_at(const struct value *value, const struct cursor *cursor)
{
    return value->type->order.mark(cursor->element) >> CURSOR_SHIFT;
}

/* True if a scan returns the whole value in one call, as Redis does for the encodings listpack and intset. */
static bool scans_in_one_call(const struct value *value)
{
    const char *encoding = value->count > 0 ? value->type->encoding(value) : "listpack";
    return value->large == NULL || encoding[0] == 'l' || encoding[0] == 'i';
}

/* Puts `first` on the first element for this SCAN cursor. Returns the SCAN cursor after about `count` elements, or 0 at
 * the end. Elements with the same SCAN cursor are never split between two calls. */
static uint64_t scan_bounds(struct store *store, const struct value *value, uint64_t scan_cursor, uint64_t count,
                            struct cursor *first)
{
    const struct wanted wanted = {.mark = scan_cursor << CURSOR_SHIFT, .compare = compare_mark, .more = value->type};
    if (scans_in_one_call(value)) {
        (void)value_at(value, 0, first);
        return 0;
    }
    (void)value_find(value, &wanted, first);
    struct cursor cursor = *first;
    uint64_t last = 0;
    for (uint64_t n = 0; cursor.element.iov_base != NULL; n++) {
        const uint64_t at = scan_cursor_at(value, &cursor);
        if (n >= count && at != last) {
            return at;
        }
        last = at;
        if (!cursor_next(&cursor) || !keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT)) {
            break;
        }
    }
    return 0;
}

void collection_scan(struct store_call *call, const struct collection_scan *scan)
{
    struct value value;
    struct cursor cursor;
    struct scan_filter filter;
    char text[NUMBER_INTEGER_BYTES_MAX];
    uint64_t scan_cursor;
    int64_t count;
    size_t n = 0;
    if (!scan_cursor_parse(call, 2, &scan_cursor) || !collection_read(call, call->argv[1], scan->type, &value)) {
        return;
    }
    /* Redis doesn't parse the options if there is no such key. */
    const enum scan_subject subject = scan->type == KEYSPACE_HASH ? SCAN_HASH : SCAN_SET;
    if (value.count > 0 && !scan_options_parse(call, 3, subject, &filter, &count)) {
        return;
    }
    const uint64_t end = value.count > 0 ? scan_bounds(call->store, &value, scan_cursor, (uint64_t)count, &cursor) : 0;
    reply_array(call, 2);
    reply_bulk(call, (struct iovec){text, number_format_integer((int64_t)end, text)});
    reply_array_open(call);
    for (bool more = value.count > 0 && cursor.element.iov_base != NULL; more; more = cursor_next(&cursor)) {
        if (end != 0 && scan_cursor_at(&value, &cursor) >= end) {
            break;
        }
        if (scan_wants(call->store, &filter, scan->name(cursor.element))) {
            n += scan->reply(call, cursor.element, filter.names_only);
        }
        if (!keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT)) {
            break;
        }
    }
    reply_array_close(call, n);
}

bool collection_first(struct store_call *call, enum keyspace_type type, unsigned from, unsigned end,
                      struct value_change *change, struct iovec *name)
{
    for (unsigned i = from; i < end; i++) {
        if (!collection_change(call, call->argv[i], type, change)) {
            return false;
        }
        if (change->value.count > 0) {
            *name = call->argv[i];
            return true;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    reply_null_array(call);
    return false;
}

bool collection_pop_count(struct store_call *call, unsigned at, int64_t *count)
{
    *count = 1;
    if (at == call->argc) {
        return true;
    }
    if (at + 2 > call->argc || !arg_is(call->argv[at], "COUNT")) {
        reply_syntax_error(call);
        return false;
    }
    if (!arg_integer(call->argv[at + 1], count) || *count < 1) {
        reply_error(call, "ERR count should be greater than 0");
        return false;
    }
    if (at + 2 != call->argc) {
        reply_syntax_error(call);
        return false;
    }
    return true;
}
