/* Arithmetic on amounts, such as sizes in bytes, which are never negative. Pure. */
#ifndef LOCKSTEP_STORE_AMOUNTS_H
#define LOCKSTEP_STORE_AMOUNTS_H

#include <stdint.h>

static inline uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* The difference, or 0 if more is taken than there is. */
static inline uint64_t less(uint64_t amount, uint64_t taken)
{
    return amount > taken ? amount - taken : 0;
}

#endif
