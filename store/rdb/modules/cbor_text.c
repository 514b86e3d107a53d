#include "store/rdb/modules/cbor_text.h"

#include <cbor.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/rdb/types.h"
#include "store/value/json/text.h"

enum number_kind { UNSIGNED, SIGNED, HALF, BRAIN, SINGLE, DOUBLE };

static const struct typed_array {
    uint32_t tag;
    unsigned width;
    enum number_kind kind;
} typed_arrays[] = {
    {64, 1, UNSIGNED}, {69, 2, UNSIGNED}, {70, 4, UNSIGNED}, {71, 8, UNSIGNED}, {72, 1, SIGNED}, {77, 2, SIGNED},
    {78, 4, SIGNED},   {79, 8, SIGNED},   {84, 2, HALF},     {85, 4, SINGLE},   {86, 8, DOUBLE}, {0x10000, 2, BRAIN},
};

/* What libcbor has decoded in one step. */
struct item {
    enum {
        ITEM_REFUSED,
        ITEM_UNSIGNED,
        ITEM_NEGATIVE,
        ITEM_REAL,
        ITEM_LITERAL,
        ITEM_TEXT,
        ITEM_BYTES,
        ITEM_ARRAY,
        ITEM_MAP,
        ITEM_TAG
    } kind;
    uint64_t number; /* an integer's value, or a length */
    double real;
    const void *data;
};

struct converter {
    const struct rdb_reader *reader;
    struct cbor_callbacks callbacks;
    const uint8_t *at;
    size_t left, len_max;
    struct json_buffer *to;
    unsigned depth;
    struct container {
        uint64_t left; /* the number of items left; in a map, names count too */
        bool is_map;
    } open[JSON_DEPTH_MAX];
};

/* --- Items -------------------------------------------------------------------------------------------------------- */

#define CALLBACK(name, type, ...)                                                                                      \
    static void name##_cb(void *item, type value)                                                                      \
    {                                                                                                                  \
        *(struct item *)item = (struct item){__VA_ARGS__};                                                             \
    }
CALLBACK(uint8, uint8_t, .kind = ITEM_UNSIGNED, .number = value)
CALLBACK(uint16, uint16_t, .kind = ITEM_UNSIGNED, .number = value)
CALLBACK(uint32, uint32_t, .kind = ITEM_UNSIGNED, .number = value)
CALLBACK(uint64, uint64_t, .kind = ITEM_UNSIGNED, .number = value)
CALLBACK(negint8, uint8_t, .kind = ITEM_NEGATIVE, .number = value)
CALLBACK(negint16, uint16_t, .kind = ITEM_NEGATIVE, .number = value)
CALLBACK(negint32, uint32_t, .kind = ITEM_NEGATIVE, .number = value)
CALLBACK(negint64, uint64_t, .kind = value <= INT64_MAX ? ITEM_NEGATIVE : ITEM_REFUSED, .number = value)
CALLBACK(single, float, .kind = ITEM_REAL, .real = value)
CALLBACK(real, double, .kind = ITEM_REAL, .real = value)
CALLBACK(boolean, bool, .kind = ITEM_LITERAL, .data = value ? "true" : "false")
CALLBACK(array, uint64_t, .kind = ITEM_ARRAY, .number = value)
CALLBACK(map, uint64_t, .kind = ITEM_MAP, .number = value)
CALLBACK(tag, uint64_t, .kind = ITEM_TAG, .number = value)

static void null_cb(void *item)
{
    *(struct item *)item = (struct item){.kind = ITEM_LITERAL, .data = "null"};
}

static void text_cb(void *item, cbor_data data, uint64_t len)
{
    *(struct item *)item = (struct item){.kind = ITEM_TEXT, .number = len, .data = data};
}

static void bytes_cb(void *item, cbor_data data, uint64_t len)
{
    *(struct item *)item = (struct item){.kind = ITEM_BYTES, .number = len, .data = data};
}

