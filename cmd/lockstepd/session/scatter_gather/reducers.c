#include "cmd/lockstepd/session/scatter_gather/reducers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/router/destination.h"
#include "cmd/lockstepd/session/scatter_gather/prefix_moves.h"
#include "cmd/topology/answer.h"
#include "store/scan_position.h"

#define GIFTS_LAG_MAX 32u

static struct store *store_at(const struct reduction *r, unsigned position)
{
    return group_store(destination_group_at(r->wait->session->owner->node, position));
}

/* --- KEYS, SCAN and DBSIZE ---------------------------------------------------------------------------------------- */

static void add_name(struct reduction *r, struct iovec name)
{
    resp_buffer_append(&r->bytes, &name.iov_len, sizeof name.iov_len);
    resp_buffer_append(&r->bytes, name.iov_base, name.iov_len);
}

/* Reads the name at `*at`, and advances past it. Returns false if there are no more names. */
static bool next_name(const struct reduction *r, size_t *at, struct iovec *name)
{
    if (*at == r->bytes.len) {
        return false;
    }
    memcpy(&name->iov_len, r->bytes.data + *at, sizeof name->iov_len);
    name->iov_base = r->bytes.data + *at + sizeof name->iov_len;
    *at += sizeof name->iov_len + name->iov_len;
    return true;
}

/* The position of the first group that may have keys of this pattern. The region's merge group is the last. */
static unsigned first_position_for(const struct reduction *r, struct iovec pattern)
{
    struct node *node = r->wait->session->owner->node;
    const char *text = pattern.iov_base;
    struct iovec literal = {pattern.iov_base, 0};

    while (literal.iov_len < pattern.iov_len && strchr("*?[\\", text[literal.iov_len]) == NULL) {
        literal.iov_len++;
    }
    return autonomy_covers(node, literal) ? destination_position_of(node, autonomy_group(node)) : 0;
}

static void begin_keys(struct reduction *r)
{
    r->position = first_position_for(r, r->wait->argv[1]);
    r->is_complete = r->position > 0;
    r->lists = r->is_complete ? LISTS_MERGE_KEYS : LISTS_ANY_KEYS;
}

static bool take_keys(struct reduction *r, struct reply_view *reply)
{
    struct reply_element e;

    if (reply->first.kind != REPLY_ARRAY) {
        return false;
    }
    r->n += reply->first.n;
    for (size_t left = reply->first.n; left > 0; left--) {
        reply_next(&reply->rest, &e);
        if (e.kind != REPLY_BULK) {
            return false;
        }
        add_name(r, e.text);
    }
    return true;
}

static void finish_keys(const struct reduction *r, struct resp_buffer *out)
{
    struct iovec name;

    resp_write_array(out, r->n);
    for (size_t at = 0; next_name(r, &at, &name);) {
        resp_write_bulk(out, name.iov_base, name.iov_len);
    }
}

static bool take_scan(struct reduction *r, struct reply_view *reply)
{
    struct reply_element e;
    uint64_t cursor;

    if (reply->first.kind != REPLY_ARRAY || reply->first.n != 2) {
        return false;
    }
    reply_next(&reply->rest, &e);
    if (e.kind != REPLY_BULK || !arg_digits(e.text, &cursor)) {
        return false;
    }
    r->cursor = cursor != 0 && cursor < r->cursor ? cursor : r->cursor;
    reply_next(&reply->rest, &reply->first);
    return take_keys(r, reply);
}

/* Returns the pattern of SCAN. Each option has a value, and the last MATCH counts. */
static struct iovec scan_pattern(const struct wait *wait)
{
    struct iovec pattern = arg_of("*");

    for (unsigned i = 2; i + 1 < wait->argc; i += 2) {
        pattern = arg_is(wait->argv[i], "match") ? wait->argv[i + 1] : pattern;
    }
    return pattern;
}

/* A store's cursors are multiples of 256. The client's cursor has prefix_moves_count_backward in the free low byte, and
 * the scan restarts when that count has risen. The count of a lagging node is lower than the cursor's. */
