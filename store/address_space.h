/* Memory that a store still maps without using it. `ulimit -v` and `ulimit -d` count it even if it is not resident. */
#ifndef LOCKSTEP_STORE_ADDRESS_SPACE_H
#define LOCKSTEP_STORE_ADDRESS_SPACE_H

#include <stdint.h>

struct store;

/* To align a new mapping, a store maps this much more for a moment. Only `ulimit -v` counts it. */
#define STORE_MAPPING_SLACK_BYTES ((uint64_t)4 * 1024 * 1024)

/* The owner's measurement of the memory that the dataset can still take. */
struct store_spare {
    uint64_t (*bytes)(void *ctx);
    void *ctx;
};
/* From now on, a write that needs more than is spare first compacts the dataset. `bytes` may be NULL. */
void store_set_spare(struct store *store, const struct store_spare *host);

/* Returns the bytes of holes that are still mapped, beyond store_footprint's `bytes`. May be called at any time. */
uint64_t store_mapped_holes(const struct store *store);
/* Returns about how much memory of deleted values waits for store_give_back. May be called at any time. */
uint64_t store_garbage_bytes(const struct store *store);
/* Return some memory of deleted values to the system. Unlike store_tidy this moves no blocks, so the owner may call it
 * while a read or a speculation is paused, and from store_pause.ask. */
void store_give_back(struct store *store);

#endif
