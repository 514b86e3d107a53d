/* Computes the highest value that a majority of voters has reached. Pure. Any thread. */
#ifndef LOCKSTEP_CONSENSUS_QUORUM_H
#define LOCKSTEP_CONSENSUS_QUORUM_H

#include <stdint.h>

/* `reached` has a number for each of `n` voters. Returns the largest number that a majority of them has reached, or 0
 * if there are no voters. Sorts `reached`. */
static inline uint64_t quorum_reached(uint64_t *reached, unsigned n)
{
    for (unsigned i = 1; i < n; i++) { /* descending */
        const uint64_t x = reached[i];
        unsigned j = i;
        for (; j > 0 && reached[j - 1] < x; j--) {
            reached[j] = reached[j - 1];
        }
        reached[j] = x;
    }
    return n == 0 ? 0 : reached[n / 2];
}

#endif
