#include "cmd/lockstepd/util/block_pool.h"

#include "base/number.h"

#ifdef __SANITIZE_ADDRESS__
#define BLOCKS_MAX 0u /* otherwise ASan would miss a use after block_pool_put */
#else
#define BLOCKS_MAX 16384u
#endif
/* After a peak, each kept block may keep a page of the heap resident. */
#define MEMORY_PER_BLOCK ((uint64_t)256 * 1024)

unsigned block_pool_max = BLOCKS_MAX;

void block_pools_fit(uint64_t memory_bytes)
{
    block_pool_max = (unsigned)min_u64(memory_bytes / MEMORY_PER_BLOCK, BLOCKS_MAX);
}
