#include "store/value/tree/sum.h"

#include "store/value/tree/packed.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

__extension__ typedef unsigned __int128 uint128;

#define PRIME ((UINT64_C(1) << 61) - 1)
/* The base is an arbitrary number below the prime. */
#define BASE UINT64_C(0x11a3c95d07be4f26)
/* BASE * BASE_INVERSE is 1, modulo the prime. */
#define BASE_INVERSE UINT64_C(0x0659aa4e1fb7e268)

uint64_t sum_element(const void *data, size_t len)
{
    return XXH3_64bits(data, len);
}

uint64_t sum_chunks(const struct iovec *pieces, unsigned n)
{
    XXH3_state_t state;
    if (n == 1) {
        return sum_element(pieces->iov_base, pieces->iov_len);
    }
    (void)XXH3_64bits_reset(&state);
    for (unsigned i = 0; i < n; i++) {
        (void)XXH3_64bits_update(&state, pieces[i].iov_base, pieces[i].iov_len);
    }
    return XXH3_64bits_digest(&state);
}

static uint64_t reduce(uint64_t value)
{
    value = (value & PRIME) + (value >> 61);
    return value >= PRIME ? value - PRIME : value;
}

static uint64_t multiply(uint64_t a, uint64_t b)
{
    const uint128 product = (uint128)a * b;
    return reduce((uint64_t)(product & PRIME) + (uint64_t)(product >> 61));
}

uint64_t sum_list_run(const uint8_t *run, unsigned n)
{
    uint64_t sum = 0, power = 1;
    for (unsigned i = 0; i < n; i++) {
        struct iovec element;
        run = packed_read(run, &element);
        sum = reduce(sum + multiply(power, reduce(sum_element(element.iov_base, element.iov_len))));
        power = multiply(power, BASE);
    }
    return sum;
}

uint64_t sum_list_power(uint64_t n)
{
    uint64_t power = 1;
    for (uint64_t square = BASE; n > 0; n >>= 1) {
        power = n & 1 ? multiply(power, square) : power;
        square = multiply(square, square);
    }
    return power;
}

uint64_t sum_list_join_power(uint64_t a, uint64_t power, uint64_t b)
{
    return reduce(a + multiply(b, power));
}

uint64_t sum_list_join(uint64_t a, uint64_t n, uint64_t b)
{
    return sum_list_join_power(a, sum_list_power(n), b);
}

uint64_t sum_list_change(uint64_t sum, uint64_t n, uint64_t element, enum sum_change change)
{
    element = reduce(element);
    switch (change) {
    case SUM_PUSH_HEAD:
        return reduce(element + multiply(sum, BASE));
    case SUM_PUSH_TAIL:
        return reduce(sum + multiply(element, sum_list_power(n)));
    case SUM_POP_HEAD:
        return multiply(reduce(sum + PRIME - element), BASE_INVERSE);
    case SUM_POP_TAIL:
        return reduce(sum + PRIME - multiply(element, sum_list_power(n - 1)));
    }
    return sum;
}
