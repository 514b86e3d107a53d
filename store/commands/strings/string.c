/* Commands on strings: whole values, substrings, and many keys at once. */
#include "store/commands/strings/string.h"

#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "store/commands/number.h"
#include "store/keyspace/key.h"
#include "store/keyspace/state.h"

static struct key *check_type(struct store_call *call, struct key *key, bool *found_other)
{
    *found_other = key != NULL && key_type(key) != KEYSPACE_STRING;
    if (*found_other) {
        reply_wrong_type(call);
        return NULL;
    }
    return key;
}

struct key *string_find(struct store_call *call, struct iovec name, bool *found_other)
{
    return check_type(call, keyspace_find(call->store, name), found_other);
}

struct key *string_find_read(struct store_call *call, struct iovec name, bool *found_other)
{
    return check_type(call, keyspace_find_read(call->store, name), found_other);
}

/* Replies a compressed string. The expanded bytes are temporary, so they are copied, never lent (COMMAND_LENDS). */
__attribute__((noinline)) static void reply_expanded(struct store_call *call, const struct key *key)
{
    const struct plain plain = plain_open(call->store, key);
    reply_bulk_in_chunks(call, plain.bytes);
    plain_close(&plain);
}

void string_reply(struct store_call *call, const struct key *key)
{
    if (key == NULL) {
        reply_null(call);
    } else if (!key_is_encoded(key)) {
        struct key_view view;
        key_view(key, &view);
        reply_bulk(call, (struct iovec){view.value, view.value_len});
    } else if (!key_is_compressed(key)) {
        reply_bulk(call, key_string(key));
    } else if (call->reply != NULL) {
        reply_expanded(call, key);
    }
}

bool string_parse_real(struct store_call *call, const struct key *key, long double *value)
{
    const struct plain plain = plain_open(call->store, key);
    const bool is_number = number_parse_real(plain.bytes, call->level, value);
    plain_close(&plain);
    return is_number;
}

bool string_may_extend(struct store_call *call, const struct key *key, uint64_t end)
{
    const bool may = !call->store->is_speculative ||
                     keyspace_admits(call->store, saturating_sub(end, key != NULL ? key_value_bytes(key) : 0), 0);
    if (!may) {
        reply_error(call, "OOM the write would exceed maxmemory");
    }
    return may;
}

bool string_length_ok(struct store_call *call, uint64_t len, uint64_t more)
{
    uint64_t total;
    if (__builtin_add_overflow(len, more, &total) || total > STORE_VALUE_BYTES_MAX) {
        reply_error(call, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
        return false;
    }
    return true;
}

void cmd_get(struct store_call *call)
{
    bool found_other;
    const struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (!found_other) {
        string_reply(call, key);
    }
}

void cmd_strlen(struct store_call *call)
{
    bool found_other;
    const struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (!found_other) {
        reply_integer(call, key != NULL ? (int64_t)key_value_bytes(key) : 0);
    }
}

void cmd_mget(struct store_call *call)
{
    reply_array(call, call->argc - 1);
    for (unsigned i = 1; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        const struct key *key = keyspace_find_read(call->store, call->argv[i]);
        string_reply(call, key != NULL && key_type(key) == KEYSPACE_STRING ? key : NULL);
    }
}

/* Checks that the arguments of MSET or MSETNX come in pairs. */
static bool pairs_ok(struct store_call *call)
{
    if (call->argc % 2 == 0) {
        reply_error(call, "ERR wrong number of arguments for '%s' command", call->command->name);
        return false;
    }
    return true;
}

static void set_pairs(struct store_call *call)
{
    for (unsigned i = 1; i < call->argc; i += 2) {
        keyspace_set_string(call->store, call->argv[i], call->argv[i + 1], KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
    }
}

void cmd_mset(struct store_call *call)
{
    if (pairs_ok(call)) {
        set_pairs(call);
        reply_ok(call);
    }
}

void cmd_msetnx(struct store_call *call)
{
    if (!pairs_ok(call)) {
        return;
    }
    for (unsigned i = 1; i < call->argc; i += 2) {
        if (keyspace_find(call->store, call->argv[i]) != NULL) {
            reply_integer(call, 0);
            return;
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    set_pairs(call);
    reply_integer(call, 1);
}

void cmd_append(struct store_call *call)
{
    struct iovec name = call->argv[1], more = call->argv[2];
    bool found_other;
    struct key *key = string_find(call, name, &found_other);
    if (found_other) {
        return;
    }
    size_t len = key != NULL ? key_value_bytes(key) : 0;
    if (!string_length_ok(call, len, more.iov_len)) {
        return;
    }
    if (key == NULL) {
        keyspace_set_string(call->store, name, more, KEYSPACE_NO_DEADLINE, STORE_EVENT_APPEND);
    } else {
        keyspace_set_range(call->store, key, len, more, STORE_EVENT_APPEND);
    }
    reply_integer(call, (int64_t)(len + more.iov_len));
}

void cmd_setrange(struct store_call *call)
{
    struct iovec name = call->argv[1], piece = call->argv[3];
    int64_t offset = 0;
    if (!arg_integer(call->argv[2], &offset)) {
        reply_not_integer(call);
        return;
    }
    if (offset < 0) {
        reply_error(call, "ERR offset is out of range");
        return;
    }
    bool found_other;
    struct key *key = string_find(call, name, &found_other);
    if (found_other) {
        return;
    }
    size_t len = key != NULL ? key_value_bytes(key) : 0;
    if (piece.iov_len == 0) {
        reply_integer(call, (int64_t)len);
        return;
    }
    if (!string_length_ok(call, (uint64_t)offset, piece.iov_len) || !string_may_extend(call, key, (uint64_t)offset)) {
        return;
    }
    size_t end = (size_t)offset + piece.iov_len;
    if (key != NULL) {
        keyspace_set_range(call->store, key, (size_t)offset, piece, STORE_EVENT_SETRANGE);
    } else {
        keyspace_create_range(call->store, name, (size_t)offset, piece, STORE_EVENT_SETRANGE);
    }
    reply_integer(call, (int64_t)(end > len ? end : len));
}

void cmd_getrange(struct store_call *call)
{
    int64_t start = 0, end = 0;
    if (!arg_integer(call->argv[2], &start) || !arg_integer(call->argv[3], &end)) {
        reply_not_integer(call);
        return;
    }
    bool found_other;
    const struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    int64_t len = key != NULL ? (int64_t)key_value_bytes(key) : 0;
    /* Decided before the clamping below, which could make an empty range one byte long. */
    bool empty = len == 0 || (start < 0 && end < 0 && start > end);
    if (start < 0) {
        start = start + len < 0 ? 0 : start + len;
    }
    if (end < 0) {
        end = end + len < 0 ? 0 : end + len;
    }
    if (end >= len) {
        end = len - 1;
    }
    if (empty || start > end) {
        reply_text(call, "");
    } else {
        const struct plain plain = plain_open(call->store, key);
        reply_bulk(call, (struct iovec){(char *)plain.bytes.iov_base + start, (size_t)(end - start + 1)});
        plain_close(&plain);
    }
}
