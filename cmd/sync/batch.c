#include "cmd/sync/batch.h"

#include <assert.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/sync/text.h"

#define BLOCK_BYTES ((size_t)256 * 1024)
#define ITEM_BYTES 32u

struct batch_block {
    struct batch_block *next;
    size_t used, capacity;
    alignas(struct change_field) uint8_t bytes[];
};

void *allocated(void *memory)
{
    if (memory == NULL) {
        fputs("lockstep-sync: out of memory; nothing is lost, start it again with more\n", stderr);
        _Exit(EXIT_FAILURE);
    }
    return memory;
}

struct iovec fields_find(const struct change_field *fields, unsigned n, const char *name)
{
    for (unsigned i = 0; i < n; i++) {
        if (text_is(fields[i].name, name)) {
            return fields[i].value;
        }
    }
    return (struct iovec){0};
}

static void *take(struct batch *batch, size_t len)
{
    const size_t align = alignof(struct change_field), bytes = (len + align - 1) / align * align;
    struct batch_block *block = batch->blocks;

    if (block == NULL || block->capacity - block->used < bytes) {
        const size_t capacity = bytes > BLOCK_BYTES ? bytes : BLOCK_BYTES;
        block = allocated(malloc(sizeof *block + capacity));
        *block = (struct batch_block){.next = batch->blocks, .capacity = capacity};
        batch->blocks = block;
    }
    block->used += bytes;
    return block->bytes + block->used - bytes;
}

static struct iovec copy(struct batch *batch, struct iovec bytes)
{
    if (bytes.iov_base != NULL) {
        bytes.iov_base = memcpy(take(batch, bytes.iov_len), bytes.iov_base, bytes.iov_len);
    }
    return bytes;
}

static size_t bytes_of(const struct change *change)
{
    size_t bytes = change->key.iov_len + change->value.iov_len + (size_t)2 * ITEM_BYTES;

    for (unsigned i = 0; i < change->n_fields; i++) {
        bytes += change->fields[i].name.iov_len + change->fields[i].value.iov_len + (size_t)2 * ITEM_BYTES;
    }
    return bytes;
}

void batch_add(struct batch *batch, const struct change *change)
{
    struct change_field *fields = take(batch, change->n_fields * sizeof *fields);

    if (batch->n == batch->capacity) {
        batch->capacity = batch->capacity == 0 ? 256 : 2 * batch->capacity;
        batch->changes = allocated(realloc(batch->changes, batch->capacity * sizeof *batch->changes));
    }
    for (unsigned i = 0; i < change->n_fields; i++) {
        fields[i].name = copy(batch, change->fields[i].name);
        fields[i].value = copy(batch, change->fields[i].value);
    }
    struct change *added = &batch->changes[batch->n++];
    *added = *change;
    added->key = copy(batch, change->key);
    added->value = copy(batch, change->value);
    added->fields = fields;
    added->place = batch->n;
    batch->bytes += bytes_of(change);
}

void batch_set_position(struct batch *batch, const char *position)
{
    free(batch->position);
    batch->position = allocated(strdup(position));
}

void batch_truncate(struct batch *batch, size_t n)
{
    assert(n <= batch->n);
    while (batch->n > n) {
        batch->bytes -= bytes_of(&batch->changes[--batch->n]);
    }
}

static int compare_cb(const void *one, const void *other)
{
    const struct change *a = one, *b = other;
    const size_t len = a->key.iov_len < b->key.iov_len ? a->key.iov_len : b->key.iov_len;
    const int order = memcmp(a->key.iov_base, b->key.iov_base, len);

    if (order != 0 || a->key.iov_len != b->key.iov_len) {
        return order != 0 ? order : a->key.iov_len < b->key.iov_len ? -1 : 1;
    }
    return a->place < b->place ? -1 : a->place > b->place;
}

struct change *batch_sorted(const struct batch *batch)
{
    struct change *sorted = allocated(calloc(batch->n + 1, sizeof *sorted));

    for (size_t i = 0; i < batch->n; i++) {
        sorted[i] = batch->changes[i];
    }
    qsort(sorted, batch->n, sizeof *sorted, compare_cb);
    return sorted;
}

void batch_clear(struct batch *batch)
{
    while (batch->blocks != NULL) {
        struct batch_block *next = batch->blocks->next;
        free(batch->blocks);
        batch->blocks = next;
    }
    free(batch->position);
    *batch = (struct batch){.changes = batch->changes, .capacity = batch->capacity};
}

void batch_fini(struct batch *batch)
{
    batch_clear(batch);
    free(batch->changes);
    *batch = (struct batch){0};
}