static struct cbor_callbacks callbacks(void)
{
    struct cbor_callbacks all = cbor_empty_callbacks;
    all.uint8 = uint8_cb;
    all.uint16 = uint16_cb;
    all.uint32 = uint32_cb;
    all.uint64 = uint64_cb;
    all.negint8 = negint8_cb;
    all.negint16 = negint16_cb;
    all.negint32 = negint32_cb;
    all.negint64 = negint64_cb;
    all.float2 = all.float4 = single_cb;
    all.float8 = real_cb;
    all.boolean = boolean_cb;
    all.null = null_cb;
    all.string = text_cb;
    all.byte_string = bytes_cb;
    all.array_start = array_cb;
    all.map_start = map_cb;
    all.tag = tag_cb;
    return all;
}

static struct item take(struct converter *c)
{
    struct item item = {.kind = ITEM_REFUSED};
    const struct cbor_decoder_result result = cbor_stream_decode(c->at, c->left, &c->callbacks, &item);
    const bool has_length = item.kind >= ITEM_TEXT && item.kind <= ITEM_MAP;
    if (result.status != CBOR_DECODER_FINISHED || result.read > c->left || (has_length && item.number > c->left)) {
        return (struct item){.kind = ITEM_REFUSED};
    }
    c->at += result.read;
    c->left -= result.read;
    return item;
}

static bool goes_on(const struct converter *c, uint64_t work)
{
    rdb_worked(c->reader, work);
    return c->to->status == JSON_OK && c->to->len <= c->len_max;
}

/* --- Scalars ------------------------------------------------------------------------------------------------------ */

static void put_literal(struct converter *c, const char *word)
{
    json_buffer_add(c->to, word, strlen(word));
}

static void put_unsigned(struct converter *c, uint64_t value)
{
    char text[JSON_NUMBER_BYTES];
    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    put_literal(c, text);
}

/* A number that JSON can't represent becomes null, as in Redis. */
static void put_number(struct converter *c, struct json_number number)
{
    char text[JSON_NUMBER_BYTES];
    if (isfinite(number.real)) {
        json_buffer_add(c->to, text, json_number_write(text, number));
    } else {
        put_literal(c, "null");
    }
}

static void put_string(struct converter *c, const uint8_t *text, size_t len)
{
    static const char digits[] = "0123456789abcdef";
    json_buffer_add_char(c->to, '"');
    for (size_t i = 0; i < len && (i % 4096 != 4095 || goes_on(c, 4096)); i++) {
        if (text[i] < ' ') {
            put_literal(c, (char[]){'\\', 'u', '0', '0', digits[text[i] / 16], digits[text[i] % 16], '\0'});
            continue;
        }
        if (text[i] == '"' || text[i] == '\\') {
            json_buffer_add_char(c->to, '\\');
        }
        json_buffer_add_char(c->to, (char)text[i]);
    }
    json_buffer_add_char(c->to, '"');
}

/* --- Typed arrays ------------------------------------------------------------------------------------------------- */

struct float_format {
    unsigned fraction_bits, exponent_bits;
    int digits; /* the fewest decimal digits to try: fewer round to the same number or to no candidate */
};

/* The value of a float's bits without the sign. The bits of infinity give the number that would follow the largest
 * one. */
static double magnitude(struct float_format format, uint64_t bits)
{
    const uint64_t one = UINT64_C(1) << format.fraction_bits;
    const int exponent = (int)(bits / one), bias = (1 << (format.exponent_bits - 1)) - 1 + (int)format.fraction_bits;
    return exponent == 0 ? ldexp((double)bits, 1 - bias) : ldexp((double)(bits % one + one), exponent - bias);
}

/* Redis replies with the shortest decimal that rounds to the stored number: 0.3, not 0.30000001192092896. Whole numbers
 * of 16 bits keep all their digits. */
static double widen(enum number_kind kind, uint64_t bits)
{
    static const struct float_format formats[] = {[HALF] = {10, 5, 1}, [BRAIN] = {7, 8, 1}, [SINGLE] = {23, 8, 6}};
    const struct float_format format = formats[kind];
    const uint64_t sign = UINT64_C(1) << (format.fraction_bits + format.exponent_bits), rest = bits % sign;
    const double exact = magnitude(format, rest);
    double shown = exact;
    if (rest >> format.fraction_bits == (1u << format.exponent_bits) - 1) {
        return NAN;
    }
    if (rest > 0 && (kind == SINGLE || exact != floor(exact))) {
        const double low = (magnitude(format, rest - 1) + exact) / 2, high = (magnitude(format, rest + 1) + exact) / 2;
        int digits = rest >> format.fraction_bits > 0 ? format.digits : 1;
        do {
            char text[JSON_NUMBER_BYTES];
            (void)snprintf(text, sizeof text, "%.*g", digits++, exact);
            shown = strtod(text, NULL);
        } while (shown < low || shown > high || (rest % 2 == 1 && (shown == low || shown == high)));
    }
    return bits >= sign ? -shown : shown;
}

