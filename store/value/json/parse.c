/* Makes any JSON text canonical: yyjson reads it chunk by chunk (splitter.h), and this file writes it again. yyjson
 * gives all names and values in one array, in the order of the text. */
#include <assert.h>
#include <yyjson.h>

#include "store/value/json/splitter.h"
#include "store/value/json/document.h"
#include "store/value/json/names.h"

static_assert(JSON_CHUNK_PADDING >= YYJSON_PADDING_SIZE, "yyjson reads a piece in place");

/* An open container. */
struct frame {
    uint32_t left;     /* children in this chunk that have not begun */
    uint32_t names_at; /* where this object's names begin in the writer's `names` */
    bool is_object, drops_nulls;
};

/* Writes a comma after every value, and takes it back where none belongs. */
struct writer {
    struct json_parse *parse;
    struct json_buffer *text;
    struct json_buffer names; /* a struct json_name for each member of all open objects */
    struct json_splitter splitter;
    struct frame *inner;
    struct frame open[1 + JSON_DEPTH_MAX]; /* the first one holds the root, and never closes */
};

/* Records the failure, and returns NULL. On success, the writing functions return the new end of the text. */
static char *fail(struct writer *w, enum json_status status)
{
    w->parse->error.status = status;
    return NULL;
}

static char *fail_at(struct writer *w, size_t offset, const char *reason)
{
    w->parse->error = (struct json_error){JSON_BAD_TEXT, reason, json_splitter_offset(&w->splitter, offset)};
    return NULL;
}

/* --- Scalars ------------------------------------------------------------------------------------------------------ */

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
    char *at = json_buffer_reserve(to, 2 + strlen("\\u0000") * bytes.iov_len);
    if (at != NULL) {
        *at = '"';
        at = write_escaped(at + 1, bytes.iov_base, bytes.iov_len);
        *at = '"';
        to->len = (size_t)(at + 1 - to->data);
    }
}

/* Copies from the chunk. A short copy uses a constant length, which is inlined; both buffers are padded for that. */
static inline char *copy(char *to, const char *from, size_t len)
{
    if (len <= JSON_CHUNK_PADDING) {
        memcpy(to, from, JSON_CHUNK_PADDING);
    } else {
        memcpy(to, from, len);
    }
    return to + len;
}

/* Writes a string without its opening quote. */
static inline char *write_rest(char *to, yyjson_val *string)
{
    const char *bytes = unsafe_yyjson_get_str(string);
    const size_t len = unsafe_yyjson_get_len(string);
    const bool is_plain = unsafe_yyjson_get_subtype(string) == YYJSON_SUBTYPE_NOESC;
    to = is_plain ? copy(to, bytes, len) : write_escaped(to, (const uint8_t *)bytes, len);
    *to++ = '"';
    return to;
}

static inline char *write_string(char *to, yyjson_val *string)
{
    *to = '"';
    return write_rest(to + 1, string);
}

/* True if the number needs no conversion, as most do: a double keeps any 15 digits. May give a false negative. */
static inline bool is_canonical_number(const char *text, size_t len)
{
    static const char tiny[] = "0.00000";
    const char *digits = text + (*text == '-'), *end = text + len;
    bool has_point = false;
    if (end - digits > 16) {
        return false;
    }
    for (const char *at = digits + 1; at < end; at++) {
        if (*at > '9') {
            return false; /* an exponent */
        }
        has_point |= *at == '.';
    }
    return has_point ? (end[-1] != '0' || end[-2] == '.') && memcmp(digits, tiny, sizeof tiny - 1) != 0
                     : *digits != '0' || digits == text;
}

