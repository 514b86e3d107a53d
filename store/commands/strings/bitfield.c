/* BITFIELD: integers of any width up to 64 bits at any bit of a string. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "store/commands/strings/bits.h"
#include "store/keyspace/edit.h"
#include "store/keyspace/shortage/exhausted.h"

__extension__ typedef __int128 wide;

/* A field of 64 bits may lie in nine bytes. */
#define FIELD_BYTES_MAX 9u

enum field_operation { FIELD_GET, FIELD_SET, FIELD_INCRBY };
enum field_overflow { OVERFLOW_WRAP, OVERFLOW_SATURATE, OVERFLOW_FAIL };

struct field {
    enum field_operation operation;
    enum field_overflow overflow;
    bool has_sign;
    unsigned width; /* in bits */
    uint64_t offset;
    int64_t value; /* the argument of SET or INCRBY */
};

bool bits_type_parse(struct iovec arg, bool *has_sign, unsigned *width)
{
    const char *text = arg.iov_base;
    int64_t number;
    if (arg.iov_len < 2 || (text[0] != 'i' && text[0] != 'u') ||
        !arg_integer((struct iovec){(char *)arg.iov_base + 1, arg.iov_len - 1}, &number)) {
        return false;
    }
    *has_sign = text[0] == 'i';
    *width = (unsigned)number;
    return number >= 1 && number <= (*has_sign ? 64 : 63);
}

static bool parse_overflow(struct store_call *call, struct iovec arg, enum field_overflow *overflow)
{
    if (arg_is(arg, "WRAP")) {
        *overflow = OVERFLOW_WRAP;
    } else if (arg_is(arg, "SAT")) {
        *overflow = OVERFLOW_SATURATE;
    } else if (arg_is(arg, "FAIL")) {
        *overflow = OVERFLOW_FAIL;
    } else {
        reply_error(call, "ERR Invalid OVERFLOW type specified");
        return false;
    }
    return true;
}

/* Parses one operation at argv[*at], and moves *at past it. Returns false after replying an error. */
static bool parse_field(struct store_call *call, unsigned *at, struct field *field)
{
    const struct iovec *arg = call->argv + *at;
    const unsigned left = call->argc - *at;
    if (arg_is(arg[0], "GET") && left >= 3) {
        field->operation = FIELD_GET;
    } else if (arg_is(arg[0], "SET") && left >= 4) {
        field->operation = FIELD_SET;
    } else if (arg_is(arg[0], "INCRBY") && left >= 4) {
        field->operation = FIELD_INCRBY;
    } else {
        reply_syntax_error(call);
        return false;
    }
    if (!bits_type_parse(arg[1], &field->has_sign, &field->width)) {
        reply_error(call,
                    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 "
                    "is.");
        return false;
    }
    if (!bits_offset_parse(arg[2], field->width, true, &field->offset)) {
        reply_error(call, "ERR bit offset is not an integer or out of range");
        return false;
    }
    if (field->operation != FIELD_GET && !arg_integer(arg[3], &field->value)) {
        reply_not_integer(call);
        return false;
    }
    *at += field->operation == FIELD_GET ? 3 : 4;
    return true;
}

/* Returns all operations of the call in an array that the caller frees, or NULL after replying an error. */
static struct field *parse_fields(struct store_call *call, unsigned *n, uint64_t *end)
{
    struct field *fields = malloc((call->argc / 3 + 1) * sizeof *fields);
    enum field_overflow overflow = OVERFLOW_WRAP;
    *n = 0;
    *end = 0;
    if (fields == NULL) {
        memory_exhausted(call->argc * sizeof *fields);
    }
    for (unsigned at = 2; at < call->argc;) {
        struct field *field = &fields[*n];
        if (arg_is(call->argv[at], "OVERFLOW") && at + 1 < call->argc) {
            if (!parse_overflow(call, call->argv[at + 1], &overflow)) {
                goto failed;
            }
            at += 2;
            continue;
        }
        if (!parse_field(call, &at, field)) {
            goto failed;
        }
        field->overflow = overflow;
        if (field->operation != FIELD_GET && field->offset + field->width > *end) {
            *end = field->offset + field->width;
        }
        (*n)++;
    }
    return fields;
failed:
    free(fields);
    return NULL;
}

/* --- Executing ---------------------------------------------------------------------------------------------------- */

/* The bytes in which a field lies. */
struct field_bytes {
    uint8_t bytes[FIELD_BYTES_MAX];
    size_t at, n;
};

static struct field_bytes field_load(const struct field *field, struct iovec value)
{
    struct field_bytes span = {.at = (size_t)(field->offset / 8)};
    span.n = (size_t)((field->offset + field->width - 1) / 8) - span.at + 1;
    for (size_t i = 0; i < span.n && span.at + i < value.iov_len; i++) {
        span.bytes[i] = ((const uint8_t *)value.iov_base)[span.at + i];
    }
    return span;
}

