/* Inside store/value/: how the elements of streams are laid out (docs/internals/FORMATS.md, section Collections), and
 * how to find them. An element is its kind, the number of its section, if the kind has sections, and then what this
 * kind holds. Numbers are in big-endian order. */
#ifndef LOCKSTEP_STORE_VALUE_STREAM_STREAM_ELEMENT_H
#define LOCKSTEP_STORE_VALUE_STREAM_STREAM_ELEMENT_H

#include <endian.h>
#include <string.h>

#include "store/value/stream/stream.h"

#define STREAM_NUMBER_BYTES 6u /* the size of the number of a group, consumer or producer */
#define STREAM_ID_BYTES 16u
#define STREAM_SECTION_BYTES (1 + STREAM_NUMBER_BYTES)

/* Read and write a big-endian number of `n` bytes, at most 8. The writer returns the end. Inline, since `n` is mostly a
 * constant: then a copy is one or two instructions. */
static inline uint64_t stream_number_read(const uint8_t *from, unsigned n)
{
    uint64_t bytes = 0;
    memcpy((uint8_t *)&bytes + sizeof bytes - n, from, n);
    return be64toh(bytes);
}

static inline uint8_t *stream_number_write(uint8_t *to, uint64_t number, unsigned n)
{
    number = htobe64(number);
    memcpy(to, (uint8_t *)&number + sizeof number - n, n);
    return to + n;
}

static inline struct stream_id stream_id_read(const uint8_t *from)
{
    return (struct stream_id){stream_number_read(from, 8), stream_number_read(from + 8, 8)};
}

static inline uint8_t *stream_id_write(uint8_t *to, struct stream_id id)
{
    return stream_number_write(stream_number_write(to, id.ms, 8), id.seq, 8);
}

#define STREAM_RANKS 16u
/* The rank of a kind in the order of elements, below STREAM_RANKS. */
static inline uint64_t stream_kind_rank(unsigned kind)
{
    return kind == STREAM_ENTRY ? STREAM_RANKS - 1 : kind;
}

static inline uint8_t *stream_section_write(uint8_t *to, enum stream_kind kind, uint64_t section)
{
    *to = (uint8_t)kind;
    return stream_number_write(to + 1, section, STREAM_NUMBER_BYTES);
}

/* Puts `cursor` on the first element that does not come before the one with this label: an id, a name, or nothing.
 * Returns true if the element has exactly this label. */
bool stream_find(const struct value *stream, enum stream_kind kind, uint64_t section, struct iovec label,
                 struct cursor *cursor);
/* True if `cursor` is on an element of this kind and section. */
bool stream_is_in(const struct cursor *cursor, enum stream_kind kind, uint64_t section);
/* Inserts an element in order, or replaces the equal one. The name may be empty. */
void stream_put(struct value_change *stream, const uint8_t *head, size_t head_bytes, struct iovec name);
/* These remove the element with this label or id. They return false if there is none. */
bool stream_remove(struct value_change *stream, enum stream_kind kind, uint64_t section, struct iovec label);
bool stream_remove_id(struct value_change *stream, enum stream_kind kind, uint64_t section, struct stream_id id);

#endif
