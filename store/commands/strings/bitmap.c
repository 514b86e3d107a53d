/* Bitmaps: single bits, counting and finding them, and operations on whole strings. */
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/commands/repeats.h"
#include "store/commands/strings/bits.h"
#include "store/entry/allocate.h"
#include "store/value/vector.h"

/* Bytes to process between two checks of whether to pause. */
#define CHUNK_BYTES ((uint64_t)64 * 1024)
/* BITPOS skips blocks of this many equal bytes. It must divide CHUNK_BYTES. */
#define SKIP_BYTES 256u

bool bits_offset_parse(struct iovec arg, unsigned width, bool multiples, uint64_t *offset)
{
    const bool multiple = multiples && arg.iov_len > 0 && ((const char *)arg.iov_base)[0] == '#';
    int64_t number;
    if (multiple) {
        arg.iov_base = (char *)arg.iov_base + 1;
        arg.iov_len--;
    }
    if (!arg_integer(arg, &number) || number < 0 ||
        __builtin_mul_overflow((uint64_t)number, multiple ? width : 1, offset)) {
        return false;
    }
    return *offset < 8 * (uint64_t)STORE_VALUE_BYTES_MAX && *offset + width <= 8 * (uint64_t)STORE_VALUE_BYTES_MAX;
}

static bool bit_at(struct iovec value, uint64_t offset)
{
    const uint64_t at = offset / 8;
    return at < value.iov_len && ((const uint8_t *)value.iov_base)[at] >> (7 - offset % 8) & 1;
}

static bool parse_offset(struct store_call *call, uint64_t *offset)
{
    const bool ok = bits_offset_parse(call->argv[2], 1, false, offset);
    if (!ok) {
        reply_error(call, "ERR bit offset is not an integer or out of range");
    }
    return ok;
}

void cmd_getbit(struct store_call *call)
{
    uint64_t offset;
    bool found_other;
    if (!parse_offset(call, &offset)) {
        return;
    }
    const struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (!found_other) {
        const struct plain plain = plain_open(call->store, key);
        reply_integer(call, bit_at(plain.bytes, offset));
        plain_close(&plain);
    }
}

void cmd_setbit(struct store_call *call)
{
    uint64_t offset;
    int64_t bit;
    bool found_other;
    if (!parse_offset(call, &offset)) {
        return;
    }
    if (!arg_integer(call->argv[3], &bit) || (bit != 0 && bit != 1)) {
        reply_error(call, "ERR bit is not an integer or out of range");
        return;
    }
    struct key *key = string_find(call, call->argv[1], &found_other);
    if (found_other || !string_may_extend(call, key, offset / 8)) {
        return;
    }
    const size_t at = (size_t)(offset / 8);
    const struct plain plain = plain_open(call->store, key);
    const struct iovec value = plain.bytes;
    const bool old = bit_at(value, offset);
    uint8_t byte = at < value.iov_len ? ((const uint8_t *)value.iov_base)[at] : 0;
    plain_close(&plain);
    byte = (uint8_t)((byte & ~(1u << (7 - offset % 8))) | (unsigned)bit << (7 - offset % 8));
    const struct iovec piece = {.iov_base = &byte, .iov_len = 1};
    if (key == NULL) {
        keyspace_create_range(call->store, call->argv[1], at, piece, STORE_EVENT_SETBIT);
    } else if (at >= value.iov_len || old != (bit == 1)) {
        keyspace_set_range(call->store, key, at, piece, STORE_EVENT_SETBIT);
    }
    reply_integer(call, old);
}

/* --- Ranges ------------------------------------------------------------------------------------------------------- */

/* Bits from `first` up to, but not including, `end`. */
struct bit_range {
    uint64_t first, end;
};

/* Parses BYTE or BIT. Returns false after replying an error. */
static bool parse_unit(struct store_call *call, unsigned at, uint64_t *bits)
{
    *bits = 8;
    if (at < call->argc && arg_is(call->argv[at], "BIT")) {
        *bits = 1;
    } else if (at < call->argc && !arg_is(call->argv[at], "BYTE")) {
        reply_syntax_error(call);
        return false;
    }
    return true;
}

