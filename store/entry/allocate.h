/* Heap memory for code that must not fail, such as the apply of an entry. Any thread. */
#ifndef LOCKSTEP_STORE_ENTRY_ALLOCATE_H
#define LOCKSTEP_STORE_ENTRY_ALLOCATE_H

#include <stdlib.h>

#include "base/array.h"
#include "base/swappable.h"
#include "store/keyspace/shortage/exhausted.h"

/* As realloc, but ends the process if memory is exhausted. */
static inline void *must_realloc(void *block, size_t bytes)
{
    void *resized = realloc(block, bytes);
    if (resized == NULL) {
        memory_exhausted(bytes);
    }
    return resized;
}

static inline void *must_malloc(size_t bytes)
{
    void *block = malloc(bytes);
    if (block == NULL) {
        memory_exhausted(bytes);
    }
    return block;
}

/* The same, for a copy of an entry (base/swappable.h). */
static inline void *must_swappable_malloc(size_t bytes)
{
    void *block = swappable_mapped(bytes);

    return block != NULL ? block : must_malloc(bytes);
}

static inline void *must_calloc(size_t n, size_t element_bytes)
{
    void *block = calloc(n, element_bytes);
    if (block == NULL) {
        memory_exhausted(n * element_bytes);
    }
    return block;
}

/* As array_reserve, but ends the process if memory is exhausted. */
static inline void *must_reserve(void *array, unsigned n, unsigned *capacity, size_t element_bytes)
{
    void *reserved = array_reserve(array, n, capacity, element_bytes);
    if (reserved == NULL) {
        memory_exhausted(2 * element_bytes * n);
    }
    return reserved;
}

#endif