static void put_typed(struct converter *c, const struct typed_array *type, const uint8_t *from)
{
    struct json_number number = {.is_integer = type->kind == SIGNED};
    uint64_t bits = 0;
    memcpy(&bits, from, type->width);
    if (type->kind == UNSIGNED) {
        put_unsigned(c, bits);
        return;
    }
    if (type->kind == SIGNED) {
        number.integer = rdb_signed(bits, type->width);
    } else if (type->kind == DOUBLE) {
        memcpy(&number.real, &bits, sizeof bits);
    } else {
        number.real = widen(type->kind, bits);
    }
    put_number(c, number);
}

static bool put_typed_array(struct converter *c, uint64_t tag)
{
    const struct typed_array *type = typed_arrays, *end = type + sizeof typed_arrays / sizeof *type;
    const struct item bytes = take(c);
    while (type < end && type->tag != tag) {
        type++;
    }
    if (type == end || bytes.kind != ITEM_BYTES || bytes.number % type->width != 0) {
        return false;
    }
    put_literal(c, "[");
    for (size_t at = 0; at < bytes.number && goes_on(c, (uint64_t)RDB_WORK_PACKED * type->width); at += type->width) {
        put_literal(c, at > 0 ? "," : "");
        put_typed(c, type, (const uint8_t *)bytes.data + at);
    }
    put_literal(c, "]");
    return true;
}

/* --- Structure ---------------------------------------------------------------------------------------------------- */

/* Ends a value: closes all containers that end here, and then writes the separator. */
static void end_value(struct converter *c)
{
    for (; c->depth > 0; c->depth--) {
        struct container *inner = &c->open[c->depth - 1];
        if (--inner->left > 0) {
            put_literal(c, inner->is_map && inner->left % 2 == 1 ? ":" : ",");
            return;
        }
        put_literal(c, inner->is_map ? "}" : "]");
    }
}

static bool put_leaf(struct converter *c, const struct item *item)
{
    switch (item->kind) {
    case ITEM_UNSIGNED:
        put_unsigned(c, item->number);
        return true;
    case ITEM_NEGATIVE:
        put_number(c, (struct json_number){.is_integer = true, .integer = -1 - (int64_t)item->number});
        return true;
    case ITEM_REAL:
        put_number(c, (struct json_number){.real = item->real});
        return true;
    case ITEM_LITERAL:
        put_literal(c, item->data);
        return true;
    case ITEM_TEXT:
        put_string(c, item->data, item->number);
        return true;
    case ITEM_ARRAY:
    case ITEM_MAP:
        put_literal(c, item->kind == ITEM_MAP ? "{}" : "[]");
        return item->number == 0;
    case ITEM_TAG:
        return put_typed_array(c, item->number);
    default:
        return false;
    }
}

bool cbor_text_convert(const struct rdb_reader *reader, struct iovec cbor, size_t len_max, struct json_buffer *to)
{
    struct converter c = {.reader = reader,
                          .callbacks = callbacks(),
                          .at = cbor.iov_base,
                          .left = cbor.iov_len,
                          .len_max = len_max,
                          .to = to};
    bool ok = true;
    do {
        const struct item item = take(&c);
        const bool is_map = item.kind == ITEM_MAP;
        if ((is_map || item.kind == ITEM_ARRAY) && item.number > 0 && c.depth < JSON_DEPTH_MAX) {
            c.open[c.depth++] = (struct container){is_map ? 2 * item.number : item.number, is_map};
            put_literal(&c, is_map ? "{" : "[");
        } else {
            ok = put_leaf(&c, &item);
            end_value(&c);
        }
        ok = ok && goes_on(&c, RDB_WORK_PACKED);
    } while (ok && c.depth > 0);
    return ok && c.left == 0;
}
