#include "store/snapshot/shared_string.h"

#include <assert.h>
#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/digest/chunks.h"

static size_t pages_of(size_t len)
{
    return (len + DIGEST_CHUNK_BYTES - 1) / DIGEST_CHUNK_BYTES;
}

/* Returns how many of the string's bytes lie in the pages from `first` up to `end`. */
static size_t bytes_of(const struct shared_string *s, size_t first, size_t end)
{
    return (end * DIGEST_CHUNK_BYTES < s->len ? end * DIGEST_CHUNK_BYTES : s->len) - first * DIGEST_CHUNK_BYTES;
}

static uint8_t *in_block(const struct shared_string *s, size_t page)
{
    assert(!s->is_moving);
    assert(key_value(s->block).iov_len >= s->len);
    return (uint8_t *)key_value(s->block).iov_base + page * DIGEST_CHUNK_BYTES;
}

struct shared_string *shared_string_new(struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    const size_t n = pages_of(view.value_len), head_bytes = view.bytes - view.value_len;
    const size_t bytes = sizeof(struct shared_string) + n * sizeof(uint8_t *) + head_bytes;
    struct shared_string *s = must_calloc(1, bytes);
    s->block = key;
    s->len = view.value_len;
    s->head = memcpy((uint8_t *)s + bytes - head_bytes, key, head_bytes);
    return s;
}

static void pass_to(struct shared_string *s, struct memory *memory, size_t page)
{
    assert(page >= s->n_passed);
    for (; s->n_passed < page; s->n_passed++) {
        if (s->pages[s->n_passed] != NULL) {
            memory_release(memory, MEMORY_FIXED, s->pages[s->n_passed], DIGEST_CHUNK_BYTES);
        }
    }
}

void shared_string_free(struct shared_string *s, struct memory *memory)
{
    pass_to(s, memory, pages_of(s->len));
    free(s);
}

void shared_string_save(struct shared_string *s, struct memory *memory, size_t from, size_t to)
{
    const size_t end = pages_of(to < s->len ? to : s->len);
    for (size_t page = from / DIGEST_CHUNK_BYTES; page < end; page++) {
        if (page >= s->n_passed && s->pages[page] == NULL) {
            s->pages[page] = memory_alloc(memory, MEMORY_FIXED, DIGEST_CHUNK_BYTES);
            memcpy(s->pages[page], in_block(s, page), bytes_of(s, page, page + 1));
        }
    }
}

struct iovec shared_string_read(struct shared_string *s, struct memory *memory, size_t page, size_t bytes_max)
{
    size_t end = page + 1;
    pass_to(s, memory, page);
    if (s->pages[page] != NULL) {
        return (struct iovec){s->pages[page], bytes_of(s, page, end)};
    }
    while (end < pages_of(s->len) && s->pages[end] == NULL && bytes_of(s, page, end + 1) <= bytes_max) {
        end++;
    }
    return (struct iovec){in_block(s, page), bytes_of(s, page, end)};
}
