/* Inside store/: what digests of collections are made of (docs/internals/FORMATS.md, section Digest of the dataset).
 * The sum of a collection depends on its elements alone, not on how they are kept. For lists their order counts too.
 * Pure. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_SUM_H
#define LOCKSTEP_STORE_VALUE_TREE_SUM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* The sum (hash) of one element. */
uint64_t sum_element(const void *data, size_t len);
/* As sum_element, for an element that is given in `n` chunks. */
uint64_t sum_chunks(const struct iovec *pieces, unsigned n);

/* The sum of a run of a list: a polynomial of its elements' sums, modulo 2^61 - 1. */
uint64_t sum_list_run(const uint8_t *run, unsigned n);
/* The sum of a concatenation: `n` elements with the sum `a`, followed by elements with the sum `b`. */
uint64_t sum_list_join(uint64_t a, uint64_t n, uint64_t b);
/* sum_list_join in two parts, so that sum_list_power(n) can be reused. */
uint64_t sum_list_power(uint64_t n);
uint64_t sum_list_join_power(uint64_t a, uint64_t power, uint64_t b);

/* The changes at the head or tail of a list. */
enum sum_change { SUM_PUSH_HEAD, SUM_PUSH_TAIL, SUM_POP_HEAD, SUM_POP_TAIL };
/* The sum of a list of `n` elements after such a change; `element` is what sum_element gives. */
uint64_t sum_list_change(uint64_t sum, uint64_t n, uint64_t element, enum sum_change change);

#endif
