#include "store/commands/collections/sort_options.h"

#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/entry/allocate.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/state.h"
#include "store/slots.h"
#include "store/value/hash.h"

/* --- Options ------------------------------------------------------------------------------------------------------ */

bool sort_pattern_names_keys(struct iovec pattern)
{
    return pattern.iov_len > 0 && memchr(pattern.iov_base, '*', pattern.iov_len) != NULL;
}

static bool has_hash_tag(struct iovec name)
{
    const char *bytes = name.iov_base, *open = memchr(bytes, '{', name.iov_len);
    const char *close = open != NULL ? memchr(open, '}', name.iov_len - (size_t)(open - bytes)) : NULL;
    return close != NULL && close > open + 1;
}

/* True if the part before the star keeps every key in this group, and in the slot of the sorted key. */
static bool stays_local(const struct store_call *call, struct iovec pattern)
{
    const struct store *store = call->store->beneath != NULL ? call->store->beneath->store : call->store;
    const char *star = memchr(pattern.iov_base, '*', pattern.iov_len);
    const struct iovec start = {pattern.iov_base, (size_t)(star - (const char *)pattern.iov_base)};
    struct store_prefix row;
    if (call->level < LEVEL_LOCAL_PATTERNS || store->is_part ||
        (store_prefix_of_key(store, start, &row) && row.state != STORE_PREFIX_OPEN)) {
        return false;
    }
    for (unsigned i = 0; store_prefix_at(store, i, &row); i++) {
        if (row.state != STORE_PREFIX_OPEN && prefix_begins(start, row.prefix)) {
            return false;
        }
    }
    return !store_is_sharded(store) ||
           (has_hash_tag(start) && store_key_slot(store, start) == store_key_slot(store, call->argv[1]));
}

/* Checks a BY or GET pattern, whose keys may belong to another Raft group. */
static bool pattern_ok(struct store_call *call, const char *option, struct iovec pattern)
{
    if (!keyspace_is_whole(call->store) && !stays_local(call, pattern)) {
        reply_error(call, "ERR %s option of SORT denied in cluster mode%s", option,
                    call->level >= LEVEL_SORT_REMEDY ? ": read the pattern's keys with GET or HGET" : "");
        return false;
    }
    if (pattern.iov_len > SORT_PATTERN_BYTES_MAX) {
        reply_error(call, "ERR patterns of SORT may have at most %u bytes", SORT_PATTERN_BYTES_MAX);
        return false;
    }
    return true;
}

/* Parses an option with arguments at argv[at]. Returns the number of its arguments, or 0 after replying an error. */
static unsigned parse_long(struct store_call *call, unsigned at, struct sort_options *options)
{
    const struct iovec word = call->argv[at], *more = &call->argv[at + 1];
    const unsigned left = call->argc - at - 1;
    if (arg_is(word, "limit") && left >= 2) {
        if (arg_integer(more[0], &options->offset) && arg_integer(more[1], &options->count)) {
            return 2;
        }
        reply_not_integer(call);
        return 0;
    }
    if (arg_is(word, "store") && left >= 1 && (call->command->flags & COMMAND_WRITE) != 0) {
        options->stores = true;
        options->to = more[0];
        return 1;
    }
    if (arg_is(word, "by") && left >= 1) {
        options->in_order = options->in_order || !sort_pattern_names_keys(more[0]);
        options->by = options->in_order ? (struct iovec){0} : more[0];
        return !sort_pattern_names_keys(more[0]) || pattern_ok(call, "BY", more[0]) ? 1 : 0;
    }
    if (arg_is(word, "get") && left >= 1) {
        options->gets++;
        return !sort_pattern_names_keys(more[0]) || pattern_ok(call, "GET", more[0]) ? 1 : 0;
    }
    reply_syntax_error(call);
    return 0;
}

bool sort_options_parse(struct store_call *call, struct sort_options *options)
{
    *options = (struct sort_options){.count = -1};
    for (unsigned i = 2; i < call->argc; i++) {
        const struct iovec word = call->argv[i];
        if (arg_is(word, "asc") || arg_is(word, "desc")) {
            options->descending = arg_is(word, "desc");
        } else if (arg_is(word, "alpha")) {
            options->alpha = true;
        } else {
            const unsigned arguments = parse_long(call, i, options);
            if (arguments == 0) {
                return false;
            }
            i += arguments;
        }
    }
    return true;
}

