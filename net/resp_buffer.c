#include "base/array.h"
#include "base/swappable.h"
#include "net/resp.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* A cleared buffer keeps at most this much memory. */
#define KEEP_BYTES_MAX (16u * 1024)
#define FIRST_BYTES 512u

void resp_buffer_init(struct resp_buffer *b)
{
    memset(b, 0, sizeof(*b));
}

void resp_buffer_fini(struct resp_buffer *b)
{
    free(b->data);
    memset(b, 0, sizeof(*b));
}

static char *grow(struct resp_buffer *b, size_t len, bool is_swappable)
{
    assert(b->len <= b->capacity && (b->data != NULL || b->capacity == 0));
    if (b->failed || len > SIZE_MAX / 4 - b->len) {
        b->failed = true;
        return NULL;
    }
    if (b->capacity - b->len >= len) {
        return b->data + b->len;
    }
    if (b->max != 0 && b->len + len > b->max) {
        b->failed = true;
        b->full = true;
        return NULL;
    }
    const size_t capacity = refusable_capacity(b->capacity < FIRST_BYTES ? FIRST_BYTES : b->capacity, b->len + len);
    char *data =
        is_swappable ? swappable_realloc(b->data, b->len, capacity) : refusable_realloc(b->data, b->len, capacity);
    if (data == NULL) {
        b->failed = true;
        return NULL;
    }
    b->data = data;
    b->capacity = capacity;
    return b->data + b->len;
}

char *resp_buffer_grow(struct resp_buffer *b, size_t len)
{
    return grow(b, len, false);
}

char *resp_buffer_reserve_swappable(struct resp_buffer *b, size_t len)
{
    return b->capacity - b->len >= len ? resp_buffer_reserve(b, len) : grow(b, len, true);
}

void resp_buffer_append_swappable(struct resp_buffer *b, const void *data, size_t len)
{
    if (len > 0 && resp_buffer_reserve_swappable(b, len) != NULL) {
        resp_buffer_append(b, data, len);
    }
}

void resp_buffer_append(struct resp_buffer *b, const void *data, size_t len)
{
    if (len == 0) {
        return;
    }
    char *to = resp_buffer_reserve(b, len);
    if (to == NULL) {
        return;
    }
    memcpy(to, data, len);
    b->len += len;
}

void resp_buffer_append_text(struct resp_buffer *b, const char *text)
{
    resp_buffer_append(b, text, strlen(text));
}

void resp_buffer_move_back(struct resp_buffer *b, size_t from, size_t to)
{
    char head[RESP_HEAD_MAX];
    if (b->failed) {
        return;
    }
    assert(to <= from);
    assert(from <= b->len);
    const size_t len = b->len - from;
    assert(len <= sizeof head);
    if (len == 0) {
        return;
    }
    memcpy(head, b->data + from, len);
    memmove(b->data + to + len, b->data + to, from - to);
    memcpy(b->data + to, head, len);
}

void resp_buffer_clear(struct resp_buffer *b)
{
    if (b->capacity > KEEP_BYTES_MAX) {
        resp_buffer_fini(b);
        return;
    }
    b->len = 0;
    b->max = 0;
    b->failed = false;
    b->full = false;
}

void resp_buffer_truncate(struct resp_buffer *b, size_t len)
{
    assert(len <= b->len);
    b->len = len;
    (void)ARRAY_RESIZE(b->data, b->capacity, len + FIRST_BYTES);
}

void resp_buffer_append_number(struct resp_buffer *buffer, uint64_t number)
{
    char digits[20];
    size_t at = sizeof digits;

    do {
        digits[--at] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    resp_buffer_append(buffer, digits + at, sizeof digits - at);
}
