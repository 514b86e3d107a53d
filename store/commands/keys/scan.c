/* Walks over the names of keys: KEYS at once, SCAN in steps. */
#include "store/commands/keys/scan.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/commands/number.h"
#include "store/glob.h"
#include "store/keyspace/keyspace.h"

/* Redis walks at most ten buckets for each key asked for. */
#define SCAN_BUCKETS_PER_KEY 10
#define SCAN_COUNT_DEFAULT 10

/* Steps of pattern matching between two checks of whether to pause. */
#define MATCH_STEPS 4096u

/* A walk over the keys. It collects the names until it ends, since the reply begins with the next cursor or with the
 * number of names. */
struct walk {
    struct store_call *call;
    struct scan_filter filter;
    size_t visited;
    const struct key **found; /* borrowed from the dataset */
    size_t n_found, capacity;
    bool failed; /* memory was exhausted, so `found` is incomplete */
};

/* --- Filtering ---------------------------------------------------------------------------------------------------- */

/* Everything matches `*`, even the empty name, which other patterns of stars don't match. */
static bool pattern_is_star(struct iovec pattern)
{
    return pattern.iov_len == 1 && ((const char *)pattern.iov_base)[0] == '*';
}

static bool name_matches(struct store *store, struct iovec pattern, struct iovec name)
{
    struct glob glob;
    enum glob_result result;
    glob_begin(&glob, pattern, name);
    do {
        result = glob_continue(&glob, MATCH_STEPS);
    } while ((result == GLOB_MORE || glob.taken > MATCH_STEPS) && keyspace_should_continue(store, 8 * glob.taken) &&
             result == GLOB_MORE);
    return result == GLOB_YES;
}

bool scan_wants(struct store *store, const struct scan_filter *filter, struct iovec name)
{
    return filter->all || name_matches(store, filter->pattern, name);
}

static bool walk_wants(const struct walk *walk, const struct key *key)
{
    const struct scan_filter *filter = &walk->filter;
    return !keyspace_is_emptied(walk->call->store, key) && scan_wants(walk->call->store, filter, key_name(key)) &&
           (filter->type.iov_base == NULL || arg_is(filter->type, keyspace_type_name(key_type(key))));
}

/* --- Walking ------------------------------------------------------------------------------------------------------ */

static void walk_add(struct walk *walk, const struct key *key)
{
    if (walk->n_found == walk->capacity) {
        size_t capacity = walk->capacity == 0 ? 64 : walk->capacity * 2;
        const struct key **grown = realloc(walk->found, capacity * sizeof *grown);
        if (grown == NULL) {
            walk->failed = true;
            return;
        }
        walk->found = grown;
        walk->capacity = capacity;
    }
    walk->found[walk->n_found++] = key;
}

static void walk_each(void *ctx, const struct key *key)
{
    struct walk *walk = ctx;
    walk->visited++;
    if (!walk->failed && walk_wants(walk, key)) {
        walk_add(walk, key);
    }
}

/* Visits up to `buckets` buckets, and ends after `count` keys. Returns the next cursor. */
static uint64_t walk_run(struct walk *walk, uint64_t cursor, uint64_t buckets, uint64_t count)
{
    do {
        cursor = keyspace_scan(walk->call->store, cursor, walk_each, walk);
        buckets--;
    } while (cursor != 0 && buckets > 0 && walk->visited < count &&
             keyspace_should_continue(walk->call->store, KEYSPACE_WORK_KEY));
    return cursor;
}

static void walk_reply(const struct walk *walk)
{
    struct store_call *call = walk->call;
    reply_array(call, walk->n_found);
    for (size_t i = 0; i < walk->n_found && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        reply_bulk(call, key_name(walk->found[i]));
    }
}

static void reply_too_many(struct store_call *call)
{
    reply_error(call, "OOM not enough memory to list that many keys");
}

void cmd_keys(struct store_call *call)
{
    const struct iovec pattern = call->argv[1];
    struct walk walk = {.call = call, .filter = {.pattern = pattern, .all = pattern_is_star(pattern)}};
    (void)walk_run(&walk, 0, UINT64_MAX, UINT64_MAX);
    if (walk.failed) {
        reply_too_many(call);
    } else {
        walk_reply(&walk);
    }
    free(walk.found);
}