enum sort_pattern sort_options_pattern(const struct iovec *argv, unsigned argc, unsigned *at, struct iovec *pattern)
{
    while (*at + 1 < argc) {
        const struct iovec word = argv[(*at)++];
        const bool by = arg_is(word, "by");
        if (by || arg_is(word, "get")) {
            *pattern = argv[(*at)++];
            return by ? SORT_BY : SORT_GET;
        }
        *at += arg_is(word, "limit") ? 2 : arg_is(word, "store") ? 1 : 0;
    }
    return SORT_NO_PATTERN;
}

/* --- Patterns ----------------------------------------------------------------------------------------------------- */

void sort_finder_init(struct sort_finder *finder, struct store *store)
{
    *finder = (struct sort_finder){.store = store};
}

void sort_finder_return(struct sort_finder *finder)
{
    keyspace_return(finder->store, &finder->loan);
}

void sort_finder_fini(struct sort_finder *finder)
{
    sort_finder_return(finder);
    free(finder->name);
    plain_close(&finder->plain);
}

/* Cuts "->field" off a pattern such as "user:*->field", and returns the hash field's name; empty if there is none. */
static struct iovec take_field(struct iovec *pattern)
{
    const char *begin = pattern->iov_base, *end = begin + pattern->iov_len;
    const char *star = memchr(begin, '*', pattern->iov_len);
    const char *arrow = memmem(star + 1, (size_t)(end - star - 1), "->", 2);
    if (arrow == NULL || arrow + 2 == end) {
        return (struct iovec){0};
    }
    pattern->iov_len = (size_t)(arrow - begin);
    return (struct iovec){.iov_base = (char *)pattern->iov_base + (arrow + 2 - begin),
                          .iov_len = (size_t)(end - arrow - 2)};
}

static struct iovec fill_in(struct sort_finder *finder, struct iovec pattern, struct iovec element)
{
    const char *begin = pattern.iov_base, *star = memchr(begin, '*', pattern.iov_len);
    const size_t before = (size_t)(star - begin), after = pattern.iov_len - before - 1;
    const size_t len = before + element.iov_len + after;
    if (len >= finder->capacity) {
        char *grown = must_realloc(finder->name, 2 * len + 1);
        finder->name = grown;
        finder->capacity = 2 * len + 1;
    }
    memcpy(finder->name, begin, before);
    memcpy(finder->name + before, element.iov_base, element.iov_len);
    memcpy(finder->name + before + element.iov_len, star + 1, after);
    return (struct iovec){.iov_base = finder->name, .iov_len = len};
}

struct iovec sort_finder_key(struct sort_finder *finder, struct iovec pattern, struct iovec element)
{
    (void)take_field(&pattern);
    return fill_in(finder, pattern, element);
}

static bool field_value(struct store *store, const struct key *key, struct iovec name, struct iovec *value)
{
    struct wanted wanted;
    struct cursor cursor;
    struct value hash;
    struct hash_field field;
    value_open(&hash, key, KEYSPACE_HASH);
    if (!hash_find(&hash, name, &wanted, &cursor)) {
        return false;
    }
    hash_field_read(&field, cursor.element);
    *value = field.value;
    return field.deadline_ms > store_time_ms(store);
}

bool sort_finder_value(struct sort_finder *finder, struct iovec pattern, struct iovec element, struct iovec *value)
{
    finder->expanded = NULL;
    sort_finder_return(finder);
    if (pattern.iov_len == 1 && *(const char *)pattern.iov_base == '#') {
        *value = element;
        return true;
    }
    if (!sort_pattern_names_keys(pattern)) {
        return false;
    }
    const struct iovec field = take_field(&pattern);
    const struct key *key = keyspace_borrow(finder->store, fill_in(finder, pattern, element), &finder->loan);
    const enum keyspace_type type = field.iov_len > 0 ? KEYSPACE_HASH : KEYSPACE_STRING;
    if (key == NULL || key_type(key) != type) {
        return false;
    }
    if (field.iov_len > 0) {
        return field_value(finder->store, key, field, value);
    }
    plain_close(&finder->plain);
    finder->plain = plain_open(finder->store, key);
    finder->expanded = finder->plain.copy != NULL ? key : NULL;
    *value = finder->plain.bytes;
    return true;
}
