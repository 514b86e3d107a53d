#include "store/search/distance.h"

#include <math.h>

bool distance_prepare(const struct search_field *field, float *vector)
{
    double squares = 0;
    for (unsigned i = 0; i < field->dimensions; i++) {
        squares += (double)vector[i] * (double)vector[i];
    }
    if (!isfinite(squares)) {
        return false;
    }
    if (field->metric == SEARCH_COSINE && squares > 0) {
        const double scale = 1 / sqrt(squares); /* IEEE 754 fixes the rounding of both operations */
        for (unsigned i = 0; i < field->dimensions; i++) {
            vector[i] = (float)((double)vector[i] * scale);
        }
    }
    memset(vector + field->dimensions, 0, (distance_stride(field) - field->dimensions) * sizeof *vector);
    return true;
}

typedef float floats4 __attribute__((vector_size(16)));

__attribute__((always_inline)) static inline float finish(const void *lanes, bool is_l2)
{
    floats4 quarters[4];
    memcpy(quarters, lanes, sizeof quarters);
    const floats4 four = (quarters[0] + quarters[2]) + (quarters[1] + quarters[3]);
    const float sum = (four[0] + four[2]) + (four[1] + four[3]);
    return isnan(sum) ? INFINITY : is_l2 ? sum : 1 - sum;
}

/* Defines a kernel whose registers hold `width` floats. */
#define KERNEL(name, attributes, width, is_l2)                                                                         \
    attributes static float name(const float *a, const float *b, size_t stride, const float *ahead)                    \
    {                                                                                                                  \
        typedef float floats __attribute__((vector_size(4 * (width))));                                                \
        floats sums[DISTANCE_LANES / (width)] = {{0}};                                                                 \
        for (size_t at = 0; at < stride; at += DISTANCE_LANES) {                                                       \
            __builtin_prefetch(ahead + at, 0, 2);                                                                      \
            _Pragma("GCC unroll 4") for (size_t i = 0; i < DISTANCE_LANES / (width); i++)                              \
            {                                                                                                          \
                floats x, y;                                                                                           \
                memcpy(&x, a + at + i * (width), sizeof x);                                                            \
                memcpy(&y, b + at + i * (width), sizeof y);                                                            \
                sums[i] += (is_l2) ? (x - y) * (x - y) : x * y;                                                        \
            }                                                                                                          \
        }                                                                                                              \
        return finish(sums, is_l2);                                                                                    \
    }

/* These kernels use the 128-bit registers of SSE2 or NEON. */
KERNEL(l2_128, , 4, true)
KERNEL(ip_128, , 4, false)
#ifdef __x86_64__
KERNEL(l2_256, __attribute__((target("avx2"))), 8, true)
KERNEL(ip_256, __attribute__((target("avx2"))), 8, false)
KERNEL(l2_512, __attribute__((target("avx512f"))), 16, true)
KERNEL(ip_512, __attribute__((target("avx512f"))), 16, false)
#endif

distance_kernel *distance_kernel_at(enum search_metric metric, unsigned i)
{
    distance_kernel *kernels[3];
    unsigned n = 0;
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx512f")) {
        kernels[n++] = metric == SEARCH_L2 ? l2_512 : ip_512;
    }
    if (__builtin_cpu_supports("avx2")) {
        kernels[n++] = metric == SEARCH_L2 ? l2_256 : ip_256;
    }
#endif
    kernels[n++] = metric == SEARCH_L2 ? l2_128 : ip_128;
    return i < n ? kernels[i] : NULL;
}
