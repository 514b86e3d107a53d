/* Numbers, lengths and texts of the RDB format, and its checksum. */
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "store/commands/number.h"
#include "store/entry/allocate.h"
#include "store/rdb/types.h"

/* Long work is reported after this many bytes. */
#define CHUNK_BYTES ((size_t)64 * 1024)

/* --- Checksum ----------------------------------------------------------------------------------------------------- */

#define POLYNOMIAL UINT64_C(0x95ac9329ac4bc9b5) /* in reflected bit order */

/* tables[i][b]: what the byte b does to the checksum when i more bytes follow. */
static uint64_t tables[8][256];

__attribute__((constructor)) static void build(void)
{
    for (unsigned i = 0; i < 256; i++) {
        uint64_t crc = i;
        for (unsigned bit = 0; bit < 8; bit++) {
            crc = crc >> 1 ^ ((crc & 1) != 0 ? POLYNOMIAL : 0);
        }
        tables[0][i] = crc;
    }
    for (unsigned n = 1; n < 8; n++) {
        for (unsigned i = 0; i < 256; i++) {
            tables[n][i] = tables[0][tables[n - 1][i] & 255] ^ tables[n - 1][i] >> 8;
        }
    }
}

uint64_t rdb_crc64(uint64_t crc, const void *data, size_t len)
{
    const uint8_t *bytes = data;
    for (; len >= 8; len -= 8, bytes += 8) {
        uint64_t word;
        memcpy(&word, bytes, sizeof word);
        word = crc ^ le64toh(word);
        crc = 0;
        for (unsigned i = 0; i < 8; i++) {
            crc ^= tables[7 - i][word >> 8 * i & 255];
        }
    }
    for (; len > 0; len--) {
        crc = tables[0][(uint8_t)crc ^ *bytes++] ^ crc >> 8;
    }
    return crc;
}

void rdb_footer(uint8_t to[RDB_FOOTER_BYTES], unsigned version, uint64_t crc)
{
    to[0] = version & UINT8_MAX;
    to[1] = (uint8_t)(version >> 8);
    crc = htole64(rdb_crc64(crc, to, 2));
    memcpy(to + 2, &crc, sizeof crc);
}

unsigned rdb_payload_version(struct iovec payload)
{
    if (payload.iov_len < RDB_FOOTER_BYTES) {
        return 0;
    }
    const uint8_t *footer = (const uint8_t *)payload.iov_base + payload.iov_len - RDB_FOOTER_BYTES;
    return (unsigned)footer[0] | (unsigned)footer[1] << 8;
}

bool rdb_payload_open(struct rdb_reader *reader, struct iovec payload)
{
    const uint8_t *data = payload.iov_base;
    uint8_t footer[RDB_FOOTER_BYTES];
    uint64_t crc = 0;
    if (payload.iov_len < RDB_FOOTER_BYTES) {
        return false;
    }
    reader->at = data;
    reader->left = payload.iov_len - RDB_FOOTER_BYTES;
    const uint8_t *end = data + reader->left;
    reader->version = rdb_payload_version(payload);
    while (data < end) {
        const size_t piece = (size_t)(end - data) < CHUNK_BYTES ? (size_t)(end - data) : CHUNK_BYTES;
        crc = rdb_crc64(crc, data, piece);
        data += piece;
        rdb_worked(reader, piece);
    }
    rdb_footer(footer, reader->version, crc);
    return reader->version <= RDB_VERSION_MAX && memcmp(footer, end, sizeof footer) == 0;
}

/* --- Numbers ------------------------------------------------------------------------------------------------------ */

bool rdb_take_number(struct rdb_reader *r, unsigned n, uint64_t *value)
{
    *value = 0;
    if (r->left < n) {
        return false;
    }
    for (unsigned i = n; i-- > 0;) {
        *value = *value << 8 | r->at[i];
    }
    r->at += n;
    r->left -= n;
    return true;
}

