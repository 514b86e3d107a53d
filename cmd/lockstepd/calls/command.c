#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/swappable.h"
#include "cmd/lockstepd/calls/missing.h"

__attribute__((format(printf, 2, 0))) static void write_error(struct call *call, const char *format, va_list arguments)
{
    char text[CALL_ERROR_MAX];
    int n = vsnprintf(text, sizeof text, format, arguments);
    size_t len = n < 0 ? 0 : (size_t)n < sizeof text ? (size_t)n : sizeof text - 1;
    resp_write_error(call->out, text, len);
}

void call_error(struct call *call, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    write_error(call, format, arguments);
    va_end(arguments);
}

void call_invalid(struct call *call, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    write_error(call, format, arguments);
    va_end(arguments);
    call->is_invalid = true;
}

void call_status(struct call *call, const char *format, ...)
{
    char text[CALL_ERROR_MAX];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    resp_write_status(call->out, text);
}

void call_ok(struct call *call)
{
    resp_write_status(call->out, "OK");
}

void call_bulk_text(struct call *call, const char *text)
{
    resp_write_text(call->out, text);
}

void call_pair_text(struct call *call, const char *name, const char *text)
{
    call_bulk_text(call, name);
    call_bulk_text(call, text);
}

void call_pair_number(struct call *call, const char *name, uint64_t value)
{
    call_bulk_text(call, name);
    resp_write_integer(call->out, (int64_t)value);
}

void call_syntax_error(struct call *call)
{
    call_invalid(call, "ERR syntax error");
}

void call_not_integer(struct call *call)
{
    call_invalid(call, "ERR value is not an integer or out of range");
}

void call_text(struct call *call, const struct resp_buffer *text)
{
    if (text->failed) {
        call_error(call, "ERR out of memory");
        return;
    }
    resp_write_verbatim(call->out, call->proto, "txt", text->data, text->len);
}

size_t call_format_wrong_arity(char text[CALL_ERROR_MAX], const char *name)
{
    return (size_t)snprintf(text, CALL_ERROR_MAX, "ERR wrong number of arguments for '%.100s' command", name);
}

void reply_wrong_arity(struct resp_buffer *out, const char *name)
{
    char text[CALL_ERROR_MAX];
    resp_write_error(out, text, call_format_wrong_arity(text, name));
}

size_t call_format_unknown_command(char text[CALL_ERROR_MAX], const struct iovec *argv, unsigned argc)
{
    enum { SHOWN = 128 }; /* as in Redis: the bytes shown of the name, and of all arguments with their quotes */
    char name[SHOWN + 1];
    char argument[SHOWN + 1];
    (void)arg_text(argv[0], name, sizeof name);
    size_t len = (size_t)snprintf(text, CALL_ERROR_MAX, "ERR unknown command '%s', with args beginning with: ", name);
    size_t shown = 0;
    for (unsigned i = 1; i < argc && shown < SHOWN; i++) {
        (void)arg_text(argv[i], argument, SHOWN - shown + 1);
        int n = snprintf(text + len, CALL_ERROR_MAX - len, "'%s' ", argument);
        len += (size_t)n;
        shown += (size_t)n;
    }
    assert(len < CALL_ERROR_MAX);
    return missing_explain(text, CALL_ERROR_MAX, NULL, argv[0]);
}

void reply_unknown_command(struct resp_buffer *out, const struct iovec *argv, unsigned argc)
{
    char text[CALL_ERROR_MAX];
    resp_write_error(out, text, call_format_unknown_command(text, argv, argc));
}

bool arg_is_printable(struct iovec argument)
{
    const char *bytes = argument.iov_base;
    for (size_t i = 0; i < argument.iov_len; i++) {
        if (bytes[i] < '!' || bytes[i] > '~') {
            return false;
        }
    }
    return true;
}

bool call_check_client_name(struct call *call, struct iovec name)
{
    if (!arg_is_printable(name)) {
        call_invalid(call, "ERR Client names cannot contain spaces, newlines or special characters.");
        return false;
    }
    if (name.iov_len > SESSION_NAME_MAX) {
        call_error(call, "ERR Client names cannot be longer than %u bytes", SESSION_NAME_MAX);
        return false;
    }
    return true;
}

bool arg_is_secret(const struct iovec *argv, unsigned argc, unsigned i)
{
    if (i == 0) {
        return false;
    }
    if (arg_is(argv[0], "auth")) {
        return true;
    }
    if (arg_is(argv[0], "hello")) { /* HELLO 3 AUTH user password */
        return (i > 2 && arg_is(argv[i - 1], "auth")) || (i > 3 && arg_is(argv[i - 2], "auth"));
    }
    if (arg_is(argv[0], "config")) {
        return i > 2 && i % 2 == 1 &&
               (arg_is(argv[i - 1], "requirepass") || arg_is(argv[i - 1], "sentinel-requirepass"));
    }
    return i > 2 && arg_is(argv[0], "acl") && argc > 1 && arg_is(argv[1], "setuser");
}

size_t args_bytes(const struct iovec *argv, unsigned argc)
{
    size_t bytes = argc * sizeof *argv;
    for (unsigned i = 0; i < argc; i++) {
        bytes += argv[i].iov_len;
    }
    return bytes;
}

struct iovec *args_copy(const struct iovec *argv, unsigned argc)
{
    assert(argc > 0);
    struct iovec *copy = swappable_malloc(args_bytes(argv, argc));
    if (copy == NULL) {
        return NULL;
    }
    char *at = (char *)(copy + argc);
    for (unsigned i = 0; i < argc; i++) {
        if (argv[i].iov_len > 0) {
            memcpy(at, argv[i].iov_base, argv[i].iov_len);
        }
        copy[i] = (struct iovec){.iov_base = at, .iov_len = argv[i].iov_len};
        at += argv[i].iov_len;
    }
    return copy;
}

bool arg_text(struct iovec argument, char *text, size_t capacity)
{
    assert(capacity > 0);
    const char *nul = argument.iov_len > 0 ? memchr(argument.iov_base, '\0', argument.iov_len) : NULL;
    size_t len = nul != NULL ? (size_t)(nul - (const char *)argument.iov_base) : argument.iov_len;
    bool whole = nul == NULL && len < capacity;
    len = len < capacity ? len : capacity - 1;
    if (len > 0) { /* an empty argument may have no bytes at all */
        memcpy(text, argument.iov_base, len);
    }
    text[len] = '\0';
    return whole;
}

bool arg_database(struct iovec argument, unsigned databases, unsigned *database)
{
    int64_t index;
    const bool ok = arg_integer(argument, &index) && index >= 0 && index < (int64_t)databases;
    *database = ok ? (unsigned)index : 0;
    return ok;
}

void buffer_printf(struct resp_buffer *buffer, const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    int n = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    size_t len = n < 0 ? 0 : (size_t)n < sizeof text ? (size_t)n : sizeof text - 1;
    resp_buffer_append(buffer, text, len);
}
