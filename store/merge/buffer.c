#include "store/merge/buffer.h"

#include <stdlib.h>

#include "store/entry/allocate.h"

#define BYTES_KEPT ((size_t)1024 * 1024)

void buffer_fini(struct buffer *buffer)
{
    free(buffer->data);
    *buffer = (struct buffer){0};
}

/* A large value passes through several buffers on its way to another group, and no limit counts them. */
void buffer_grow(struct buffer *buffer, size_t more)
{
    buffer->capacity = buffer->len + buffer->len / 2 + more + 256;
    uint8_t *swapped = swappable_mapped(buffer->capacity);
    if (swapped == NULL) {
        buffer->data = must_realloc(buffer->data, buffer->capacity);
        return;
    }
    if (buffer->len > 0) {
        memcpy(swapped, buffer->data, buffer->len);
    }
    free(buffer->data);
    buffer->data = swapped;
}

void buffer_clear(struct buffer *buffer)
{
    buffer->len = 0;
    if (buffer->capacity > BYTES_KEPT) {
        buffer_fini(buffer);
    }
}
