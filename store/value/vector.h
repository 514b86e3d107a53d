/* Inside store/: loops over many bytes that use AVX2 where the processor has it, with the same results everywhere.
 * Pure. Any thread. */
#ifndef LOCKSTEP_STORE_VALUE_VECTOR_H
#define LOCKSTEP_STORE_VALUE_VECTOR_H

#include <stddef.h>
#include <stdint.h>

uint64_t vector_count_bits(const uint8_t *bytes, size_t len);
/* Raises each of `n` bytes (a multiple of 4) to its number in `packed`, which has 6 bits for each, the lowest first. */
void vector_raise_to_sixes(uint8_t *bytes, const uint8_t *packed, size_t n);
/* Packs `n` bytes, each below 64, into 6 bits each, as vector_raise_to_sixes reads them. */
void vector_pack_sixes(uint8_t *packed, const uint8_t *bytes, size_t n);

#endif