/* Converts `start` and `end`, in units of `bits`, to a range of bits. Negative numbers count from the end of a string
 * of `len` bytes. */
static struct bit_range range_of(int64_t start, int64_t end, uint64_t bits, uint64_t len)
{
    const int64_t n = (int64_t)(len * 8 / bits);
    start += start < 0 ? n : 0;
    end += end < 0 ? n : 0;
    start = start < 0 ? 0 : start;
    end = end < 0 ? 0 : end;
    end = end >= n ? n - 1 : end;
    return start > end ? (struct bit_range){0} : (struct bit_range){(uint64_t)start * bits, ((uint64_t)end + 1) * bits};
}

/* The byte `at` with zeros, or ones, in place of the bits outside of the range. */
static uint8_t byte_in(const uint8_t *bytes, uint64_t at, struct bit_range range, bool ones)
{
    unsigned mask = 0xff;
    if (at == range.first / 8) {
        mask &= 0xffu >> range.first % 8;
    }
    if (at == (range.end - 1) / 8) {
        mask &= 0xffu << (7 - (range.end - 1) % 8);
    }
    return (uint8_t)(ones ? bytes[at] | (~mask & 0xff) : bytes[at] & mask);
}

static uint64_t count_bits(struct store_call *call, const uint8_t *bytes, struct bit_range range)
{
    uint64_t count = 0;
    if (range.first == range.end) {
        return 0;
    }
    const uint64_t last = (range.end - 1) / 8;
    uint64_t at = range.first / 8;
    count += (uint64_t)__builtin_popcount(byte_in(bytes, at, range, false));
    for (at++; at < last; at += CHUNK_BYTES) {
        const uint64_t n = last - at < CHUNK_BYTES ? last - at : CHUNK_BYTES;
        count += vector_count_bits(bytes + at, n);
        if (!keyspace_should_continue(call->store, n)) {
            return count;
        }
    }
    return count + (last > range.first / 8 ? (uint64_t)__builtin_popcount(byte_in(bytes, last, range, false)) : 0);
}

void cmd_bitcount(struct store_call *call)
{
    int64_t start = 0, end = -1;
    uint64_t bits = 8;
    bool found_other;
    const struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    if (key == NULL) {
        reply_integer(call, 0);
        return;
    }
    if ((call->argc == 3 && call->level < LEVEL_OPTIONS) || call->argc > 5) {
        reply_syntax_error(call);
        return;
    }
    if ((call->argc > 2 && !arg_integer(call->argv[2], &start)) ||
        (call->argc > 3 && !arg_integer(call->argv[3], &end))) {
        reply_not_integer(call);
        return;
    }
    /* BITCOUNT is the only command for which Redis compares negative bounds before it converts them. */
    if (start < 0 && end < 0 && start > end) {
        reply_integer(call, 0);
    } else if (parse_unit(call, 4, &bits)) {
        const struct plain plain = plain_open(call->store, key);
        const struct iovec value = plain.bytes;
        reply_integer(call, (int64_t)count_bits(call, value.iov_base, range_of(start, end, bits, value.iov_len)));
        plain_close(&plain);
    }
}

/* The first bit of the range that is `bit`, or the range's end. */
static uint64_t find_bit(struct store_call *call, const uint8_t *bytes, struct bit_range range, bool bit)
{
    const uint8_t skipped = bit ? 0 : 0xff;
    for (uint64_t at = range.first / 8; at * 8 < range.end; at++) {
        const uint8_t byte = byte_in(bytes, at, range, !bit);
        if (byte != skipped) {
            return at * 8 + (uint64_t)__builtin_clz((unsigned)(uint8_t)(byte ^ skipped) << 24);
        }
        if (at % CHUNK_BYTES == 0 && !keyspace_should_continue(call->store, CHUNK_BYTES)) {
            break;
        }
        if (at % SKIP_BYTES == 0 && (at + SKIP_BYTES) * 8 < range.end && bytes[at] == skipped &&
            memcmp(bytes + at, bytes + at + 1, SKIP_BYTES - 1) == 0) {
            at += SKIP_BYTES - 1;
        }
    }
    return range.end;
}

