#include "cmd/lockstep/ledger/record.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"

#define HEX_SUFFIX "-hex"
#define HEX_SUFFIX_BYTES (sizeof HEX_SUFFIX - 1)

static struct iovec span(const char *begin, const char *end)
{
    return (struct iovec){(void *)(uintptr_t)begin, (size_t)(end - begin)};
}

void *record_allocated(void *memory)
{
    if (memory == NULL) {
        fputs("lockstep: not enough memory\n", stderr);
        exit(EXIT_FAILED);
    }
    return memory;
}

static void reserve(struct lines *lines, size_t more)
{
    if (lines->data == NULL || lines->capacity - lines->len < more) {
        lines->capacity = 2 * lines->capacity + more + 1;
        lines->data = record_allocated(realloc(lines->data, lines->capacity));
    }
}

void lines_add(struct lines *lines, const void *data, size_t len)
{
    reserve(lines, len);
    if (len > 0) {
        memcpy(lines->data + lines->len, data, len);
        lines->len += len;
    }
}

bool lines_next(const struct lines *lines, size_t *at, struct iovec *line)
{
    const char *end = *at < lines->len ? memchr(lines->data + *at, '\n', lines->len - *at) : NULL;
    if (end == NULL) {
        return false;
    }
    *line = span(lines->data + *at, end);
    *at += line->iov_len + 1;
    return true;
}

bool lines_previous(const struct lines *lines, size_t *at, struct iovec *line)
{
    if (*at == 0 || lines->data[*at - 1] != '\n') {
        return false;
    }
    const char *before = memrchr(lines->data, '\n', *at - 1);
    *line = span(before != NULL ? before + 1 : lines->data, lines->data + *at - 1);
    *at -= line->iov_len + 1;
    return true;
}

void record_append(struct record *record, const char *name, struct iovec value)
{
    assert(record->n < RECORD_FIELDS_MAX);
    record->names[record->n] = request_arg(name);
    record->values[record->n++] = value;
}

struct iovec record_get(const struct record *record, const char *name)
{
    const size_t len = strlen(name);
    for (unsigned i = 0; i < record->n; i++) {
        if (record->names[i].iov_len == len && memcmp(record->names[i].iov_base, name, len) == 0) {
            return record->values[i];
        }
    }
    return (struct iovec){0};
}

int record_compare(struct iovec a, struct iovec b)
{
    const size_t len = a.iov_len < b.iov_len ? a.iov_len : b.iov_len;
    const int order = len > 0 ? memcmp(a.iov_base, b.iov_base, len) : 0;
    return order != 0 ? order : (a.iov_len > b.iov_len) - (a.iov_len < b.iov_len);
}

bool record_has(const struct record *record, const char *name, const char *value)
{
    return record_compare(record_get(record, name), request_arg(value)) == 0;
}

uint64_t record_number(const struct record *record, const char *name)
{
    const struct iovec value = record_get(record, name);
    const char *digits = value.iov_base;
    uint64_t number = 0;
    for (size_t i = 0; i < value.iov_len; i++) {
        if (digits[i] < '0' || digits[i] > '9' || number >= UINT64_MAX / 10) {
            return 0;
        }
        number = 10 * number + (uint64_t)(digits[i] - '0');
    }
    return number;
}

struct iovec record_digits(char digits[RECORD_DIGITS_MAX], uint64_t number)
{
    return (struct iovec){digits, (size_t)snprintf(digits, RECORD_DIGITS_MAX, "%" PRIu64, number)};
}

bool record_take_value(struct reply_cursor *reply, struct iovec *value)
{
    const char *begin = reply->at;
    struct reply_item item;
    if (!reply_read(reply, &item) || reply_is_error(&item)) {
        return false;
    }
    if (item.is_null) {
        *value = (struct iovec){0};
    } else if (reply_is_aggregate(&item)) {
        begin = reply->at;
        if (!reply_pass(reply, &item)) {
            return false;
        }
        *value = span(begin, reply->at);
    } else {
        *value = item.type == ':' ? span(begin + 1, reply->at - 2) : span(item.text, item.text + item.len);
    }
    return true;
}

