/* Makes any JSON text canonical: yyjson reads it, and this file writes it again. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <yyjson.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/value/json/text.h"

/* yyjson keeps the value of a member directly after its name. */
struct member {
    yyjson_val *name, *value;
};

/* An open container. */
struct frame {
    yyjson_val *next;
    size_t left;
    struct member *members; /* instead of `next` if names may repeat; the next one is the last */
    bool is_object, drops_nulls;
};

/* --- Repeated names ----------------------------------------------------------------------------------------------- */

static int compare_names(yyjson_val *a, yyjson_val *b)
{
    const size_t len = unsafe_yyjson_get_len(a), other = unsafe_yyjson_get_len(b);
    return len != other ? (len < other ? -1 : 1) : memcmp(unsafe_yyjson_get_str(a), unsafe_yyjson_get_str(b), len);
}

/* `slots` is an empty hash table of offsets of names, plus one. Gives up if a client has chosen names that collide. */
static bool names_differ(const struct frame *object, uint32_t *slots, size_t mask)
{
    yyjson_val *name = object->next;
    size_t probes_left = 16 + 4 * object->left;
    for (size_t i = 0; i < object->left; i++, name = unsafe_yyjson_get_next(name + 1)) {
        size_t slot = XXH3_64bits(unsafe_yyjson_get_str(name), unsafe_yyjson_get_len(name));
        for (; slots[slot & mask] != 0; slot++) {
            if (probes_left-- == 0 || compare_names(object->next + slots[slot & mask] - 1, name) == 0) {
                return false;
            }
        }
        slots[slot & mask] = (uint32_t)(name - object->next) + 1;
    }
    return true;
}

/* False: all names differ, which spares the sorting. */
static bool may_repeat(const struct frame *object)
{
    enum { FEW_SLOTS = 64 };
    if (object->left <= FEW_SLOTS / 2) {
        return object->left > 1 && !names_differ(object, (uint32_t[FEW_SLOTS]){0}, FEW_SLOTS - 1);
    }
    const size_t n_slots = (size_t)2 << (64 - __builtin_clzll(object->left));
    uint32_t *slots = calloc(n_slots, sizeof *slots);
    const bool differ = slots != NULL && names_differ(object, slots, n_slots - 1);
    free(slots);
    return !differ;
}

static int last_first(const void *a, const void *b)
{
    const struct member *x = a, *y = b;
    return (x->name < y->name) - (x->name > y->name);
}

static int by_name(const void *a, const void *b)
{
    const int order = compare_names(((const struct member *)a)->name, ((const struct member *)b)->name);
    return order != 0 ? order : last_first(b, a);
}

