/* Arrays that grow one element at a time. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_ARRAY_H
#define LOCKSTEP_LOCKSTEPD_UTIL_ARRAY_H

#include <stdlib.h>

#define ARRAY_FIRST 8u

/* Returns the array of `n` elements with capacity for one more; it may have moved. The capacity doubles when the array
 * is full. NULL: memory is exhausted, and the array is as before. */
static inline void *array_reserve(void *array, unsigned n, unsigned *capacity, size_t element_bytes)
{
    if (n < *capacity) {
        return array;
    }
    const unsigned grown = *capacity == 0 ? ARRAY_FIRST : *capacity * 2;
    void *bigger = realloc(array, grown * element_bytes);
    *capacity = bigger != NULL ? grown : *capacity;
    return bigger;
}

#endif
