/* Inside store/: JSON as text. Documents hold *canonical* text, which is what JSON.GET replies: no whitespace, no name
 * twice in an object, only the escapes that JSON requires, and the shortest digits for each double. Only json_parse
 * accepts other text. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_TEXT_H
#define LOCKSTEP_STORE_VALUE_JSON_TEXT_H

#include <stdint.h>

#include "store/arg.h"
#include "store/value/json/buffer.h"

#define JSON_DEPTH_MAX 128u

struct store;

struct json_parse {
    struct store *store;     /* in: long work pauses through this store, unless it is NULL */
    bool is_patch;           /* in: drop a canonical text's members that are null, except inside arrays (RFC 7396) */
    size_t chunk_bytes;      /* in: for tests; 0 means JSON_CHUNK_BYTES */
    unsigned depth;          /* out: nesting depth of the deepest container; 0 for a scalar */
    struct json_error error; /* out */
};
/* Appends the canonical form of any JSON text (RFC 8259). Of members with equal names, the first gives the position and
 * the last the value. On failure, sets `parse->error` and returns false. */
bool json_parse(struct iovec text, struct json_buffer *to, struct json_parse *parse);

/* Appends UTF-8 as a canonical string. */
void json_quote(struct iovec bytes, struct json_buffer *to);

/* Returns the end of the value that begins at `at`, and ends at or before `end`. A string need not be valid. */
const char *json_skip(const char *at, const char *end);
/* As json_skip for a container, but stops after about `bytes`. `*depth` is 0 at first, and again at the end. */
const char *json_skip_part(const char *at, const char *end, size_t bytes, int *depth);
/* An upper bound of the number of values in a JSON text, at all depths. */
uint64_t json_values_bound(struct iovec text);
/* Reads one byte of a string's content, which may be escaped. */
uint8_t json_string_next(const char **at);

struct json_style {
    struct iovec indent, newline, space;
    unsigned depth; /* private; 0 at first */
};
#define JSON_INDENT_STEP_BYTES 65536u
/* Appends about JSON_INDENT_STEP_BYTES of a value with whitespace. Returns how much of `text` it has read: call it
 * again with the rest. */
size_t json_indent(struct iovec text, struct json_style *style, struct json_buffer *to);

/* --- Numbers ------------------------------------------------------------------------------------------------------ */

struct json_number {
    bool is_integer; /* written without a fraction or exponent, and within the range of `integer` */
    int64_t integer;
    double real; /* set for integers, too */
};
#define JSON_NUMBER_BYTES 48u
/* The most bytes by which a number's canonical form can be longer, as when 1e15 is written out. */
#define JSON_NUMBER_GROWTH_MAX 14u

struct json_number json_number_read(struct iovec text);
/* Formats a number, which must be finite. Returns the length. */
size_t json_number_write(char to[JSON_NUMBER_BYTES], struct json_number number);
/* True if the number has neither a fraction nor an exponent. */
bool json_number_is_whole(struct iovec text);
/* Compares two numbers by value, and returns as memcmp does. */
int json_number_compare(struct iovec a, struct iovec b);

#endif
