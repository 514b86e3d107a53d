/* Inside store/search/: distances between FLOAT32 vectors. Every kernel sums in the same 16 lanes, in the same order
 * and without fused multiply-add, so all processors give equal bits. Pure. */
#ifndef LOCKSTEP_STORE_SEARCH_DISTANCE_H
#define LOCKSTEP_STORE_SEARCH_DISTANCE_H

#include "store/search/definition.h"

#define DISTANCE_LANES 16u

/* Returns the number of floats that a vector occupies, padded with zeros to whole lanes. */
static inline size_t distance_stride(const struct search_field *field)
{
    return (field->dimensions + DISTANCE_LANES - 1) / DISTANCE_LANES * DISTANCE_LANES;
}

/* The estimated CPU time of a distance computation over `n_floats` components. */
static inline uint64_t distance_ns(size_t n_floats)
{
    return 10 + n_floats / 3;
}

/* Pads a vector, and scales it to length 1 if the metric is COSINE. Returns false if a component is not finite. */
bool distance_prepare(const struct search_field *field, float *vector);

/* Returns the squared distance for L2, else 1 minus the inner product; never NaN. `ahead` is a vector to prefetch. */
typedef float distance_kernel(const float *a, const float *b, size_t stride, const float *ahead);
/* Returns kernel `i` of those that this processor can run, the widest first, or NULL if there are no more. */
distance_kernel *distance_kernel_at(enum search_metric metric, unsigned i);

#endif
