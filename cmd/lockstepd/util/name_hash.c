#include "cmd/lockstepd/util/name_hash.h"

#include <sys/random.h>
#include <xxhash.h>

/* Returns the random seed, which is never 0. */
static uint64_t seed(void)
{
    static uint64_t drawn;

    while (drawn == 0) {
        (void)!getrandom(&drawn, sizeof drawn, 0); /* fails only if a signal comes */
    }
    return drawn;
}

uint64_t name_hash(struct iovec name, uint64_t kind)
{
    return XXH3_64bits_withSeed(name.iov_base, name.iov_len, seed() + kind);
}