static uint64_t follow_prefix_moves(struct reduction *r, uint64_t cursor)
{
    const unsigned count = prefix_moves_count_backward(r->wait->session->owner->node);
    const uint8_t now = (uint8_t)count, then = (uint8_t)cursor;
    const bool begins = cursor == 0 || (uint8_t)(then - now) > GIFTS_LAG_MAX;

    if (count == 0) {
        return cursor;
    }
    r->prefix_moves = begins ? now : then;
    return begins ? 0 : cursor - then;
}

/* The high bits of a cursor select the group, and the low bits are the position in that group. An invalid cursor is
 * passed to the first group. */
static void begin_scan(struct reduction *r)
{
    uint64_t cursor;

    r->cursor = STORE_SCAN_END;
    r->is_complete = true;
    if (arg_digits(r->wait->argv[1], &cursor) && cursor / STORE_SCAN_END < r->n_groups) {
        const uint64_t first = first_position_for(r, scan_pattern(r->wait)) * STORE_SCAN_END;
        r->lists = first > 0 ? LISTS_MERGE_KEYS : LISTS_ANY_KEYS;
        cursor = first == 0 ? follow_prefix_moves(r, cursor) : cursor;
        cursor = cursor < first ? first : cursor;
        r->position = (unsigned)(cursor / STORE_SCAN_END);
        r->from = cursor % STORE_SCAN_END;
        (void)snprintf(r->cursor_text, sizeof r->cursor_text, "%" PRIu64, cursor % STORE_SCAN_END);
    }
}

/* Across shards, SCAN returns only keys between the client's cursor and the lowest cursor of all shards. */
static bool is_in_range(const struct reduction *r, const struct store *store, struct iovec name)
{
    const uint64_t position = store_scan_position(store, name);

    return !r->spans_shards || (position >= r->from && position < r->cursor);
}

static void finish_scan(const struct reduction *r, struct resp_buffer *out)
{
    const struct store *store = store_at(r, r->position);
    const uint64_t next = (r->position * STORE_SCAN_END + r->cursor) % (r->n_groups * STORE_SCAN_END);
    char text[sizeof "18446744073709551615"];
    const int len = snprintf(text, sizeof text, "%" PRIu64, next != 0 ? next | r->prefix_moves : 0);
    struct iovec name;
    size_t n = 0;

    for (size_t at = 0; next_name(r, &at, &name);) {
        n += is_in_range(r, store, name);
    }
    resp_write_array(out, 2);
    resp_write_bulk(out, text, (size_t)len);
    resp_write_array(out, n);
    for (size_t at = 0; next_name(r, &at, &name);) {
        if (is_in_range(r, store, name)) {
            resp_write_bulk(out, name.iov_base, name.iov_len);
        }
    }
}

static bool take_number(struct reduction *r, struct reply_view *reply)
{
    const bool is_number = reply->first.kind == REPLY_INTEGER && reply->first.integer >= 0;

    r->n += is_number ? (uint64_t)reply->first.integer : 0;
    return is_number;
}

static void finish_number(const struct reduction *r, struct resp_buffer *out)
{
    resp_write_integer(out, (int64_t)r->n);
}

/* --- RANDOMKEY ---------------------------------------------------------------------------------------------------- */

/* Weighted reservoir sampling: true if this candidate replaces the one chosen so far. */
static bool wins(struct reduction *r, uint64_t weight)
{
    struct env *env = group_env(r->wait->session->owner->first_group);

    r->n += weight;
    return weight > 0 && (r->n == weight || env->ops->random(env) % r->n < weight);
}

/* Within one shard, this node's replicas say how many keys each group has. */
static void begin_random(struct reduction *r)
{
    struct store_database database;

    for (unsigned i = 0; i < r->n_groups && !r->spans_shards; i++) {
        store_database(store_at(r, i), r->wait->session->settings.database, &database);
        r->position = wins(r, database.keys) ? i : r->position;
    }
    r->n = 0;
}

/* The more slots a shard has, the more often its key is chosen. One without keys replies null. */
static bool take_random(struct reduction *r, struct reply_view *reply)
{
    if (reply->first.kind == REPLY_BULK && wins(r, 1 + r->n_slots)) {
        resp_buffer_clear(&r->bytes);
        add_name(r, reply->first.text);
        r->is_complete = !r->spans_shards;
    }
    return true;
}

