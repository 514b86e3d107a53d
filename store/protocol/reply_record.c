#include "base/refusable.h"
#include "store/reply_record.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define FIRST_BYTES 64u
/* reply_record_clear keeps a buffer of up to this size. */
#define KEEP_BYTES_MAX (16u * 1024)

/* An element is its kind, and then 4 bytes of length or number, or 8 bytes of value, or nothing. */
#define HEAD_BYTES 5u

/* --- Recording ---------------------------------------------------------------------------------------------------- */

static struct reply_record *record_of(struct store_reply *r)
{
    return (struct reply_record *)r;
}

static bool reserve(struct reply_record *record, size_t len)
{
    if (record->failed || len > SIZE_MAX / 4 - record->len || (record->max != 0 && record->len + len > record->max)) {
        record->failed = true;
        return false;
    }
    if (record->capacity - record->len >= len) {
        return true;
    }
    const size_t capacity =
        refusable_capacity(record->capacity == 0 ? FIRST_BYTES : record->capacity, record->len + len);
    uint8_t *data = refusable_realloc(record->data, record->len, capacity);
    if (data == NULL) {
        record->failed = true;
        record->lacks_memory = true;
        return false;
    }
    record->data = data;
    record->capacity = capacity;
    return true;
}

static void put(struct reply_record *record, const void *bytes, size_t len)
{
    if (reserve(record, len) && len > 0) {
        memcpy(record->data + record->len, bytes, len);
        record->len += len;
    }
}

static void put_kind(struct reply_record *record, enum reply_kind kind)
{
    const uint8_t byte = (uint8_t)kind;

    put(record, &byte, 1);
}

static void put_head(struct reply_record *record, enum reply_kind kind, size_t n)
{
    const uint32_t n32 = (uint32_t)n;

    record->failed = record->failed || n > UINT32_MAX;
    put_kind(record, kind);
    put(record, &n32, sizeof n32);
}

/* The recorded length includes the final NUL, so that the text can be replayed without a copy. */
static void record_status(struct store_reply *r, const char *text)
{
    const size_t len = strlen(text) + 1;

    put_head(record_of(r), REPLY_STATUS, len);
    put(record_of(r), text, len);
}

static void record_error(struct store_reply *r, const char *text, size_t len)
{
    r->has_error = true;
    put_head(record_of(r), REPLY_ERROR, len);
    put(record_of(r), text, len);
}

static void record_integer(struct store_reply *r, int64_t value)
{
    put_kind(record_of(r), REPLY_INTEGER);
    put(record_of(r), &value, sizeof value);
}

static void record_boolean(struct store_reply *r, bool value)
{
    const uint8_t byte = value ? 1 : 0;

    put_kind(record_of(r), REPLY_BOOLEAN);
    put(record_of(r), &byte, 1);
}

static void record_real(struct store_reply *r, double value)
{
    put_kind(record_of(r), REPLY_REAL);
    put(record_of(r), &value, sizeof value);
}

static void record_bulk_begin(struct store_reply *r, size_t len)
{
    put_head(record_of(r), REPLY_BULK, len);
}

static void record_bulk_chunk(struct store_reply *r, const void *data, size_t len)
{
    put(record_of(r), data, len);
}

static void record_bulk(struct store_reply *r, const void *data, size_t len)
{
    record_bulk_begin(r, len);
    record_bulk_chunk(r, data, len);
}

static void record_null(struct store_reply *r)
{
    put_kind(record_of(r), REPLY_NULL);
}

static void record_null_array(struct store_reply *r)
{
    put_kind(record_of(r), REPLY_NULL_ARRAY);
}

static enum reply_kind kind_of_aggregate(enum store_aggregate kind)
{
    static const enum reply_kind kinds[] = {
        [STORE_ARRAY] = REPLY_ARRAY, [STORE_MAP] = REPLY_MAP,     [STORE_SET] = REPLY_SET, [STORE_PAIRS] = REPLY_PAIRS,
        [STORE_PAIR] = REPLY_PAIR,   [STORE_TABLE] = REPLY_TABLE, [STORE_ROW] = REPLY_ROW};
    return kinds[kind];
}

static void record_aggregate(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    put_head(record_of(r), kind_of_aggregate(kind), n);
}

