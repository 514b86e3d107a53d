/* Redis keeps small collections as one text, and writes them to RDB files as they are:
 *
 *   zipmap    number of fields (1 byte), names and values in turn, 255
 *   ziplist   bytes (4), offset of the last entry (4), number of entries (2), entries, 255
 *   listpack  bytes (4), number of entries (2), entries, 255
 *   intset    width of an integer (4), their number (4), the integers
 *
 * All numbers have their lowest byte first, unless said otherwise. */
#include <assert.h>

#include "base/number.h"
#include "store/rdb/types.h"

#define END 255u

/* Loads a big-endian number of `n` bytes. */
static uint64_t load_reverse(const uint8_t *from, unsigned n)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < n; i++) {
        value = value << 8 | from[i];
    }
    return value;
}

bool rdb_packed_open(struct rdb_packed *packed, enum rdb_packing packing, struct iovec bytes)
{
    static const uint8_t heads[] = {
        [RDB_ZIPMAP] = 1, [RDB_ZIPLIST] = 10, [RDB_LISTPACK] = RDB_LISTPACK_HEAD, [RDB_INTSET] = 8};
    const size_t head = heads[packing], len = bytes.iov_len;
    const uint8_t *from = bytes.iov_base;
    if (len < head + (packing != RDB_INTSET)) {
        return false;
    }
    *packed = (struct rdb_packed){.at = from + head, .end = from + len};
    if (packing == RDB_INTSET) {
        packed->width = (unsigned)le_get(from, 4);
        return (packed->width == 2 || packed->width == 4 || packed->width == 8) &&
               le_get(from + 4, 4) * packed->width == len - head;
    }
    packed->end--;
    return *packed->end == END && (packing == RDB_ZIPMAP || le_get(from, 4) == len);
}

/* Consumes `n` bytes. Returns NULL if fewer are left. */
static const uint8_t *take(struct rdb_packed *packed, uint64_t n)
{
    const uint8_t *at = packed->at;
    if (n > (uint64_t)(packed->end - at)) {
        return NULL;
    }
    packed->at += n;
    return at;
}

static bool take_bytes(struct rdb_packed *packed, uint64_t n, struct rdb_text *text)
{
    const uint8_t *at = take(packed, n);
    text->bytes = (struct iovec){.iov_base = (void *)(uintptr_t)at, .iov_len = n};
    return at != NULL;
}

static bool take_integer(struct rdb_packed *packed, unsigned width, struct rdb_text *text)
{
    const uint8_t *at = take(packed, width);
    assert(width >= 1 && width <= 8);
    if (at != NULL) {
        rdb_text_integer(text, rdb_signed(le_get(at, width), width));
    }
    return at != NULL;
}

/* Reads a zipmap string. Its length precedes it, as one byte, or as 254 and 4 bytes if it is long. A value's length is
 * followed by the number of unused bytes after the value. */
static bool take_zipmap(struct rdb_packed *packed, struct rdb_text *text)
{
    const bool is_value = packed->width;
    const uint8_t *at = take(packed, 1);
    uint64_t len = at != NULL ? *at : END;
    if (len == 254) {
        at = take(packed, 4);
        len = at != NULL ? le_get(at, 4) : END;
    } else if (len == END) {
        return false;
    }
    packed->width = !is_value;
    const uint8_t *unused = is_value ? take(packed, 1) : NULL;
    return at != NULL && (!is_value || unused != NULL) && take_bytes(packed, len, text) &&
           (!is_value || take(packed, *unused) != NULL);
}

/* Reads a ziplist entry, which begins with the length of the previous one, in 1 or 5 bytes. */
static bool take_ziplist(struct rdb_packed *packed, struct rdb_text *text)
{
    const uint8_t *previous = take(packed, 1);
    if (previous == NULL || (*previous == 254 && take(packed, 4) == NULL)) {
        return false;
    }
    const uint8_t *at = take(packed, 1), *more;
    if (at == NULL) {
        return false;
    }
    switch (*at >> 6) {
    case 0:
        return take_bytes(packed, *at, text);
    case 1:
        more = take(packed, 1);
        return more != NULL && take_bytes(packed, (*at & 63u) << 8 | *more, text);
    case 2:
        more = take(packed, 4);
        return more != NULL && take_bytes(packed, load_reverse(more, 4), text);
    default:
        break;
    }
    if (*at > 0xF0 && *at < 0xFE) {
        rdb_text_integer(text, (*at & 15) - 1);
        return true;
    }
    const unsigned width = *at == 0xFE ? 1 : *at == 0xC0 ? 2 : *at == 0xF0 ? 3 : *at == 0xD0 ? 4 : *at == 0xE0 ? 8 : 0;
    return width > 0 && take_integer(packed, width, text);
}

/* A listpack entry is followed by its length, with 7 bits per byte. These are the bounds of redis-server 7.0. */
unsigned rdb_listpack_length_bytes(size_t entry)
{
    return entry <= 127 ? 1 : entry < 16383 ? 2 : entry < 2097151 ? 3 : entry < 268435455 ? 4 : 5;
}

static bool take_listpack_entry(struct rdb_packed *packed, struct rdb_text *text)
{
    static const uint8_t widths[] = {2, 3, 4, 8}; /* bytes of the integer encodings 0xF1 to 0xF4 */
    const uint8_t *at = take(packed, 1), *more;
    if (at == NULL) {
        return false;
    }
    if (*at < 0x80) {
        rdb_text_integer(text, *at);
        return true;
    }
    if (*at < 0xC0) {
        return take_bytes(packed, *at & 63u, text);
    }
    if (*at < 0xF0) {
        more = take(packed, 1);
        if (more == NULL) {
            return false;
        }
        if (*at >= 0xE0) {
            return take_bytes(packed, (*at & 15u) << 8 | *more, text);
        }
        const int integer = (*at & 31) << 8 | *more;
        rdb_text_integer(text, integer < 4096 ? integer : integer - 8192);
        return true;
    }
    if (*at == 0xF0) {
        more = take(packed, 4);
        return more != NULL && take_bytes(packed, le_get(more, 4), text);
    }
    return *at <= 0xF4 && take_integer(packed, widths[*at - 0xF1], text);
}

static bool take_listpack(struct rdb_packed *packed, struct rdb_text *text)
{
    const uint8_t *begin = packed->at;
    if (!take_listpack_entry(packed, text)) {
        return false;
    }
    /* Valkey writes 16383 in two bytes, and Redis in three, the first of which is 0. */
    const size_t entry = (size_t)(packed->at - begin);
    unsigned n = rdb_listpack_length_bytes(entry);
    if (n > 2 && packed->at < packed->end && *packed->at != 0 && rdb_listpack_length_bytes(entry - 1) < n) {
        n--;
    }
    return take(packed, n) != NULL;
}

enum rdb_next rdb_packed_next(struct rdb_packed *packed, enum rdb_packing packing, struct rdb_text *text)
{
    if (packed->at == packed->end) {
        return RDB_END;
    }
    const bool ok = packing == RDB_ZIPMAP     ? take_zipmap(packed, text)
                    : packing == RDB_ZIPLIST  ? take_ziplist(packed, text)
                    : packing == RDB_LISTPACK ? take_listpack(packed, text)
                                              : take_integer(packed, packed->width, text);
    return ok ? RDB_ELEMENT : RDB_MALFORMED;
}
