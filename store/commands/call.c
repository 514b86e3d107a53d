#include "store/commands/call.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "store/blocking.h"
#include "store/keyspace/keyspace.h"

#define BULK_CHUNK_BYTES ((size_t)256 * 1024)

void reply_status(struct store_call *call, const char *text)
{
    if (call->reply != NULL) {
        call->reply->ops->status(call->reply, text);
    }
}

void reply_ok(struct store_call *call)
{
    reply_status(call, "OK");
}

void reply_error(struct store_call *call, const char *format, ...)
{
    call->has_failed = true;
    if (call->reply == NULL) {
        return;
    }
    /* Longer messages are truncated. An error quotes at most one of the client's arguments. */
    char text[1024];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (n < 0) {
        n = 0;
    }
    size_t len = (size_t)n < sizeof text ? (size_t)n : sizeof text - 1;
    call->reply->ops->error(call->reply, text, len);
}

void reply_integer(struct store_call *call, int64_t value)
{
    if (call->reply != NULL) {
        call->reply->ops->integer(call->reply, value);
    }
}

/* Replies a long string in chunks, so that the command can pause between them (keyspace_should_continue). */
__attribute__((noinline)) void reply_bulk_in_chunks(struct store_call *call, struct iovec bytes)
{
    struct store_reply *reply = call->reply;
    reply->ops->bulk_begin(reply, bytes.iov_len);
    for (size_t at = 0; at < bytes.iov_len;) {
        const size_t piece = bytes.iov_len - at < BULK_CHUNK_BYTES ? bytes.iov_len - at : BULK_CHUNK_BYTES;
        reply->ops->bulk_chunk(reply, (const char *)bytes.iov_base + at, piece);
        at += piece;
        if (!keyspace_should_continue(call->store, piece)) {
            return;
        }
    }
}

void reply_boolean(struct store_call *call, bool value)
{
    if (call->reply != NULL && call->reply->ops->boolean != NULL) {
        call->reply->ops->boolean(call->reply, value);
    } else {
        reply_integer(call, value);
    }
}

void reply_bulk(struct store_call *call, struct iovec bytes)
{
    if (call->reply == NULL) {
        return;
    }
    if (bytes.iov_len > BULK_CHUNK_BYTES) {
        reply_bulk_in_chunks(call, bytes);
    } else {
        call->reply->ops->bulk(call->reply, bytes.iov_base, bytes.iov_len);
    }
}

void reply_text(struct store_call *call, const char *text)
{
    reply_bulk(call, (struct iovec){.iov_base = (void *)(uintptr_t)text, .iov_len = strlen(text)});
}

void reply_null(struct store_call *call)
{
    if (call->reply != NULL) {
        call->reply->ops->null(call->reply);
    }
}

void reply_null_array(struct store_call *call)
{
    if (call->reply != NULL) {
        call->reply->ops->null_array(call->reply);
    }
}

static void reply_aggregate(struct store_call *call, enum store_aggregate kind, size_t n)
{
    if (call->reply != NULL) {
        call->reply->ops->aggregate(call->reply, kind, n);
    }
}

void reply_array(struct store_call *call, size_t n)
{
    reply_aggregate(call, STORE_ARRAY, n);
}

void reply_map(struct store_call *call, size_t n)
{
    reply_aggregate(call, STORE_MAP, n);
}

void reply_set(struct store_call *call, size_t n)
{
    reply_aggregate(call, STORE_SET, n);
}

void reply_pairs(struct store_call *call, size_t n)
{
    reply_aggregate(call, STORE_PAIRS, n);
}

void reply_pair(struct store_call *call)
{
    reply_aggregate(call, STORE_PAIR, 2);
}

void reply_real(struct store_call *call, double value)
{
    if (call->reply != NULL) {
        call->reply->ops->real(call->reply, value);
    }
}

void reply_array_open(struct store_call *call)
{
    if (call->reply != NULL) {
        call->reply->ops->open(call->reply);
    }
}

void reply_array_close(struct store_call *call, size_t n)
{
    if (call->reply != NULL) {
        call->reply->ops->close(call->reply, STORE_ARRAY, n);
    }
}

void reply_set_close(struct store_call *call, size_t n)
{
    if (call->reply != NULL) {
        call->reply->ops->close(call->reply, STORE_SET, n);
    }
}

void reply_table_close(struct store_call *call, size_t n)
{
    if (call->reply != NULL) {
        call->reply->ops->close(call->reply, STORE_TABLE, n);
    }
}

void reply_row(struct store_call *call)
{
    reply_aggregate(call, STORE_ROW, 2);
}

void reply_integer_field(struct store_call *call, const char *name, uint64_t value)
{
    reply_text(call, name);
    reply_integer(call, (int64_t)value);
}

void reply_help(struct store_call *call, const char *const *lines, size_t n)
{
    reply_array(call, n);
    for (size_t i = 0; i < n; i++) {
        reply_status(call, lines[i]);
    }
}

bool call_time_ok(struct store_call *call)
{
    bool waits;
    uint64_t ms;
    const char *error = store_block_time(call->command, call->argv, call->argc, &waits, &ms);
    if (error != NULL) {
        reply_error(call, "%s", error);
    }
    return error == NULL;
}

void reply_wrong_type(struct store_call *call)
{
    reply_error(call, "WRONGTYPE Operation against a key holding the wrong kind of value");
}

void reply_syntax_error(struct store_call *call)
{
    reply_error(call, "ERR syntax error");
}

void reply_not_integer(struct store_call *call)
{
    reply_error(call, "ERR value is not an integer or out of range");
}

void cmd_container(struct store_call *call)
{
    const struct store_command *container = call->command;
    if (store_command_check(container, call->argv, call->argc, call->reply)) {
        call->command = store_subcommand_find(container, call->argv, call->argc);
        call->command->exec(call);
    }
}