struct reply_cursor record_inside(struct iovec array)
{
    struct reply_cursor cursor;
    reply_begin(&cursor, array.iov_base != NULL ? array.iov_base : "", array.iov_len);
    return cursor;
}

bool record_take_field(struct reply_cursor *reply, struct record *record)
{
    const bool ok = record->n < RECORD_FIELDS_MAX && record_take_value(reply, &record->names[record->n]) &&
                    record_take_value(reply, &record->values[record->n]);
    record->n += ok;
    return ok;
}

bool record_append_reply(struct record *record, struct iovec array)
{
    for (struct reply_cursor reply = record_inside(array); reply.at < reply.end;) {
        if (!record_take_field(&reply, record)) {
            return false;
        }
    }
    return true;
}

/* How many of the first bytes are ASCII that JSON does not escape. */
static size_t plain_bytes(struct iovec text)
{
    const unsigned char *bytes = text.iov_base;
    size_t n = 0;
    while (n < text.iov_len && bytes[n] >= ' ' && bytes[n] < 0x7f && bytes[n] != '"' && bytes[n] != '\\') {
        n++;
    }
    return n;
}

static bool is_utf8(struct iovec text)
{
    bool is_binary = false;
    json_decref(json_bytes(text.iov_base, text.iov_len, &is_binary));
    return !is_binary;
}

/* Writes `text` with JSON escapes, and returns the end. `to` needs six bytes per input byte, plus one. */
static char *put_escaped(char *to, struct iovec text)
{
    for (size_t i = 0; i < text.iov_len; i++) {
        const uint8_t byte = ((const uint8_t *)text.iov_base)[i];
        if (byte < ' ' || byte == 0x7f) {
            to += snprintf(to, 7, "\\u%04x", byte);
            continue;
        }
        if (byte == '"' || byte == '\\') {
            *to++ = '\\';
        }
        *to++ = (char)byte;
    }
    return to;
}

void record_field_to_json(struct lines *to, struct iovec name, struct iovec value)
{
    reserve(to, 6 * (name.iov_len + value.iov_len) + 16);
    char *at = put_escaped(stpcpy(to->data + to->len, "\""), name);
    if (value.iov_base == NULL) {
        at = stpcpy(at, "\":null");
    } else if (plain_bytes(value) == value.iov_len) {
        at = stpcpy(mempcpy(stpcpy(at, "\":\""), value.iov_base, value.iov_len), "\"");
    } else if (is_utf8(value)) {
        at = stpcpy(put_escaped(stpcpy(at, "\":\""), value), "\"");
    } else {
        at = stpcpy(at, HEX_SUFFIX "\":\"");
        hex_format(at, value.iov_base, value.iov_len);
        at = stpcpy(at + 2 * value.iov_len, "\"");
    }
    to->len = (size_t)(at - to->data);
}

void record_to_json(struct lines *to, const struct record *record)
{
    lines_add(to, "{", 1);
    for (unsigned i = 0; i < record->n; i++) {
        lines_add(to, ",", i > 0);
        record_field_to_json(to, record->names[i], record->values[i]);
    }
    lines_add(to, "}\n", 2);
}

static bool is_hex_name(struct iovec name)
{
    return name.iov_len > HEX_SUFFIX_BYTES &&
           memcmp((char *)name.iov_base + name.iov_len - HEX_SUFFIX_BYTES, HEX_SUFFIX, HEX_SUFFIX_BYTES) == 0;
}

static bool take_plain(const char **at, const char *end, char before, struct iovec *text)
{
    if (end - *at < 3 || (*at)[0] != before || (*at)[1] != '"') {
        return false;
    }
    *text = span(*at + 2, end - 1);
    text->iov_len = plain_bytes(*text);
    *at += text->iov_len + 3;
    return (*at)[-1] == '"';
}

