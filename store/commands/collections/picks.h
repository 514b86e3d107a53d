/* Inside store/: random picks by rank, for HRANDFIELD, SPOP and their like. The same numbers give the same picks on
 * every replica. Pure. */
#ifndef LOCKSTEP_STORE_COMMANDS_COLLECTIONS_PICKS_H
#define LOCKSTEP_STORE_COMMANDS_COLLECTIONS_PICKS_H

#include <stdbool.h>
#include <stdint.h>

struct picks {
    /* private */
    uint64_t random;
    uint64_t n, left;
    uint64_t next;  /* when picking in order: the next rank to consider */
    uint64_t *seen; /* when picking in random order: one bit for each rank */
};

/* Returns a pseudo-random number below `n`, which must not be 0, and advances the state `random`. */
uint64_t picks_draw(uint64_t *random, uint64_t n);

/* Prepares to pick up to `count` distinct ranks below `n`. `random` is any seed. Returns false if out of memory. */
bool picks_init(struct picks *picks, uint64_t n, uint64_t count, uint64_t random);
void picks_fini(struct picks *picks);
/* Returns the next picked rank. Call it at most `count` times. */
uint64_t picks_next(struct picks *picks);

#endif