static void finish_random(const struct reduction *r, struct resp_buffer *out)
{
    struct iovec name;
    size_t at = 0;

    if (next_name(r, &at, &name)) {
        resp_write_bulk(out, name.iov_base, name.iov_len);
    } else {
        resp_write_null(out, r->wait->session->settings.proto);
    }
}

/* --- SCRIPT and FUNCTION ------------------------------------------------------------------------------------------ */

/* True if one group's error need not fail the command. Every group has all scripts, and KILL goes to all groups, though
 * some run none. An earlier FUNCTION LOAD or DELETE may have ended half-way, so that some groups have already done
 * it. */
static bool tolerate_script_error(struct reduction *r, struct iovec error)
{
    const struct iovec sub = r->wait->argv[1], last = r->wait->argv[r->wait->argc - 1];
    const bool kills = arg_is(sub, "kill");
    const enum answer_kind kind = answer_of_error(error.iov_base, error.iov_len);
    const bool is_excused =
        kills || (arg_is(sub, "delete") && kind == ANSWER_NO_LIBRARY) ||
        (arg_is(sub, "load") && kind == ANSWER_LIBRARY_EXISTS && store_has_library(store_at(r, r->position), last));

    if (is_excused && (r->tolerated_error.len == 0 || (kills && !arg_begins_with(error, arg_of("NOTBUSY "))))) {
        resp_buffer_clear(&r->tolerated_error);
        resp_write_error(&r->tolerated_error, error.iov_base, error.iov_len);
    }
    return is_excused;
}

/* A script exists if all groups have it. `r->bytes` has one flag for each script. */
static bool take_exists(struct reduction *r, struct reply_view *reply)
{
    const size_t n = r->wait->argc - 2;
    struct reply_element e;

    if (reply->first.kind != REPLY_ARRAY || reply->first.n != n) {
        return false;
    }
    for (size_t i = 0; i < n && !r->bytes.failed; i++) {
        reply_next(&reply->rest, &e);
        if (r->n_taken == 0) {
            resp_buffer_append(&r->bytes, "\1", 1);
        }
        if (e.kind != REPLY_INTEGER) {
            return false;
        }
        if (e.integer == 0 && !r->bytes.failed) {
            r->bytes.data[i] = 0;
        }
    }
    return true;
}

static void finish_exists(const struct reduction *r, struct resp_buffer *out)
{
    resp_write_array(out, r->bytes.len);
    for (size_t i = 0; i < r->bytes.len; i++) {
        resp_write_integer(out, r->bytes.data[i]);
    }
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

static void finish_first(const struct reduction *r, struct resp_buffer *out)
{
    const struct resp_buffer *reply = r->n_taken > 0 ? &r->bytes : &r->tolerated_error;

    resp_buffer_append(out, reply->data, reply->len);
}

const struct reducer *reducer_find(const struct store_command *command, struct iovec subcommand)
{
    static const struct reducer reducers[] = {
        {"keys", NULL, begin_keys, take_keys, finish_keys, NULL},
        {"scan", NULL, begin_scan, take_scan, finish_scan, NULL},
        {"dbsize", NULL, NULL, take_number, finish_number, NULL},
        {"randomkey", NULL, begin_random, take_random, finish_random, NULL},
        {"flushall", NULL, NULL, NULL, finish_first, NULL},
        {"flushdb", NULL, NULL, NULL, finish_first, NULL},
        {"cancelfills", NULL, NULL, NULL, finish_first, NULL},
        {"script", "exists", NULL, take_exists, finish_exists, NULL},
        {"script", NULL, NULL, NULL, finish_first, tolerate_script_error},
        {"function", NULL, NULL, NULL, finish_first, tolerate_script_error},
    };

    for (const struct reducer *r = reducers; r < reducers + sizeof reducers / sizeof reducers[0]; r++) {
        if (strcmp(r->name, command->name) == 0 && (r->subcommand == NULL || arg_is(subcommand, r->subcommand))) {
            return r;
        }
    }
    return NULL;
}
