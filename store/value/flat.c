#include "store/value/flat.h"

#include <assert.h>
#include <string.h>

void flat_write(const struct large *large, size_t at, struct iovec to)
{
    uint8_t *next = to.iov_base, *end = next + to.iov_len;
    struct cursor cursor;

    assert(to.iov_len > 0 && at + to.iov_len <= large->tree.bytes + 1);
    if (at == 0) {
        *next++ = 0;
    } else {
        at--;
    }
    for (bool more = tree_at(&large->tree, 0, &cursor); more && next < end; more = cursor_next_run(&cursor)) {
        const size_t skipped = at < cursor.run_bytes ? at : cursor.run_bytes, left = cursor.run_bytes - skipped;
        const size_t len = left < (size_t)(end - next) ? left : (size_t)(end - next);
        memcpy(next, cursor.run + skipped, len);
        next += len;
        at -= skipped;
    }
    assert(next == end);
}

static void append_run(struct nodes *nodes, const struct value_type *type, struct large *large, const uint8_t *at,
                       size_t len)
{
    for (const uint8_t *end = at + len; at < end;) {
        struct iovec element;
        at = packed_read(at, &element);
        const bool is_in_order = large_append(nodes, type, large, element);
        assert(is_in_order);
        (void)is_in_order;
    }
}

static struct large *with_sums(const struct value_type *type, struct large *large)
{
    while (type->order.mark == NULL && tree_update_sums(&large->tree) > 0) {
    }
    return large;
}

struct large *flat_read(struct nodes *nodes, enum keyspace_type type, struct iovec flat)
{
    struct large *large = large_new(nodes, value_type_of(type));

    append_run(nodes, value_type_of(type), large, (const uint8_t *)flat.iov_base + 1, flat.iov_len - 1);
    return with_sums(value_type_of(type), large);
}

struct large *large_clone(struct nodes *nodes, enum keyspace_type type, const struct large *large)
{
    struct large *own = large_new(nodes, value_type_of(type));
    struct cursor cursor;

    for (bool more = tree_at(&large->tree, 0, &cursor); more; more = cursor_next_run(&cursor)) {
        append_run(nodes, value_type_of(type), own, cursor.run, cursor.run_bytes);
    }
    (void)with_sums(value_type_of(type), own);
    assert(own->tree.digest == large->tree.digest);
    return own;
}