/* The upper two bits of the first byte say how long the length is. */
enum { LENGTH_6 = 0, LENGTH_14 = 1, LENGTH_LONG = 2, LENGTH_SPECIAL = 3 };
enum { LONG_32 = 0x80, LONG_64 = 0x81 };
enum { SPECIAL_INT8, SPECIAL_INT16, SPECIAL_INT32, SPECIAL_COMPRESSED };

size_t rdb_put_length(uint8_t to[RDB_LENGTH_BYTES_MAX], uint64_t length)
{
    if (length < 1u << 6) {
        to[0] = (uint8_t)length;
        return 1;
    }
    if (length < 1u << 14) {
        to[0] = (uint8_t)(LENGTH_14 << 6 | length >> 8);
        to[1] = (uint8_t)length;
        return 2;
    }
    const unsigned n = length <= UINT32_MAX ? 4 : 8;
    to[0] = n == 4 ? LONG_32 : LONG_64;
    for (unsigned i = 0; i < n; i++) {
        to[1 + i] = (uint8_t)(length >> 8 * (n - 1 - i));
    }
    return 1 + n;
}

/* Reads a length. If `*special` is set on return, `*value` is not a length, but says how a string is encoded. */
static bool take_length(struct rdb_reader *r, uint64_t *value, bool *special)
{
    uint64_t first, rest;
    if (!rdb_take_number(r, 1, &first)) {
        return false;
    }
    *special = first >> 6 == LENGTH_SPECIAL;
    *value = first & 63;
    if (first >> 6 == LENGTH_14) {
        if (!rdb_take_number(r, 1, &rest)) {
            return false;
        }
        *value = *value << 8 | rest;
    } else if (first == LONG_32 || first == LONG_64) { /* these are big-endian */
        const unsigned n = first == LONG_32 ? 4 : 8;
        if (!rdb_take_number(r, n, &rest)) {
            return false;
        }
        *value = be64toh(htole64(rest)) >> (64 - 8 * n);
    } else if (first >> 6 == LENGTH_LONG) {
        return false;
    }
    return true;
}

bool rdb_take_length(struct rdb_reader *r, uint64_t *length)
{
    bool special;
    return take_length(r, length, &special) && !special;
}

bool rdb_skip_bytes(struct rdb_reader *r, uint64_t n)
{
    if (n > r->left) {
        return false;
    }
    r->at += n;
    r->left -= n;
    return true;
}

bool rdb_skip_lengths(struct rdb_reader *r, unsigned n)
{
    uint64_t length;
    bool ok = true;
    for (; ok && n > 0; n--) {
        ok = rdb_take_length(r, &length);
    }
    return ok;
}

/* --- Texts -------------------------------------------------------------------------------------------------------- */

/* Decompresses LZF, which consists of literal runs and back references. Returns the output's length, which exceeds
 * `to_len` if it does not fit, or MALFORMED for invalid input. This does not use liblzf, since a long string must be
 * read with pauses. */
#define MALFORMED SIZE_MAX
static size_t decompress(const struct rdb_reader *r, const uint8_t *end, uint8_t *to, size_t to_len)
{
    const uint8_t *from = r->at;
    size_t done = 0, told = 0;
    while (from < end) {
        const unsigned control = *from++;
        size_t len = control >> 5, back = 0;
        if (len == 0) {
            len = control + 1;
            if (len > (size_t)(end - from)) {
                return MALFORMED;
            }
        } else {
            len += len == 7 && from < end ? *from++ : 0u;
            len += 2;
            back = from < end ? ((size_t)(control & 31) << 8 | *from++) + 1 : SIZE_MAX;
            if (back > done) {
                return MALFORMED;
            }
        }
        const size_t fits = len < to_len - done ? len : to_len - done;
        const uint8_t *source = back > 0 ? to + done - back : from;
        for (size_t i = 0; i < fits; i++) { /* source and destination may overlap */
            to[done + i] = source[i];
        }
        from += back > 0 ? 0 : len;
        done += fits;
        if (fits < len) {
            return to_len + 1;
        }
        if (done - told > CHUNK_BYTES) {
            rdb_worked(r, done - told);
            told = done;
        }
    }
    rdb_worked(r, done - told);
    return done;
}