void cmd_bitpos(struct store_call *call)
{
    int64_t bit, start = 0, end = -1;
    uint64_t bits = 8;
    bool found_other;
    if (!arg_integer(call->argv[2], &bit)) {
        reply_not_integer(call);
        return;
    }
    if (bit != 0 && bit != 1) {
        reply_error(call, "ERR The bit argument must be 1 or 0.");
        return;
    }
    const struct key *key = string_find_read(call, call->argv[1], &found_other);
    if (found_other) {
        return;
    }
    if (key == NULL) {
        reply_integer(call, bit == 1 ? -1 : 0);
        return;
    }
    if (call->argc > 6) {
        reply_syntax_error(call);
        return;
    }
    if (call->argc > 3 && !arg_integer(call->argv[3], &start)) {
        reply_not_integer(call);
        return;
    }
    if (!parse_unit(call, 5, &bits)) {
        return;
    }
    if (call->argc > 4 && !arg_integer(call->argv[4], &end)) {
        reply_not_integer(call);
        return;
    }
    const struct plain plain = plain_open(call->store, key);
    const struct iovec value = plain.bytes;
    const struct bit_range range = range_of(start, end, bits, value.iov_len);
    const uint64_t at = range.end > 0 ? find_bit(call, value.iov_base, range, bit == 1) : 0;
    plain_close(&plain);
    /* If the client gave no end, the string counts as padded with zeros. */
    const bool found = range.end > 0 && (at < range.end || (bit == 0 && call->argc < 5));
    reply_integer(call, found ? (int64_t)at : -1);
}

/* --- Whole strings ------------------------------------------------------------------------------------------------ */

/* With X the first string and Y the union of the others: DIFF is X & ~Y, DIFF1 is Y & ~X, and ANDOR is X & Y. */
enum bit_operation { BIT_AND, BIT_OR, BIT_XOR, BIT_NOT, BIT_ONE, BIT_DIFF, BIT_DIFF1, BIT_ANDOR, BIT_OPERATIONS };
static const char *const operation_names[] = {"AND", "OR", "XOR", "NOT", "ONE", "DIFF", "DIFF1", "ANDOR"};

static enum bit_operation parse_operation(const struct store_call *call)
{
    unsigned i = 0;
    while (i < BIT_OPERATIONS && !arg_is(call->argv[1], operation_names[i])) {
        i++;
    }
    return i > BIT_NOT && call->level < LEVEL_OPTIONS ? BIT_OPERATIONS : (enum bit_operation)i;
}

/* The result so far. */
struct combination {
    uint8_t *bytes;
    uint8_t *seen; /* for BIT_ONE: the union of the strings so far */
};

/* The bytes combined at a time: the width of the vectors that every 64-bit processor has. */
#define LANE_BYTES 16u

/* Combines up to LANE_BYTES at this offset. Inlined, so that `len` and `operation` are constants. */
__attribute__((always_inline)) static inline void combine_lane(struct combination result, const uint8_t *bytes,
                                                               size_t at, size_t len, enum bit_operation operation)
{
    __attribute__((vector_size(LANE_BYTES))) uint8_t from = {0}, to = {0}, seen = {0};
    memcpy(&from, bytes + at, len);
    memcpy(&to, result.bytes + at, len);
    switch (operation) {
    case BIT_AND:
    case BIT_ANDOR:
        to &= from;
        break;
    case BIT_OR:
        to |= from;
        break;
    case BIT_XOR:
        to ^= from;
        break;
    case BIT_ONE:
        memcpy(&seen, result.seen + at, len);
        to = (to & ~from) | (from & ~seen);
        seen |= from;
        memcpy(result.seen + at, &seen, len);
        break;
    case BIT_DIFF:
        to = from & ~to;
        break;
    case BIT_DIFF1:
        to &= ~from;
        break;
    default:
        to = ~from;
    }
    memcpy(result.bytes + at, &to, len);
}

