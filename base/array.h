/* Arrays on the heap that grow. Any thread. */
#ifndef LOCKSTEP_BASE_ARRAY_H
#define LOCKSTEP_BASE_ARRAY_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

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

/* Reallocates an array for `n` elements, more than 0, and updates the variables `array` and `capacity`. False: memory
 * is exhausted, and both are as before. */
#define ARRAY_RESIZE(array, capacity, n) array_resize((void *)&(array), &(capacity), n, sizeof(__typeof__(*(array))))

static inline bool array_resize(void *variable, size_t *capacity, size_t n, size_t element_bytes)
{
    void *array;

    memcpy(&array, variable, sizeof array);
    array = realloc(array, n * element_bytes);
    if (array == NULL) {
        return false;
    }
    memcpy(variable, &array, sizeof array);
    *capacity = n;
    return true;
}

#endif