/* Most lines are as record_to_json spells them, without escapes. Splitting those in place saves a JSON parser's
 * allocations, which would dominate an audit. */
static bool parse_plain(struct record *record, struct iovec line)
{
    const char *at = line.iov_base, *end = at + line.iov_len;
    for (record->n = 0; end - at > 1; record->n++) {
        if (record->n == RECORD_FIELDS_MAX ||
            !take_plain(&at, end, record->n == 0 ? '{' : ',', &record->names[record->n]) ||
            !take_plain(&at, end, ':', &record->values[record->n]) || is_hex_name(record->names[record->n])) {
            return false;
        }
    }
    return record->n > 0 && at < end && *at == '}';
}

static struct iovec keep(struct lines *room, const char *text, size_t len)
{
    assert(room->capacity - room->len >= len); /* earlier fields point into it */
    lines_add(room, text, len);
    return (struct iovec){room->data + room->len - len, len};
}

bool record_decode_hex(struct iovec *value)
{
    unsigned char *bytes = value->iov_base;
    bool ok = value->iov_len % 2 == 0;
    value->iov_len /= 2;
    for (size_t i = 0; ok && i < value->iov_len; i++) {
        const int high = OPENSSL_hexchar2int(bytes[2 * i]), low = OPENSSL_hexchar2int(bytes[2 * i + 1]);
        ok = high >= 0 && low >= 0;
        bytes[i] = (unsigned char)(16 * high + low);
    }
    return ok;
}

/* Returns what is wrong with the field, or NULL. */
static const char *add_json(struct record *record, const char *key, const json_t *json, struct lines *room)
{
    char digits[RECORD_DIGITS_MAX];
    struct iovec name = keep(room, key, strlen(key)), value;
    if (record->n == RECORD_FIELDS_MAX) {
        return "is one too many";
    }
    if (json_is_string(json)) {
        value = keep(room, json_string_value(json), json_string_length(json));
    } else if (json_is_integer(json) || json_is_boolean(json)) {
        snprintf(digits, sizeof digits, "%" JSON_INTEGER_FORMAT, json_is_true(json) ? 1 : json_integer_value(json));
        value = keep(room, digits, strlen(digits));
    } else {
        return json_is_null(json) ? NULL : "must be a string or a whole number";
    }
    if (is_hex_name(name)) {
        name.iov_len -= HEX_SUFFIX_BYTES;
        if (!record_decode_hex(&value)) {
            return "must have two hexadecimal digits for each byte";
        }
    }
    record->names[record->n] = name;
    record->values[record->n++] = value;
    return NULL;
}

bool record_from_json(struct record *record, struct iovec line, struct lines *room, char error[RECORD_ERROR_MAX])
{
    json_error_t syntax;
    if (parse_plain(record, line)) {
        return true;
    }
    json_t *object = json_loadb(line.iov_base, line.iov_len, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &syntax);
    bool ok = json_is_object(object);
    if (!ok) {
        snprintf(error, RECORD_ERROR_MAX, "each line must be one JSON object in UTF-8 (%s)",
                 object == NULL ? syntax.text : "this is an array");
    }
    record->n = 0;
    room->len = 0;
    reserve(room, line.iov_len);
    for (void *at = json_object_iter(object); ok && at != NULL; at = json_object_iter_next(object, at)) {
        const char *fault = add_json(record, json_object_iter_key(at), json_object_iter_value(at), room);
        if (fault != NULL) {
            snprintf(error, RECORD_ERROR_MAX, "the field \"%.100s\" %s", json_object_iter_key(at), fault);
            ok = false;
        }
    }
    json_decref(object);
    return ok;
}

bool record_from_lines(struct record *record, const struct lines *lines, size_t *at, struct lines *room)
{
    char error[RECORD_ERROR_MAX];
    struct iovec line;
    return lines_next(lines, at, &line) && record_from_json(record, line, room, error);
}
