#include "store/entry/expansion.h"

#include <assert.h>
#include <stdlib.h>

#include "base/swappable.h"
#include "store/entry/format.h"
#include "store/value/compressed.h"

struct source {
    uintptr_t plain;
    struct iovec compressed;
};

struct expansion {
    uint8_t *record; /* the expanded record, which is stored after `sources` */
    size_t n;
    struct source sources[]; /* in the order of the arguments */
};

/* Reads the argument at `*at`, and advances past it. Returns true if it is compressed. */
static bool take_argument(const uint8_t **at, struct iovec *argument)
{
    const uint32_t word = entry_load32(*at);

    *argument = (struct iovec){(uint8_t *)(uintptr_t)*at + ARGUMENT_HEADER_BYTES, word & ~ARGUMENT_IS_COMPRESSED};
    *at += ARGUMENT_HEADER_BYTES + argument->iov_len;
    return (word & ARGUMENT_IS_COMPRESSED) != 0;
}

/* Sets `*plain_bytes` to the record's expanded size, and returns the number of compressed arguments. */
static size_t measure(const uint8_t *record, size_t *plain_bytes)
{
    size_t n = 0;

    *plain_bytes = entry_load32(record);
    for (const uint8_t *at = record_commands(record); at < record + entry_load32(record);) {
        const uint8_t *end = at + entry_load32(at);
        struct iovec argument;
        for (at += RECORD_HEADER_BYTES; at < end;) {
            if (take_argument(&at, &argument)) {
                *plain_bytes += compressed_plain_len(argument) - argument.iov_len;
                n++;
            }
        }
    }
    return n;
}

static uint8_t *expand_command_cb(void *ctx, uint8_t *to, const uint8_t *command)
{
    struct expansion *expansion = ctx;
    struct iovec argument;

    for (const uint8_t *at = command + RECORD_HEADER_BYTES; at < command + entry_load32(command);) {
        if (!take_argument(&at, &argument)) {
            to = entry_put_argument(to, argument);
            continue;
        }
        to = entry_store32(to, (uint32_t)compressed_plain_len(argument));
        compressed_expand(to, argument);
        expansion->sources[expansion->n++] = (struct source){(uintptr_t)to, argument};
        to += compressed_plain_len(argument);
    }
    return to;
}

bool expansion_new(const uint8_t *record, struct expansion **expansion)
{
    size_t bytes;
    const size_t n = measure(record, &bytes);
    struct expansion *made = n > 0 ? swappable_malloc(sizeof *made + n * sizeof *made->sources + bytes) : NULL;

    *expansion = made;
    if (made == NULL) {
        return n == 0;
    }
    made->record = (uint8_t *)(made->sources + n);
    made->n = 0;
    const uint8_t *end = record_rewrite(made->record, record, expand_command_cb, made);
    assert(end == made->record + bytes);
    return true;
}

const uint8_t *expansion_record(const struct expansion *expansion)
{
    return expansion->record;
}

static int compare_cb(const void *a, const void *b)
{
    const struct source *left = a, *right = b;

    return (left->plain > right->plain) - (left->plain < right->plain);
}

struct iovec expansion_source(const struct expansion *expansion, struct iovec value)
{
    const struct source wanted = {.plain = (uintptr_t)value.iov_base};
    const struct source *found = bsearch(&wanted, expansion->sources, expansion->n, sizeof wanted, compare_cb);

    return found != NULL && compressed_plain_len(found->compressed) == value.iov_len ? found->compressed
                                                                                     : (struct iovec){0};
}