/* --- SCAN --------------------------------------------------------------------------------------------------------- */

/* Reads a cursor as strtoul does, like Redis. Allowed are a sign, an empty text (0), and negative numbers, which wrap.
 * Refused are leading spaces and numbers above 64 bits. */
static bool read_cursor(struct iovec arg, uint64_t *cursor)
{
    const unsigned char *text = arg.iov_base;
    size_t at = 0, len = arg.iov_len;
    bool negative = len > 0 && text[0] == '-';
    if (len > 0 && (text[0] == '-' || text[0] == '+')) {
        at++;
        if (at == len) {
            return false;
        }
    }
    uint64_t value = 0;
    for (; at < len; at++) {
        if (text[at] < '0' || text[at] > '9' || __builtin_mul_overflow(value, UINT64_C(10), &value) ||
            __builtin_add_overflow(value, (uint64_t)(text[at] - '0'), &value)) {
            return false;
        }
    }
    *cursor = negative ? 0 - value : value;
    return true;
}

bool scan_cursor_parse(struct store_call *call, unsigned at, uint64_t *cursor)
{
    const bool ok = read_cursor(call->argv[at], cursor);
    if (!ok) {
        reply_error(call, "ERR invalid cursor");
    }
    return ok;
}

/* Parses an option and its value. Returns false after replying an error. */
static bool parse_pair(struct store_call *call, const struct iovec pair[2], enum scan_subject subject,
                       struct scan_filter *filter, int64_t *count)
{
    const struct iovec option = pair[0], value = pair[1];
    if (arg_is(option, "COUNT")) {
        if (!arg_integer(value, count)) {
            reply_not_integer(call);
            return false;
        }
        if (*count < 1) {
            reply_syntax_error(call);
            return false;
        }
    } else if (arg_is(option, "MATCH")) {
        filter->pattern = value;
        filter->all = pattern_is_star(value);
    } else if (subject == SCAN_KEYS && arg_is(option, "TYPE")) {
        filter->type = (struct iovec){value.iov_base != NULL ? value.iov_base : "", value.iov_len};
    } else {
        reply_syntax_error(call);
        return false;
    }
    return true;
}

bool scan_options_parse(struct store_call *call, unsigned from, enum scan_subject subject, struct scan_filter *filter,
                        int64_t *count)
{
    *count = SCAN_COUNT_DEFAULT;
    *filter = (struct scan_filter){.all = true, .names_only = subject == SCAN_LEDGER};
    for (unsigned i = from; i < call->argc; i++) {
        const bool no_values = arg_is(call->argv[i], "NOVALUES");
        if (call->level >= LEVEL_OPTIONS && (no_values || arg_is(call->argv[i], "NOSCORES"))) {
            if (subject != (no_values ? SCAN_HASH : SCAN_ZSET)) {
                reply_error(call, "ERR %s option can only be used in %s", no_values ? "NOVALUES" : "NOSCORES",
                            no_values ? "HSCAN" : "ZSCAN");
                return false;
            }
            filter->names_only = true;
        } else if (subject == SCAN_LEDGER && arg_is(call->argv[i], "WITHBALANCES")) {
            filter->names_only = false;
        } else if (i + 1 == call->argc) {
            reply_syntax_error(call);
            return false;
        } else if (!parse_pair(call, &call->argv[i++], subject, filter, count)) {
            return false;
        }
    }
    return true;
}

void cmd_scan(struct store_call *call)
{
    struct walk walk = {.call = call};
    char text[NUMBER_INTEGER_BYTES_MAX];
    uint64_t cursor = 0;
    int64_t count;
    if (!scan_cursor_parse(call, 1, &cursor) || !scan_options_parse(call, 2, SCAN_KEYS, &walk.filter, &count)) {
        return;
    }
    uint64_t buckets = (uint64_t)count;
    if (__builtin_mul_overflow(buckets, SCAN_BUCKETS_PER_KEY, &buckets)) {
        buckets = UINT64_MAX;
    }
    cursor = walk_run(&walk, cursor, buckets, (uint64_t)count);
    if (walk.failed) {
        reply_too_many(call);
    } else {
        (void)snprintf(text, sizeof text, "%llu", (unsigned long long)cursor);
        reply_array(call, 2);
        reply_text(call, text);
        walk_reply(&walk);
    }
    free(walk.found);
}
