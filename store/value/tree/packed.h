/* Inside store/: runs of elements, side by side in memory. Small collections are one run, and so is each leaf of the
 * tree that holds a large one. An element is a string of bytes that its type encodes. Before it stands its length: 7
 * bits a byte, the lowest first, bit 7 set in all bytes but the last. Snapshots hold runs in this form
 * (docs/internals/FORMATS.md, section Collections). Pure. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_PACKED_H
#define LOCKSTEP_STORE_VALUE_TREE_PACKED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Most elements of a run. */
#define PACKED_ELEMENTS_MAX 128u
/* Longest length in front of an element. */
#define PACKED_LENGTH_BYTES_MAX 5u

/* Returns the size of `length` as a varint. */
static inline size_t packed_length_bytes(size_t length)
{
    size_t n = 1;
    for (; length > 127; length >>= 7) {
        n++;
    }
    return n;
}

/* Writes a length as a varint, and returns the end. */
static inline uint8_t *packed_length_write(uint8_t *to, size_t length)
{
    for (; length > 127; length >>= 7) {
        *to++ = (uint8_t)(length | 128);
    }
    *to++ = (uint8_t)length;
    return to;
}

static inline const uint8_t *packed_length_read(const uint8_t *from, size_t *length)
{
    size_t value = *from & 127;
    for (unsigned shift = 7; *from++ > 127; shift += 7) {
        value |= (size_t)(*from & 127) << shift;
    }
    *length = value;
    return from;
}

/* Reads the length-prefixed element at `from`. Returns the start of the next one. */
static inline const uint8_t *packed_read(const uint8_t *from, struct iovec *element)
{
    from = packed_length_read(from, &element->iov_len);
    element->iov_base = (void *)(uintptr_t)from;
    return from + element->iov_len;
}

/* As packed_length_read, for bytes that may be damaged: NULL if no valid length ends before `end`. */
static inline const uint8_t *packed_length_check(const uint8_t *from, const uint8_t *end, size_t *length)
{
    const uint8_t *begin = from;
    *length = 0;
    for (unsigned shift = 0; from < end && shift < 35; shift += 7) {
        *length |= (size_t)(*from & 127) << shift;
        if (*from++ < 128) {
            return from[-1] == 0 && from - begin > 1 ? NULL : from;
        }
    }
    return NULL;
}

#endif
