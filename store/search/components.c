#include "store/search/components.h"

#include <math.h>
#include <stdint.h>
#include <string.h>

/* IEEE 754 binary16: a sign, 5 bits of exponent and 10 of fraction. */
#define HALF_FRACTION_BITS 10
#define HALF_EXPONENT_MAX 31u
#define HALF_SMALLEST_POWER (-24) /* the exponent of the smallest subnormal number */
#define HALF_MAX 65504.0F
/* bfloat16 is the upper half of a FLOAT32. */
#define BFLOAT_FRACTION_BITS 7
#define BFLOAT_SMALLEST_POWER (-133)

const char *const component_type_names[] = {"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", NULL};

static float of_half(uint16_t bits)
{
    const unsigned exponent = bits >> HALF_FRACTION_BITS & HALF_EXPONENT_MAX, fraction = bits & 0x3ffu;
    const float magnitude = exponent == HALF_EXPONENT_MAX ? INFINITY
                            : exponent == 0               ? (float)fraction * 0x1p-24F
                                            : (float)(fraction | 0x400u) * 0x1p-25F * (float)(1u << exponent);

    return bits >> 15 != 0 ? -magnitude : magnitude;
}

static float read_one(enum component_type type, const uint8_t *from)
{
    double wide;
    uint16_t bits;
    float value;

    if (type == COMPONENT_FLOAT64) {
        memcpy(&wide, from, sizeof wide);
        return fabs(wide) < 0x1p128 ? (float)wide : INFINITY;
    }
    memcpy(&bits, from, sizeof bits);
    if (type == COMPONENT_FLOAT16) {
        return of_half(bits);
    }
    const uint32_t widened = (uint32_t)bits << 16;
    memcpy(&value, &widened, sizeof value);
    return value;
}

bool components_read(enum component_type type, struct iovec blob, float *to, unsigned n)
{
    const size_t bytes = type == COMPONENT_FLOAT32 ? 4 : type == COMPONENT_FLOAT64 ? 8 : 2;

    if (blob.iov_len != n * bytes) {
        return false;
    }
    if (type == COMPONENT_FLOAT32) {
        memcpy(to, blob.iov_base, blob.iov_len);
    }
    for (unsigned i = 0; type != COMPONENT_FLOAT32 && i < n; i++) {
        to[i] = read_one(type, (const uint8_t *)blob.iov_base + i * bytes);
    }
    return true;
}

/* Scaling by powers of two and rounding to an integer are exact, so all C libraries agree. */
void components_round(enum component_type type, float *vector, unsigned n)
{
    const bool is_half = type == COMPONENT_FLOAT16;
    const int fraction_bits = is_half ? HALF_FRACTION_BITS : BFLOAT_FRACTION_BITS;
    const int smallest = is_half ? HALF_SMALLEST_POWER : BFLOAT_SMALLEST_POWER;

    for (unsigned i = 0; (is_half || type == COMPONENT_BFLOAT16) && i < n; i++) {
        int exponent = 0;
        (void)frexpf(vector[i], &exponent);
        const int last_bit = exponent - 1 - fraction_bits, unit = last_bit > smallest ? last_bit : smallest;
        const float rounded = isfinite(vector[i]) ? ldexpf(nearbyintf(ldexpf(vector[i], -unit)), unit) : INFINITY;
        vector[i] = is_half && fabsf(rounded) > HALF_MAX ? INFINITY : rounded;
    }
}