static void combine(struct store_call *call, struct combination result, struct iovec value,
                    enum bit_operation operation)
{
    const size_t lanes_end = value.iov_len - value.iov_len % LANE_BYTES;
    for (size_t at = 0; at < lanes_end;) {
        const size_t len = lanes_end - at < CHUNK_BYTES ? lanes_end - at : CHUNK_BYTES, end = at + len;
        for (; operation == BIT_OR && at < end; at += LANE_BYTES) {
            combine_lane(result, value.iov_base, at, LANE_BYTES, BIT_OR);
        }
        for (; operation == BIT_AND && at < end; at += LANE_BYTES) {
            combine_lane(result, value.iov_base, at, LANE_BYTES, BIT_AND);
        }
        for (; at < end; at += LANE_BYTES) {
            combine_lane(result, value.iov_base, at, LANE_BYTES, operation);
        }
        (void)keyspace_should_continue(call->store, len);
    }
    if (lanes_end < value.iov_len) {
        combine_lane(result, value.iov_base, lanes_end, value.iov_len - lanes_end, operation);
    }
}

/* Finds the greatest length of the strings from argv[3] on. Returns false after replying WRONGTYPE. */
static bool find_longest(struct store_call *call, size_t *longest)
{
    *longest = 0;
    for (unsigned i = 3; i < call->argc; i++) {
        const struct key *key = keyspace_find_source(call->store, call->argv[i]);
        if (key != NULL && key_type(key) != KEYSPACE_STRING) {
            reply_wrong_type(call);
            return false;
        }
        const size_t len = key != NULL ? key_value_bytes(key) : 0;
        *longest = len > *longest ? len : *longest;
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    return true;
}

/* Stores BITOP's result. Shorter strings are padded with zeros to `len`, the length of the longest. */
static void store_combined(struct store_call *call, enum bit_operation operation, size_t len)
{
    const size_t bytes = operation == BIT_ONE ? 2 * len : len;
    if (!keyspace_admits(call->store, len, bytes)) {
        return;
    }
    struct combination result = {.bytes = must_calloc(bytes, 1)};
    size_t kept = len; /* bytes from here on stay zero, so the work is bounded by the strings' lengths */
    result.seen = result.bytes + len;
    /* The first string comes last, when the union of the others is known. */
    for (unsigned i = call->argc - 1; i >= 3; i--) {
        struct keyspace_loan loan = {0};
        const struct key *key = keyspace_borrow(call->store, call->argv[i], &loan);
        const struct plain plain = plain_open(call->store, key);
        struct iovec value = plain.bytes;
        const bool unites = operation >= BIT_DIFF ? i > 3 : operation == BIT_AND && i == call->argc - 1;
        if (operation == BIT_AND || (i == 3 && (operation == BIT_DIFF || operation == BIT_ANDOR))) {
            kept = value.iov_len < kept ? value.iov_len : kept;
            value.iov_len = kept;
        }
        combine(call, result, value, unites ? BIT_OR : operation);
        plain_close(&plain);
        keyspace_return(call->store, &loan);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    memset(result.bytes + kept, 0, len - kept);
    keyspace_set_string(call->store, call->argv[2], (struct iovec){.iov_base = result.bytes, .iov_len = len},
                        KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
    free(result.bytes);
}

void cmd_bitop(struct store_call *call)
{
    const enum bit_operation operation = parse_operation(call);
    size_t len;
    if (operation == BIT_OPERATIONS) {
        reply_syntax_error(call);
        return;
    }
    if (operation == BIT_NOT && call->argc != 4) {
        reply_error(call, "ERR BITOP NOT must be called with a single source key.");
        return;
    }
    if (operation >= BIT_DIFF && call->argc < 5) {
        reply_error(call, "ERR BITOP %s must be called with at least two source keys.", operation_names[operation]);
        return;
    }
    if (!repeats_ok(call, 3, call->argc - 3) || !find_longest(call, &len)) {
        return;
    }
    if (len > 0) {
        store_combined(call, operation, len);
    } else {
        (void)keyspace_store_nothing(call->store, call->argv[2]);
    }
    reply_integer(call, (int64_t)len);
}