static wide field_read(const struct field *field, const struct field_bytes *span)
{
    uint64_t bits = 0;
    assert(field->width > 0);
    for (unsigned i = 0; i < field->width; i++) {
        const unsigned at = (unsigned)(field->offset % 8) + i;
        bits = bits << 1 | (span->bytes[at / 8] >> (7 - at % 8) & 1);
    }
    return field->has_sign && bits >> (field->width - 1) & 1 ? (wide)bits - ((wide)1 << field->width) : (wide)bits;
}

static void field_write(const struct field *field, struct field_bytes *span, uint64_t bits)
{
    for (unsigned i = 0; i < field->width; i++) {
        const unsigned at = (unsigned)(field->offset % 8) + i, shift = 7 - at % 8;
        const unsigned bit = bits >> (field->width - 1 - i) & 1;
        span->bytes[at / 8] = (uint8_t)((span->bytes[at / 8] & ~(1u << shift)) | bit << shift);
    }
}

/* Applies the overflow policy to `value`. Returns false if the value does not fit and the policy is FAIL. */
static bool field_fit(const struct field *field, wide *value)
{
    const wide most = ((wide)1 << (field->width - field->has_sign)) - 1;
    const wide least = field->has_sign ? -most - 1 : 0;
    if (*value >= least && *value <= most) {
        return true;
    }
    if (field->overflow == OVERFLOW_SATURATE) {
        *value = *value > most ? most : least;
    }
    return field->overflow != OVERFLOW_FAIL;
}

/* The string that the operations of one call work on. */
struct target {
    struct store_call *call;
    struct key *key; /* NULL if the key did not exist */
    struct plain before;
    struct edit edit;
    bool changes; /* the edit has begun */
};

static struct iovec target_value(const struct target *target)
{
    return target->changes ? edit_value(&target->edit) : target->before.bytes;
}

/* Each write takes its own revision, as in older versions, so that old and new nodes agree. */
static void target_write(struct target *target, size_t at, struct iovec chunk)
{
    if (target->changes) {
        edit_next(&target->edit);
    } else {
        target->changes = true;
        edit_begin(&target->edit, target->call->store, target->call->argv[1], target->key, at + chunk.iov_len);
    }
    edit_write(&target->edit, at, chunk);
}

static void field_change(struct target *target, const struct field *field)
{
    struct field_bytes span = field_load(field, target_value(target));
    const wide old = field_read(field, &span);
    /* Redis treats a negative value for an unsigned field as a large positive one. */
    wide new = field->has_sign ? (wide)field->value : (wide)(uint64_t)field->value;
    if (field->operation == FIELD_INCRBY) {
        new = old + field->value;
    }
    if (!field_fit(field, &new)) {
        reply_null(target->call);
        return;
    }
    field_write(field, &span, (uint64_t) new);
    const wide written = field_read(field, &span);
    if (written != old) {
        target_write(target, span.at, (struct iovec){span.bytes, span.n});
    }
    reply_integer(target->call, (int64_t)(field->operation == FIELD_SET ? old : written));
}

static void field_get(const struct target *target, const struct field *field)
{
    const struct field_bytes span = field_load(field, target_value(target));
    reply_integer(target->call, (int64_t)field_read(field, &span));
}

/* Like Redis, extends the string to cover the highest field before any operation runs. */
static void extend_string(struct target *target, uint64_t bits)
{
    const size_t len = (size_t)((bits + 7) / 8);
    uint8_t zero = 0;
    if (len > target_value(target).iov_len) {
        target_write(target, len - 1, (struct iovec){.iov_base = &zero, .iov_len = 1});
    }
}

static void fields_execute(struct target *target, const struct field *fields, unsigned n)
{
    reply_array(target->call, n);
    for (unsigned i = 0; i < n && keyspace_should_continue(target->call->store, KEYSPACE_WORK_KEY); i++) {
        if (fields[i].operation == FIELD_GET) {
            field_get(target, &fields[i]);
        } else {
            field_change(target, &fields[i]);
        }
    }
    if (target->changes) {
        edit_end(&target->edit, STORE_EVENT_SETBIT);
    }
}

void cmd_bitfield(struct store_call *call)
{
    unsigned n;
    uint64_t end;
    bool found_other;
    struct field *fields = parse_fields(call, &n, &end);
    if (fields == NULL) {
        return;
    }
    if ((call->command->flags & COMMAND_READ) && end > 0) {
        reply_error(call, "ERR BITFIELD_RO only supports the GET subcommand");
        free(fields);
        return;
    }
    struct target target = {.call = call, .key = string_find(call, call->argv[1], &found_other)};
    if (!found_other && string_may_extend(call, target.key, end / 8)) {
        target.before = plain_open(call->store, target.key);
        extend_string(&target, end);
        fields_execute(&target, fields, n);
        plain_close(&target.before);
    }
    free(fields);
}
