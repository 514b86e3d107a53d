/* What a store takes of `ulimit -v` and `ulimit -d`, which also count memory that is not resident. */
#ifndef LOCKSTEP_STORE_ADDRESS_SPACE_H
#define LOCKSTEP_STORE_ADDRESS_SPACE_H

#include <stdint.h>

struct store;

/* Bytes of holes that are still mapped, beyond store_footprint's `bytes`. Allowed at any time. */
uint64_t store_mapped_holes(const struct store *store);

#endif
