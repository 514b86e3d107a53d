#include "cmd/lockstepd/util/json.h"

#include <stdio.h>
#include <string.h>

#include "store/arg.h"

void json_text(struct resp_buffer *out, const char *text)
{
    resp_buffer_append(out, "\"", 1);
    for (const char *c = text; *c != '\0'; c++) {
        if (*c == '"' || *c == '\\') {
            resp_buffer_append(out, "\\", 1);
        }
        if ((unsigned char)*c >= 0x20) {
            resp_buffer_append(out, c, 1);
        }
    }
    resp_buffer_append(out, "\"", 1);
}

/* Returns the length of the UTF-8 character at `c`, or 0 if there is no valid one. */
static size_t character(const unsigned char *c, size_t left)
{
    const size_t len = c[0] < 0x80 ? 1 : c[0] >= 0xc2 && c[0] < 0xe0 ? 2 : (c[0] & 0xf0) == 0xe0 ? 3 : 4;

    if (len > left || (len == 4 && (c[0] < 0xf0 || c[0] > 0xf4))) {
        return 0;
    }
    for (size_t i = 1; i < len; i++) {
        if ((c[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    const bool is_overlong = (c[0] == 0xe0 && c[1] < 0xa0) || (c[0] == 0xf0 && c[1] < 0x90);
    const bool is_outside = (c[0] == 0xed && c[1] > 0x9f) || (c[0] == 0xf4 && c[1] > 0x8f);
    return is_overlong || is_outside ? 0 : len;
}

void json_bytes(struct resp_buffer *out, struct iovec bytes)
{
    const unsigned char *at = bytes.iov_base, *end = at + bytes.iov_len;
    char escaped[8];

    resp_buffer_append(out, "\"", 1);
    while (at < end) {
        const size_t len = character(at, (size_t)(end - at));
        if (len == 0 || *at < 0x20 || *at == 0x7f) {
            (void)snprintf(escaped, sizeof escaped, "\\\\x%02x", *at);
            resp_buffer_append(out, escaped, 5);
            at++;
            continue;
        }
        if (*at == '"' || *at == '\\') {
            resp_buffer_append(out, "\\", 1);
        }
        resp_buffer_append(out, at, len);
        at += len;
    }
    resp_buffer_append(out, "\"", 1);
}

void json_address(struct resp_buffer *out, const char *host, unsigned port)
{
    char text[192];
    (void)snprintf(text, sizeof text, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
    json_text(out, text);
}

void json_separate(struct resp_buffer *out)
{
    if (out->len > 0 && out->data != NULL && out->data[out->len - 1] != '{' && out->data[out->len - 1] != '[') {
        resp_buffer_append(out, ",", 1);
    }
}

void json_put_name(struct resp_buffer *out, const char *name)
{
    json_separate(out);
    json_text(out, name);
    resp_buffer_append(out, ":", 1);
}

void json_put_text(struct resp_buffer *out, const char *name, const char *text)
{
    json_put_name(out, name);
    json_bytes(out, arg_of(text));
}

void json_put_number(struct resp_buffer *out, const char *name, uint64_t number)
{
    json_put_name(out, name);
    if (number == UINT64_MAX) {
        resp_buffer_append_text(out, "null");
    } else {
        resp_buffer_append_number(out, number);
    }
}

void json_put_flag(struct resp_buffer *out, const char *name, bool flag)
{
    json_put_name(out, name);
    resp_buffer_append_text(out, flag ? "true" : "false");
}

void json_open_array(struct resp_buffer *out, const char *name)
{
    json_put_name(out, name);
    resp_buffer_append(out, "[", 1);
}