static char *convert_number(struct writer *w, char *to, const char *text, size_t len)
{
    yyjson_read_err error;
    yyjson_val number;
    if (yyjson_read_number(text, &number, 0, NULL, &error) == NULL) {
        return fail_at(w, (size_t)(text - w->splitter.chunk.data), error.msg);
    }
    if (unsafe_yyjson_is_real(&number)) {
        return to + json_number_write(to, (struct json_number){.real = unsafe_yyjson_get_real(&number)});
    }
    return memcmp(text, "-0", 2) == 0 ? stpcpy(to, "-0.0") : copy(to, text, len);
}

static inline char *write_scalar(struct writer *w, char *to, yyjson_val *value)
{
    if (unsafe_yyjson_is_str(value)) {
        return write_string(to, value);
    }
    if (unsafe_yyjson_is_raw(value)) {
        const char *text = unsafe_yyjson_get_raw(value);
        const size_t len = unsafe_yyjson_get_len(value);
        return is_canonical_number(text, len) ? copy(to, text, len) : convert_number(w, to, text, len);
    }
    return unsafe_yyjson_is_null(value)   ? stpcpy(to, "null")
           : unsafe_yyjson_is_true(value) ? stpcpy(to, "true")
                                          : stpcpy(to, "false");
}

/* --- Containers --------------------------------------------------------------------------------------------------- */

static struct json_name *name_at(const struct writer *w, size_t offset)
{
    return (struct json_name *)(void *)(w->names.data + offset);
}

static inline char *write_name(struct writer *w, char *to, yyjson_val *name)
{
    char *end = write_string(to, name);
    *name_at(w, w->names.len) = (struct json_name){(uint32_t)(to - w->text->data), (uint32_t)(end - to)};
    w->names.len += sizeof(struct json_name);
    *end = ':';
    return end + 1;
}

static char *open_container(struct writer *w, char *to, yyjson_val *value)
{
    const unsigned depth = (unsigned)(w->inner - w->open) + 1;
    if (depth > JSON_DEPTH_MAX) {
        return fail(w, JSON_TOO_DEEP);
    }
    const bool is_object = unsafe_yyjson_is_obj(value), drops_nulls = is_object && w->inner->drops_nulls;
    *++w->inner =
        (struct frame){(uint32_t)unsafe_yyjson_get_len(value), (uint32_t)w->names.len, is_object, drops_nulls};
    w->parse->depth = depth > w->parse->depth ? depth : w->parse->depth;
    *to = is_object ? '{' : '[';
    return to + 1;
}

static char *close_container(struct writer *w, char *to)
{
    const struct frame *frame = w->inner--;
    const size_t n_names = (w->names.len - frame->names_at) / sizeof(struct json_name);
    w->names.len = frame->names_at;
    if (n_names > 1) {
        w->text->len = (size_t)(to - w->text->data);
        const enum json_status status =
            json_names_deduplicate(w->text, name_at(w, frame->names_at), n_names, w->parse->store);
        if (status != JSON_OK) {
            return fail(w, status);
        }
        to = w->text->data + w->text->len;
    }
    to -= to[-1] == ',';
    *to++ = frame->is_object ? '}' : ']';
    *to++ = ',';
    return to;
}

/* Writes an item of an array, or a member of an object. `name` is only used for a member. */
static inline char *write_child(struct writer *w, char *to, yyjson_val *name, yyjson_val *value)
{
    w->inner->left--;
    if (w->inner->is_object) {
        if (w->inner->drops_nulls && unsafe_yyjson_is_null(value)) {
            return to;
        }
        to = write_name(w, to, name);
    }
    if (unsafe_yyjson_is_ctn(value)) {
        return open_container(w, to, value);
    }
    to = write_scalar(w, to, value);
    if (to != NULL) {
        *to++ = ',';
    }
    return to;
}

/* --- Pieces ------------------------------------------------------------------------------------------------------- */

