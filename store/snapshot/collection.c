#include "store/snapshot/collection.h"

#include <stdlib.h>
#include <string.h>

#include "store/entry/allocate.h"
#include "store/entry/format.h"

#define COUNT_BYTES 8u
/* The size limit of one element: two strings, and what its type adds. */
#define ELEMENT_BYTES_MAX (2 * (size_t)STORE_VALUE_BYTES_MAX + 64)

void collection_reader_init(struct collection_reader *r, struct nodes *nodes, enum keyspace_type type)
{
    const struct value_type *value_type = value_type_of(type);
    *r = (struct collection_reader){.nodes = nodes, .type = value_type, .large = large_new(nodes, value_type)};
}

void collection_reader_fini(struct collection_reader *r)
{
    free(r->held);
    r->held = NULL;
}

/* Returns the size of the count or element that begins here, or 0 if it is damaged. A result above `len` means that
 * more bytes are needed, and the size may still change. */
static size_t unit_bytes(const struct collection_reader *r, const uint8_t *from, size_t len)
{
    size_t element;
    if (!r->counted) {
        return COUNT_BYTES;
    }
    const uint8_t *at = len > 0 ? packed_length_check(from, from + len, &element) : NULL;
    if (at == NULL) {
        return len < PACKED_LENGTH_BYTES_MAX ? len + 1 : 0;
    }
    return element <= ELEMENT_BYTES_MAX ? (size_t)(at - from) + element : 0;
}

static void refuse(struct collection_reader *r, const char *error)
{
    r->error = error;
    r->left = 0;
}

static void unit_read(struct collection_reader *r, const uint8_t *from)
{
    struct iovec element;
    if (!r->counted) {
        r->counted = true;
        r->left = entry_load64(from);
        if (r->left == 0) {
            refuse(r, "a large collection is empty");
        }
        return;
    }
    packed_read(from, &element);
    if (!r->type->valid(element) || !large_append(r->nodes, r->type, r->large, element)) {
        refuse(r, "an element of a collection is not valid, or not in its place");
        return;
    }
    r->left--;
}

/* Append input to the partly buffered count or element. Returns the bytes consumed. */
static size_t held_feed(struct collection_reader *r, const uint8_t *data, size_t len)
{
    const size_t unit = unit_bytes(r, r->held, r->n_held);
    if (unit == 0) {
        refuse(r, "the length of an element is not valid");
        return 0;
    }
    const size_t n = unit - r->n_held < len ? unit - r->n_held : len;
    if (r->n_held + n > r->capacity) {
        r->capacity = 2 * (r->n_held + n);
        r->held = must_realloc(r->held, r->capacity);
    }
    memcpy(r->held + r->n_held, data, n);
    r->n_held += n;
    if (unit_bytes(r, r->held, r->n_held) == r->n_held) {
        unit_read(r, r->held);
        r->n_held = 0;
    }
    return n;
}

bool collection_reader_feed(struct collection_reader *r, const uint8_t *data, size_t len, size_t *taken)
{
    size_t at = 0;
    while (at < len && (!r->counted || r->left > 0)) {
        const size_t unit = r->n_held > 0 ? SIZE_MAX : unit_bytes(r, data + at, len - at);
        if (unit != 0 && unit <= len - at) {
            unit_read(r, data + at);
            at += unit;
        } else {
            at += held_feed(r, data + at, len - at);
        }
    }
    while (r->type->order.mark == NULL && tree_update_sums(&r->large->tree) > 0) {
    }
    *taken = at;
    return r->counted && r->left == 0;
}

bool collection_small_ok(struct iovec bytes, enum keyspace_type type)
{
    const struct value_type *row = value_type_of(type);
    const uint8_t *at = bytes.iov_base, *end = at + bytes.iov_len;
    if (bytes.iov_len == 0 || bytes.iov_len - 1 > VALUE_SMALL_BYTES || at[0] == 0) {
        return false;
    }
    const bool timed = *at & VALUE_SMALL_TIMED;
    bool found_timed = false;
    for (unsigned left = *at++ & VALUE_SMALL_ELEMENTS; left > 0; left--) {
        struct iovec element;
        at = packed_length_check(at, end, &element.iov_len);
        if (at == NULL || element.iov_len > (size_t)(end - at)) {
            return false;
        }
        element.iov_base = (void *)(uintptr_t)at;
        if (!row->valid(element)) {
            return false;
        }
        found_timed = found_timed || (row->timed != NULL && row->timed(element));
        at += element.iov_len;
    }
    return at == end && timed == found_timed;
}
