/* Inside store/merge/: a growable byte buffer, and the fields that all formats of merging share
 * (docs/internals/FORMATS.md, section Merge prefixes). Ends the process when memory is exhausted. */
#ifndef LOCKSTEP_STORE_MERGE_BUFFER_H
#define LOCKSTEP_STORE_MERGE_BUFFER_H

#include "store/value/fields.h"

#define ORIGIN_BYTES 4u
#define TIMESTAMP_BYTES 7u

/* A zeroed struct is empty. */
struct buffer {
    uint8_t *data;
    size_t len, capacity;
};

void buffer_fini(struct buffer *buffer);
void buffer_grow(struct buffer *buffer, size_t more);
/* Empties the buffer, but keeps a moderate amount of its memory. */
void buffer_clear(struct buffer *buffer);

/* Returns space for `more` bytes at the end of the buffer. The caller then increases `len`. */
static inline uint8_t *buffer_tail_space(struct buffer *buffer, size_t more)
{
    if (buffer->capacity - buffer->len <= more) {
        buffer_grow(buffer, more);
    }
    return buffer->data + buffer->len;
}

static inline struct iovec buffer_bytes(const struct buffer *buffer)
{
    return (struct iovec){.iov_base = buffer->data, .iov_len = buffer->len};
}

/* `bytes` must not point into the buffer. */
static inline void buffer_add(struct buffer *buffer, struct iovec bytes)
{
    uint8_t *to = buffer_tail_space(buffer, bytes.iov_len);
    if (bytes.iov_len > 0) {
        memcpy(to, bytes.iov_base, bytes.iov_len);
    }
    buffer->len += bytes.iov_len;
}

/* Appends the lowest `n` bytes of `value`, little-endian. */
static inline void buffer_add_fixed(struct buffer *buffer, uint64_t value, unsigned n)
{
    memcpy(buffer_tail_space(buffer, sizeof value), &value, sizeof value);
    buffer->len += n;
}

static inline void buffer_add_number(struct buffer *buffer, uint64_t number)
{
    uint8_t *to = buffer_tail_space(buffer, NUMBER_BYTES_MAX);
    buffer->len += (size_t)(put_number(to, number) - to);
}

/* Appends `text`, prefixed with its length. */
static inline void buffer_add_text(struct buffer *buffer, struct iovec text)
{
    buffer_add_number(buffer, text.iov_len);
    buffer_add(buffer, text);
}

static inline struct reader reader_of(struct iovec bytes)
{
    const uint8_t *at = bytes.iov_len > 0 ? bytes.iov_base : (const void *)"";
    return (struct reader){at, at + bytes.iov_len, true};
}

static inline bool reader_has_more(const struct reader *r)
{
    return r->ok && r->at < r->end;
}

static inline struct iovec reader_rest(const struct reader *r)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)r->at, .iov_len = (size_t)(r->end - r->at)};
}

static inline uint64_t take_fixed(struct reader *r, unsigned n)
{
    uint64_t value = 0;
    if ((size_t)(r->end - r->at) < n) {
        r->ok = false;
        return 0;
    }
    if (n == TIMESTAMP_BYTES) { /* two overlapping loads: assembling three parts in memory stalls the CPU */
        uint32_t low, high;
        memcpy(&low, r->at, sizeof low);
        memcpy(&high, r->at + 3, sizeof high);
        value = low | (uint64_t)high << 24;
    } else {
        memcpy(&value, r->at, n);
    }
    r->at += n;
    return value;
}

/* Reads an origin. The value 0 is malformed, and clears `r->ok`. */
static inline uint32_t take_origin(struct reader *r)
{
    const uint32_t origin = (uint32_t)take_fixed(r, ORIGIN_BYTES);
    r->ok = r->ok && origin != 0;
    return origin;
}

#endif