static void record_open(struct store_reply *r)
{
    struct reply_record *record = record_of(r);

    assert(record->n_open < STORE_OPEN_MAX);
    record->open[record->n_open++] = record->len;
    put_head(record, REPLY_ARRAY, 0); /* a placeholder, which is overwritten when the aggregate ends */
}

static void record_close(struct store_reply *r, enum store_aggregate kind, size_t n)
{
    struct reply_record *record = record_of(r);

    assert(record->n_open > 0);
    const size_t end = record->len;
    record->len = record->open[--record->n_open];
    if (!record->failed) {
        put_head(record, kind_of_aggregate(kind), n);
    }
    record->len = end;
}

static void record_forms(struct store_reply *r, struct store_forms forms)
{
    put_head(record_of(r), REPLY_FORMS, 2);
    forms.write(forms.ctx, r, 2);
    forms.write(forms.ctx, r, 3);
}

static const struct store_reply_ops record_ops = {
    .status = record_status,
    .error = record_error,
    .integer = record_integer,
    .boolean = record_boolean,
    .real = record_real,
    .bulk = record_bulk,
    .bulk_begin = record_bulk_begin,
    .bulk_chunk = record_bulk_chunk,
    .null = record_null,
    .null_array = record_null_array,
    .aggregate = record_aggregate,
    .open = record_open,
    .close = record_close,
    .forms = record_forms,
};

struct reply_record *reply_record_of(struct store_reply *sink)
{
    return sink->ops == &record_ops ? record_of(sink) : NULL;
}

void reply_record_init(struct reply_record *record)
{
    *record = (struct reply_record){.reply.ops = &record_ops};
}

void reply_record_fini(struct reply_record *record)
{
    free(record->data);
    reply_record_init(record);
}