/* False: out of memory. */
static bool list_members(struct frame *object)
{
    struct member *members = malloc(object->left * sizeof *members);
    yyjson_val *name = object->next;
    size_t n = 0;
    if (members == NULL) {
        return false;
    }
    for (size_t i = 0; i < object->left; i++, name = unsafe_yyjson_get_next(name + 1)) {
        members[i] = (struct member){name, name + 1};
    }
    qsort(members, object->left, sizeof *members, by_name);
    for (size_t i = 0; i < object->left; i++) {
        if (n > 0 && compare_names(members[n - 1].name, members[i].name) == 0) {
            members[n - 1].value = members[i].value;
        } else {
            members[n++] = members[i];
        }
    }
    qsort(members, n, sizeof *members, last_first);
    object->members = members;
    object->left = n;
    return true;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static char *write_escaped(char *to, const uint8_t *bytes, size_t len)
{
    static const char letters[] = {
        ['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r', ['\t'] = 't', ['"'] = '"', ['\\'] = '\\'};
    for (size_t i = 0; i < len; i++) {
        const uint8_t c = bytes[i];
        if (c >= ' ' && c != '"' && c != '\\') {
            *to++ = (char)c;
        } else if (letters[c] != 0) {
            *to++ = '\\';
            *to++ = letters[c];
        } else {
            memcpy(to, "\\u00", 4);
            to[4] = (char)('0' + c / 16);
            to[5] = "0123456789abcdef"[c % 16];
            to += 6;
        }
    }
    return to;
}

void json_quote(struct iovec bytes, struct json_buffer *to)
{
    char *at = json_buffer_room(to, 2 + strlen("\\u0000") * bytes.iov_len);
    if (at != NULL) {
        *at = '"';
        at = write_escaped(at + 1, bytes.iov_base, bytes.iov_len);
        *at = '"';
        to->len = (size_t)(at + 1 - to->data);
    }
}

static inline char *write_string(char *to, yyjson_val *string)
{
    const char *bytes = unsafe_yyjson_get_str(string);
    const size_t len = unsafe_yyjson_get_len(string);
    *to++ = '"';
    if (unsafe_yyjson_get_subtype(string) == YYJSON_SUBTYPE_NOESC) {
        memcpy(to, bytes, len);
        to += len;
    } else {
        to = write_escaped(to, (const uint8_t *)bytes, len);
    }
    *to++ = '"';
    return to;
}

static char *write_scalar(char *to, yyjson_val *value)
{
    if (unsafe_yyjson_is_str(value)) {
        return write_string(to, value);
    }
    if (!unsafe_yyjson_is_num(value)) {
        return stpcpy(to, unsafe_yyjson_is_null(value) ? "null" : unsafe_yyjson_is_true(value) ? "true" : "false");
    }
    if (unsafe_yyjson_is_real(value)) {
        return to + json_number_write(to, (struct json_number){.real = unsafe_yyjson_get_real(value)});
    }
    if (unsafe_yyjson_is_uint(value) && unsafe_yyjson_get_uint(value) > INT64_MAX) {
        return to + snprintf(to, JSON_NUMBER_BYTES, "%" PRIu64, unsafe_yyjson_get_uint(value));
    }
    const int64_t integer = unsafe_yyjson_get_sint(value);
    if (integer == 0 && unsafe_yyjson_is_sint(value)) {
        return stpcpy(to, "-0.0");
    }
    return to + json_number_write(to, (struct json_number){.is_integer = true, .integer = integer});
}

struct writer {
    char *to;
    unsigned depth;
    struct frame open[JSON_DEPTH_MAX];
};

static enum json_status open_container(struct writer *w, yyjson_val *value, struct json_parse *parse)
{
    if (w->depth == JSON_DEPTH_MAX) {
        return JSON_TOO_DEEP;
    }
    const bool is_object = unsafe_yyjson_is_obj(value);
    const bool drops_nulls = is_object && (w->depth > 0 ? w->open[w->depth - 1].drops_nulls : parse->is_patch);
    struct frame *frame = &w->open[w->depth++];
    *frame = (struct frame){unsafe_yyjson_get_first(value), unsafe_yyjson_get_len(value), NULL, is_object, drops_nulls};
    parse->depth = w->depth > parse->depth ? w->depth : parse->depth;
    *w->to++ = is_object ? '{' : '[';
    return is_object && may_repeat(frame) && !list_members(frame) ? JSON_NO_MEMORY : JSON_OK;
}

/* Writes all that precedes the next value, and returns that. NULL: the text is complete. */
static yyjson_val *advance(struct writer *w)
{
    while (w->depth > 0) {
        struct frame *frame = &w->open[w->depth - 1];
        if (frame->left == 0) {
            *w->to++ = frame->is_object ? '}' : ']';
            free(frame->members);
            w->depth--;
            continue;
        }
        frame->left--;
        const struct member child = frame->members != NULL
                                        ? frame->members[frame->left]
                                        : (struct member){frame->next, frame->next + frame->is_object};
        frame->next = unsafe_yyjson_get_next(child.value);
        if (frame->drops_nulls && unsafe_yyjson_is_null(child.value)) {
            continue;
        }
        if (w->to[-1] != '{' && w->to[-1] != '[') {
            *w->to++ = ',';
        }
        if (frame->is_object) {
            w->to = write_string(w->to, child.name);
            *w->to++ = ':';
        }
        return child.value;
    }
    return NULL;
}

/* Only doubles can get longer, and -0. */
static size_t canonical_bound(yyjson_doc *parsed)
{
    enum { FEW = 256 };
    const size_t n = yyjson_doc_get_val_count(parsed);
    size_t growing = n <= FEW ? n : 0;
    for (size_t i = 0; n > FEW && i < n; i++) {
        growing += unsafe_yyjson_is_real(parsed->root + i) || unsafe_yyjson_is_sint(parsed->root + i);
    }
    return yyjson_doc_get_read_size(parsed) + growing * JSON_NUMBER_GROWTH_MAX + JSON_NUMBER_BYTES;
}

static enum json_status write_canonical(yyjson_doc *parsed, struct json_buffer *to, struct json_parse *parse)
{
    enum json_status status = JSON_OK;
    struct writer w;
    w.depth = 0;
    w.to = json_buffer_room(to, canonical_bound(parsed));
    if (w.to == NULL) {
        return to->status;
    }
    for (yyjson_val *value = parsed->root; value != NULL; value = advance(&w)) {
        if (!unsafe_yyjson_is_ctn(value)) {
            w.to = write_scalar(w.to, value);
        } else if ((status = open_container(&w, value, parse)) != JSON_OK) {
            break;
        }
    }
    while (w.depth > 0) {
        free(w.open[--w.depth].members);
    }
    to->len = status == JSON_OK ? (size_t)(w.to - to->data) : to->len;
    return status;
}

bool json_parse(struct iovec text, struct json_buffer *to, struct json_parse *parse)
{
    yyjson_read_err error;
    parse->depth = 0;
    if (text.iov_len == 0) {
        parse->error = (struct json_error){JSON_BAD_TEXT, "the text is empty", 0};
        return false;
    }
    yyjson_doc *parsed = yyjson_read_opts(text.iov_base, text.iov_len, 0, NULL, &error);
    if (parsed == NULL) {
        const bool lacks_memory = error.code == YYJSON_READ_ERROR_MEMORY_ALLOCATION;
        parse->error = (struct json_error){lacks_memory ? JSON_NO_MEMORY : JSON_BAD_TEXT, error.msg, error.pos};
        return false;
    }
    parse->error = (struct json_error){.status = write_canonical(parsed, to, parse)};
    yyjson_doc_free(parsed);
    return parse->error.status == JSON_OK;
}