/* Three LZF bytes expand to at most 264. A string that claims a higher ratio is refused before allocating. */
#define EXPANSION_MAX 88u

/* Reads the compressed and the plain length that precede a compressed string. */
static bool take_lengths(struct rdb_reader *r, uint64_t *packed, uint64_t *whole)
{
    return rdb_take_length(r, packed) && rdb_take_length(r, whole) && *packed <= r->left &&
           *whole <= *packed * EXPANSION_MAX && *whole <= RDB_TEXT_BYTES_MAX;
}

static bool take_compressed(struct rdb_reader *r, size_t len_max, struct rdb_text *text)
{
    uint64_t packed, whole;
    if (!take_lengths(r, &packed, &whole) || whole > len_max || (r->admits != NULL && !r->admits(r->ctx, whole))) {
        return false;
    }
    text->own = must_malloc(whole + 1);
    text->bytes = (struct iovec){.iov_base = text->own, .iov_len = whole};
    if (decompress(r, r->at + packed, text->own, whole) != whole) {
        rdb_text_free(text);
        return false;
    }
    r->at += packed;
    r->left -= packed;
    return true;
}

void rdb_text_integer(struct rdb_text *text, int64_t value)
{
    text->bytes = (struct iovec){.iov_base = text->digits, .iov_len = number_format_integer(value, text->digits)};
}

bool rdb_take_text(struct rdb_reader *r, size_t len_max, struct rdb_text *text)
{
    uint64_t value;
    bool special;
    text->own = NULL;
    if (!take_length(r, &value, &special)) {
        return false;
    }
    if (special && value <= SPECIAL_INT32) {
        const unsigned n = 1u << value;
        if (!rdb_take_number(r, n, &value)) {
            return false;
        }
        rdb_text_integer(text, rdb_signed(value, n));
        return true;
    }
    if (special) {
        return value == SPECIAL_COMPRESSED && take_compressed(r, len_max, text);
    }
    if (value > r->left || value > len_max) {
        return false;
    }
    text->bytes = (struct iovec){.iov_base = (void *)(uintptr_t)r->at, .iov_len = value};
    r->at += value;
    r->left -= value;
    return true;
}

void rdb_text_free(struct rdb_text *text)
{
    free(text->own);
    text->own = NULL;
}

bool rdb_skip_text(struct rdb_reader *r, uint64_t *length, bool *compressed)
{
    uint64_t packed;
    bool special;
    *compressed = false;
    if (!take_length(r, &packed, &special)) {
        return false;
    }
    *length = packed;
    if (special && packed == SPECIAL_COMPRESSED) {
        *compressed = true;
        if (!take_lengths(r, &packed, length)) {
            return false;
        }
    } else if (special) {
        if (packed > SPECIAL_INT32) {
            return false;
        }
        packed = (uint64_t)1 << packed;
        *length = NUMBER_INTEGER_BYTES_MAX;
    }
    if (packed > r->left) {
        return false;
    }
    r->at += packed;
    r->left -= packed;
    return true;
}

size_t rdb_peek_text(const struct rdb_reader *reader, uint8_t *to, size_t max)
{
    struct rdb_reader r = {.at = reader->at, .left = reader->left};
    uint64_t packed, whole;
    bool special;
    if (!take_length(&r, &packed, &special) || (special && packed != SPECIAL_COMPRESSED)) {
        return 0;
    }
    if (special) {
        const size_t len = take_lengths(&r, &packed, &whole) ? decompress(&r, r.at + packed, to, max) : MALFORMED;
        return len == MALFORMED ? 0 : len < max ? len : max;
    }
    const size_t len = packed < r.left ? packed : r.left;
    memcpy(to, r.at, len < max ? len : max);
    return len < max ? len : max;
}
