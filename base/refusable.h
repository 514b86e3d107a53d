/* Heap memory whose owners can do without: replies, their copies, and queues. lockstepd refuses what would take it to
 * its memory limit, as malloc does only under a ulimit. Any thread. */
#ifndef LOCKSTEP_BASE_REFUSABLE_H
#define LOCKSTEP_BASE_REFUSABLE_H

#include <stdlib.h>

/* Smaller blocks are never refused. Frames of small entries, and the parts of long ones, are among them. */
#define REFUSABLE_BYTES_MIN ((size_t)1280 * 1024)

/* True if the process may take `bytes` more. `queued` is the size of the queue that asks, or 0 for a single block. Only
 * the server defines it. */
bool heap_has_capacity(size_t queued, size_t bytes) __attribute__((weak));

/* True if a block may grow from `had` to `bytes`. */
static inline bool refusable_fits(size_t had, size_t bytes)
{
    return __builtin_expect(bytes < REFUSABLE_BYTES_MIN, 1) || heap_has_capacity == NULL ||
           heap_has_capacity(0, bytes - had);
}

/* As realloc, for a block that grows from `had` bytes. */
static inline void *refusable_realloc(void *old, size_t had, size_t bytes)
{
    return refusable_fits(had, bytes) ? realloc(old, bytes) : NULL;
}

static inline void *refusable_malloc(size_t bytes)
{
    return refusable_realloc(NULL, 0, bytes);
}

/* A holder of small blocks asks once for each REFUSABLE_BYTES_MIN beyond the first. */
static inline bool refusable_asks(size_t held, size_t more)
{
    return held >= REFUSABLE_BYTES_MIN && (held + more) / REFUSABLE_BYTES_MIN > held / REFUSABLE_BYTES_MIN &&
           heap_has_capacity != NULL;
}

/* False if a queue may not grow from `queued` bytes by `more`. A large element asks for itself too, when it is
 * allocated. */
static inline bool refusable_admits(size_t queued, size_t more)
{
    return !refusable_asks(queued, more) || heap_has_capacity(queued, REFUSABLE_BYTES_MIN);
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