/* Moves `*at` past the containers that the chunk reopens, and past their placeholder or the rest of a string. */
static char *resume(struct writer *w, char *to, yyjson_val **at)
{
    for (struct frame *frame = w->open + 1; frame <= w->inner; frame++) {
        frame->left = (uint32_t)unsafe_yyjson_get_len(*at) - 1;
        *at += 1 + frame->is_object;
    }
    if (unsafe_yyjson_is_str(*at)) {
        to = write_rest(to - strlen("\","), *at);
        *to++ = ',';
    }
    ++*at;
    return to;
}

static void write_chunk(struct writer *w, yyjson_doc *parsed)
{
    const size_t n = yyjson_doc_get_val_count(parsed);
    const yyjson_val *end = parsed->root + n - w->splitter.placeholders;
    char *to = json_buffer_reserve(w->text, w->splitter.chunk.len + n * JSON_NUMBER_GROWTH_MAX + JSON_NUMBER_BYTES);
    if (to == NULL || (n > 2 && json_buffer_reserve(&w->names, n / 2 * sizeof(struct json_name)) == NULL)) {
        (void)fail(w, to == NULL ? w->text->status : w->names.status);
        return;
    }
    yyjson_val *at = parsed->root;
    to = w->splitter.begin > 0 ? resume(w, to, &at) : to;
    while (to != NULL && (w->inner->left == 0 || at < end)) {
        if (w->inner->left == 0) {
            to = close_container(w, to);
        } else {
            yyjson_val *value = at + w->inner->is_object;
            to = write_child(w, to, at, value);
            at = value + 1;
        }
    }
    if (to != NULL) {
        w->text->len = (size_t)(to - w->text->data);
    }
}

/* Reports work after each pass over a chunk, which a long name or number can make large. */
static bool goes_on(struct writer *w)
{
    enum { SLOWER_THAN_COPYING = 16 };
    if (w->parse->error.status == JSON_OK &&
        !json_goes_on(w->parse->store, KEYSPACE_WORK_KEY + SLOWER_THAN_COPYING * w->splitter.chunk.len)) {
        (void)fail(w, JSON_GIVEN_UP);
    }
    return w->parse->error.status == JSON_OK;
}

static void parse_chunk(struct writer *w)
{
    const struct json_buffer *chunk = &w->splitter.chunk;
    yyjson_read_err error;
    yyjson_doc *parsed =
        yyjson_read_opts(chunk->data, chunk->len, YYJSON_READ_INSITU | YYJSON_READ_NUMBER_AS_RAW, NULL, &error);
    if (parsed == NULL) {
        (void)(error.code == YYJSON_READ_ERROR_MEMORY_ALLOCATION ? fail(w, JSON_NO_MEMORY)
                                                                 : fail_at(w, error.pos, error.msg));
    } else if (goes_on(w)) {
        write_chunk(w, parsed);
    }
    yyjson_doc_free(parsed);
}

bool json_parse(struct iovec text, struct json_buffer *to, struct json_parse *parse)
{
    const size_t begin = to->len;
    struct writer w;
    parse->depth = 0;
    if (text.iov_len == 0) {
        parse->error = (struct json_error){JSON_BAD_TEXT, "the text is empty", 0};
        return false;
    }
    w.parse = parse;
    w.text = to;
    w.names = (struct json_buffer){0};
    w.splitter = (struct json_splitter){.text = text,
                                        .chunk_bytes = parse->chunk_bytes > 0 ? parse->chunk_bytes : JSON_CHUNK_BYTES};
    w.inner = w.open;
    w.open[0] = (struct frame){.left = UINT32_MAX, .drops_nulls = parse->is_patch};
    do {
        parse->error = (struct json_error){.status = json_splitter_next(&w.splitter)};
        if (goes_on(&w)) {
            parse_chunk(&w);
        }
    } while (goes_on(&w) && w.splitter.end < text.iov_len);
    to->len = parse->error.status == JSON_OK ? to->len - 1 : begin;
    json_buffer_fini(&w.names);
    json_buffer_fini(&w.splitter.chunk);
    return parse->error.status == JSON_OK;
}
