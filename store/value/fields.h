/* Inside store/value/: numbers and texts side by side in an element. The readers accept damaged bytes. Pure. */
#ifndef LOCKSTEP_STORE_VALUE_FIELDS_H
#define LOCKSTEP_STORE_VALUE_FIELDS_H

#include <string.h>

#include "store/value/tree/packed.h"

#define NUMBER_BYTES_MAX 10u

/* Writes a varint: 7 bits a byte, the lowest first, like the lengths of elements. */
static inline uint8_t *put_number(uint8_t *to, uint64_t number)
{
    for (; number > 127; number >>= 7) {
        *to++ = (uint8_t)(number | 128);
    }
    *to++ = (uint8_t)number;
    return to;
}

/* Writes a zigzag varint, so small numbers of either sign are short: 0, -1, 1, -2 become 0, 1, 2, 3. */
static inline uint8_t *put_signed(uint8_t *to, int64_t number)
{
    return put_number(to, (uint64_t)number << 1 ^ (number < 0 ? UINT64_MAX : 0));
}

static inline uint8_t *put_text(uint8_t *to, struct iovec text)
{
    to = packed_length_write(to, text.iov_len);
    if (text.iov_len > 0) {
        memcpy(to, text.iov_base, text.iov_len);
    }
    return to + text.iov_len;
}

/* A reader of fields. `ok` becomes false at the first invalid field, and stays so. */
struct reader {
    const uint8_t *at, *end;
    bool ok;
};

/* Returns a reader that starts after the element's first byte. */
static inline struct reader read_from(struct iovec element)
{
    const uint8_t *at = element.iov_base;
    return (struct reader){at + 1, at + element.iov_len, true};
}

static inline uint64_t take_number(struct reader *r)
{
    uint64_t number = 0;
    for (unsigned shift = 0; r->at < r->end && shift < 64; shift += 7) {
        const uint8_t byte = *r->at++;
        number |= (uint64_t)(byte & 127) << shift;
        if (byte < 128) {
            r->ok = r->ok && (byte > 0 || shift == 0) && (shift < 63 || byte == 1);
            return number;
        }
    }
    r->ok = false;
    return 0;
}

static inline int64_t take_signed(struct reader *r)
{
    const uint64_t number = take_number(r);
    return (int64_t)(number >> 1 ^ (number & 1 ? UINT64_MAX : 0));
}

static inline struct iovec take_text(struct reader *r, size_t most)
{
    size_t len = 0;
    const uint8_t *at = packed_length_check(r->at, r->end, &len);
    if (at == NULL || len > most || len > (size_t)(r->end - at)) {
        r->ok = false;
        return (struct iovec){0};
    }
    r->at = at + len;
    return (struct iovec){(void *)(uintptr_t)at, len};
}

#endif
