#include "store/search/arena.h"

#include <stdlib.h>
#include <string.h>

#include "store/keyspace/shortage/exhausted.h"

#define BLOCK_BYTES 4000u

struct arena_block {
    struct arena_block *older;
    char bytes[];
};

void *arena_try_alloc(struct arena *arena, size_t bytes)
{
    bytes = (bytes + 7) / 8 * 8;
    if (arena->newest == NULL || bytes > arena->left) {
        const size_t size = bytes > BLOCK_BYTES ? bytes : BLOCK_BYTES;
        struct arena_block *block = malloc(sizeof *block + size);
        if (block == NULL) {
            return NULL;
        }
        arena->left = size;
        block->older = arena->newest;
        arena->newest = block;
    }
    arena->left -= bytes;
    return memset(arena->newest->bytes + arena->left, 0, bytes);
}

void *arena_alloc(struct arena *arena, size_t bytes)
{
    void *memory = arena_try_alloc(arena, bytes);
    if (memory == NULL) {
        memory_exhausted(bytes);
    }
    return memory;
}

struct iovec arena_copy(struct arena *arena, struct iovec bytes)
{
    void *copy = arena_alloc(arena, bytes.iov_len + 1);
    if (bytes.iov_len > 0) {
        memcpy(copy, bytes.iov_base, bytes.iov_len);
    }
    return (struct iovec){copy, bytes.iov_len};
}

void arena_fini(struct arena *arena)
{
    while (arena->newest != NULL) {
        struct arena_block *block = arena->newest;
        arena->newest = block->older;
        free(block);
    }
}