void reply_record_clear(struct reply_record *record)
{
    if (record->capacity > KEEP_BYTES_MAX) {
        reply_record_fini(record);
    }
    record->len = 0;
    record->max = 0;
    record->failed = false;
    record->lacks_memory = false;
    record->n_open = 0;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* The number of bytes that follow the kind, not counting a text. */
static size_t fixed_bytes(enum reply_kind kind)
{
    switch (kind) {
    case REPLY_INTEGER:
    case REPLY_REAL:
        return 8;
    case REPLY_BOOLEAN:
        return 1;
    case REPLY_NULL:
    case REPLY_NULL_ARRAY:
        return 0;
    default:
        return HEAD_BYTES - 1;
    }
}

static bool is_text(enum reply_kind kind)
{
    return kind == REPLY_STATUS || kind == REPLY_ERROR || kind == REPLY_BULK;
}

/* The number of elements that are directly nested in this one. */
static uint64_t inner(const struct reply_element *element)
{
    return element->kind == REPLY_MAP ? 2 * (uint64_t)element->n : element->n;
}

/* Reads the next element. Returns false if the bytes are malformed. */
static bool take(struct reply_reader *reader, struct reply_element *element)
{
    uint32_t n = 0;

    *element = (struct reply_element){.kind = REPLY_NULL};
    if (reader->left == 0 || reader->at[0] < REPLY_STATUS || reader->at[0] > REPLY_FORMS) {
        return false;
    }
    element->kind = (enum reply_kind)reader->at[0];
    const size_t fixed = fixed_bytes(element->kind);
    const uint8_t *value = reader->at + 1;
    if (reader->left - 1 < fixed) {
        return false;
    }
    reader->at += 1 + fixed;
    reader->left -= 1 + fixed;
    if (element->kind == REPLY_INTEGER) {
        memcpy(&element->integer, value, sizeof element->integer);
    } else if (element->kind == REPLY_REAL) {
        memcpy(&element->real, value, sizeof element->real);
    } else if (element->kind == REPLY_BOOLEAN) {
        element->integer = value[0];
        return value[0] <= 1;
    } else if (fixed > 0) {
        memcpy(&n, value, sizeof n);
    }
    if (!is_text(element->kind)) {
        element->n = n;
        return n == 2 || (element->kind != REPLY_FORMS && element->kind != REPLY_PAIR && element->kind != REPLY_ROW);
    }
    if (reader->left < n ||
        (element->kind == REPLY_STATUS && (n == 0 || memchr(reader->at, 0, n) != reader->at + n - 1))) {
        return false;
    }
    element->text = (struct iovec){(void *)(uintptr_t)reader->at, element->kind == REPLY_STATUS ? n - 1 : n};
    reader->at += n;
    reader->left -= n;
    return true;
}

bool reply_check(const void *data, size_t len)
{
    struct reply_reader reader = {data, len};
    struct reply_element element;
    uint64_t in_forms = 0; /* elements that are left inside REPLY_FORMS, which doesn't nest */

    for (uint64_t left = 1; left > 0; left--) {
        if (!take(&reader, &element) || (element.kind == REPLY_FORMS && in_forms > 0)) {
            return false;
        }
        in_forms = element.kind == REPLY_FORMS ? 2 : in_forms > 0 ? in_forms - 1 + inner(&element) : 0;
        left += inner(&element);
        if (left - 1 > reader.left) { /* each element takes a byte at least; this also bounds the sum */
            return false;
        }
    }
    return reader.left == 0;
}

void reply_reader_init(struct reply_reader *reader, const void *data, size_t len)
{
    *reader = (struct reply_reader){data, len};
}

bool reply_try_next(struct reply_reader *reader, struct reply_element *element)
{
    return take(reader, element);
}

void reply_next(struct reply_reader *reader, struct reply_element *element)
{
    const bool whole = take(reader, element);

    assert(whole);
    (void)whole;
}

static void play_element(const struct reply_element *e, struct store_reply *to)
{
    switch (e->kind) {
    case REPLY_STATUS:
        to->ops->status(to, e->text.iov_base);
        break;
    case REPLY_ERROR:
        to->ops->error(to, e->text.iov_base, e->text.iov_len);
        break;
    case REPLY_INTEGER:
        to->ops->integer(to, e->integer);
        break;
    case REPLY_BOOLEAN:
        if (to->ops->boolean != NULL) {
            to->ops->boolean(to, e->integer != 0);
        } else {
            to->ops->integer(to, e->integer);
        }
        break;
    case REPLY_REAL:
        to->ops->real(to, e->real);
        break;
    case REPLY_BULK:
        to->ops->bulk(to, e->text.iov_base, e->text.iov_len);
        break;
    case REPLY_NULL:
        to->ops->null(to);
        break;
    case REPLY_NULL_ARRAY:
        to->ops->null_array(to);
        break;
    case REPLY_FORMS: /* handled by reply_play */
    case REPLY_ARRAY:
        to->ops->aggregate(to, STORE_ARRAY, e->n);
        break;
    case REPLY_MAP:
        to->ops->aggregate(to, STORE_MAP, e->n);
        break;
    case REPLY_SET:
        to->ops->aggregate(to, STORE_SET, e->n);
        break;
    case REPLY_PAIRS:
        to->ops->aggregate(to, STORE_PAIRS, e->n);
        break;
    case REPLY_PAIR:
        to->ops->aggregate(to, STORE_PAIR, e->n);
        break;
    case REPLY_TABLE:
        to->ops->aggregate(to, STORE_TABLE, e->n);
        break;
    case REPLY_ROW:
        to->ops->aggregate(to, STORE_ROW, e->n);
        break;
    }
}

static void play_form(void *ctx, struct store_reply *to, int proto)
{
    struct reply_reader reader = *(const struct reply_reader *)ctx;
    struct reply_element element;

    if (proto > 2) {
        reply_skip(&reader);
    }
    for (uint64_t left = 1; left > 0; left--) {
        reply_next(&reader, &element);
        play_element(&element, to);
        left += inner(&element);
    }
}

void reply_play(struct reply_reader *reader, struct store_reply *to)
{
    struct reply_element element;

    for (uint64_t left = 1; left > 0; left--) {
        reply_next(reader, &element);
        if (element.kind == REPLY_FORMS) {
            store_reply_forms(to, (struct store_forms){play_form, reader});
            reply_skip(reader);
            reply_skip(reader);
            continue;
        }
        play_element(&element, to);
        left += inner(&element);
    }
}

void reply_skip(struct reply_reader *reader)
{
    struct reply_element element;

    for (uint64_t left = 1; left > 0; left--) {
        reply_next(reader, &element);
        left += inner(&element);
    }
}
