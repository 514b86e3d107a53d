/* Heap memory for replies and their copies, whose owners can do without. lockstepd refuses a large block that would
 * take it to its memory limit, as malloc does only under a ulimit. Any thread. */
#ifndef LOCKSTEP_BASE_REFUSABLE_H
#define LOCKSTEP_BASE_REFUSABLE_H

#include <stdlib.h>

/* Smaller blocks are never refused. Frames of small entries, and the parts of long ones, are among them. */
#define REFUSABLE_BYTES_MIN ((size_t)1280 * 1024)

/* True if the process may take so many bytes more. Only the server defines it. */
bool heap_has_capacity(size_t bytes) __attribute__((weak));

/* As realloc, for a block that grows from `had` bytes. */
static inline void *refusable_realloc(void *old, size_t had, size_t bytes)
{
    const bool asks = __builtin_expect(bytes >= REFUSABLE_BYTES_MIN, 0) && heap_has_capacity != NULL;

    return asks && !heap_has_capacity(bytes - had) ? NULL : realloc(old, bytes);
}

static inline void *refusable_malloc(size_t bytes)
{
    return refusable_realloc(NULL, 0, bytes);
}

/* For a holder of many small blocks: false if it may not grow from `held` bytes by `more`. */
static inline bool refusable_admits(size_t held, size_t more)
{
    const bool asks = (held + more) / REFUSABLE_BYTES_MIN > held / REFUSABLE_BYTES_MIN && heap_has_capacity != NULL;

    return !asks || heap_has_capacity(more + REFUSABLE_BYTES_MIN);
}

/* Returns the next capacity of a buffer, which is not 0. It doubles up to 1 MiB. Then it grows by an eighth, since
 * memory limits count all of it. */
static inline size_t refusable_capacity(size_t capacity, size_t needed)
{
    while (capacity < needed) {
        capacity += capacity < (size_t)1024 * 1024 ? capacity : capacity / 8;
    }
    return capacity;
}

#endif
