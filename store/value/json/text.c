#include "store/value/json/text.h"

static const char *skip_string(const char *at, const char *end)
{
    const uint64_t ones = UINT64_C(0x0101010101010101);
    for (at++; at < end; at++) {
        while (*at != '\\' && end - at > 8) { /* eight bytes at a time, up to a quote or a backslash */
            uint64_t word;
            memcpy(&word, at, sizeof word);
            const uint64_t found = (((word ^ ones * '"') - ones) | ((word ^ ones * '\\') - ones)) & ~word & ones << 7;
            if (found != 0) {
                at += __builtin_ctzll(found) / 8;
                break;
            }
            at += 8;
        }
        if (*at == '"') {
            return at + 1;
        }
        if (*at == '\\' && end - at > 1) {
            at++;
        }
    }
    return end;
}

static bool opens(char c)
{
    return c == '[' || c == '{';
}

static bool closes(char c)
{
    return c == ']' || c == '}';
}

const char *json_skip_part(const char *at, const char *end, size_t bytes, int *depth)
{
    static const int8_t nesting[256] = {['['] = 1, ['{'] = 1, [']'] = -1, ['}'] = -1};
    const char *stop = (size_t)(end - at) > bytes ? at + bytes : end;
    int open = *depth;
    do {
        open += nesting[(uint8_t)*at];
        at = *at == '"' ? skip_string(at, end) : at + 1;
    } while (open > 0 && at < stop);
    *depth = open;
    return at;
}

const char *json_skip(const char *at, const char *end)
{
    if (*at == '"') {
        return skip_string(at, end);
    }
    if (!opens(*at)) {
        while (at < end && *at != ',' && !closes(*at)) {
            at++;
        }
        return at;
    }
    int depth = 0;
    return json_skip_part(at, end, SIZE_MAX, &depth);
}

uint64_t json_values_bound(struct iovec text)
{
    enum { BLOCK = 64 }; /* a constant count lets the compiler vectorize */
    const char *at = text.iov_base;
    size_t left = text.iov_len;
    uint64_t n = 1;
    for (; left >= BLOCK; left -= BLOCK, at += BLOCK) {
        uint8_t in_block = 0;
        for (unsigned i = 0; i < BLOCK; i++) {
            in_block = (uint8_t)(in_block + (at[i] == ',') + (at[i] == '[') + (at[i] == '{'));
        }
        n += in_block;
    }
    for (size_t i = 0; i < left; i++) {
        n += at[i] == ',' || opens(at[i]);
    }
    return n;
}

uint8_t json_string_next(const char **at)
{
    static const uint8_t escaped[128] = {
        ['"'] = '"', ['\\'] = '\\', ['b'] = '\b', ['f'] = '\f', ['n'] = '\n', ['r'] = '\r', ['t'] = '\t'};
    const uint8_t *c = (const uint8_t *)*at;
    if (c[0] != '\\') {
        *at += 1;
        return c[0];
    }
    if (c[1] != 'u') {
        *at += 2;
        return escaped[c[1]];
    }
    *at += 6;
    return (uint8_t)((c[4] - '0') * 16 + (c[5] <= '9' ? c[5] - '0' : c[5] - 'a' + 10));
}

static void break_line(const struct json_style *style, unsigned depth, struct json_buffer *to)
{
    json_buffer_add(to, style->newline.iov_base, style->newline.iov_len);
    for (unsigned i = 0; style->indent.iov_len > 0 && i < depth; i++) {
        json_buffer_add(to, style->indent.iov_base, style->indent.iov_len);
    }
}

size_t json_indent(struct iovec text, struct json_style *style, struct json_buffer *to)
{
    const char *begin = text.iov_base, *at = begin, *end = at + text.iov_len;
    const size_t stop = to->len + JSON_INDENT_STEP_BYTES;
    while (at < end && to->len < stop && to->status == JSON_OK) {
        const char c = *at;
        const bool is_punctuation = c == ',' || c == ':' || closes(c) || (opens(c) && !closes(at[1]));
        const char *next = is_punctuation ? at + 1 : json_skip(at, end);
        if (closes(c)) {
            break_line(style, --style->depth, to);
        }
        json_buffer_add(to, at, (size_t)(next - at));
        if (c == ':') {
            json_buffer_add(to, style->space.iov_base, style->space.iov_len);
        } else if (is_punctuation && !closes(c)) {
            style->depth += opens(c);
            break_line(style, style->depth, to);
        }
        at = next;
    }
    return (size_t)(at - begin);
}
