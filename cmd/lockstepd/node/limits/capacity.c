#include "cmd/lockstepd/node/limits/capacity.h"

#include <malloc.h>

#include "base/number.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"

#define SMALL_NODE_BYTES ((uint64_t)1 << 30)

void capacity_measure(struct memory_budget *budget, const struct config *c, unsigned n_groups)
{
    machine_memory_find(budget);
    if (c->pool != NULL) {
        budget->n_sharing = c->pool_nodes;
        (void)machine_memory_refresh(budget, "");
    }
    budget->n_groups = n_groups;
    budget->n_io_threads = c->io_threads > 1 ? c->io_threads - 1 : 0;
    budget->buffer_bytes = c->log_tail_bytes + 4 * c->inflight_bytes;
    budget->entry_bytes = c->entry_bytes_max;
    if (budget->counts_mappings || budget->bytes <= SMALL_NODE_BYTES) {
        /* By default, large entries soon come from the heap. The holes that they leave stay resident until the next
         * trim, and their address space is lost to the data. */
        const int heap_block_max =
            (int)(budget->counts_mappings ? min_u64(budget->bytes / 512, UINT64_C(4) << 20) : budget->bytes / 128);
        (void)mallopt(M_MMAP_THRESHOLD, heap_block_max);
        (void)mallopt(M_TRIM_THRESHOLD, 2 * heap_block_max);
    }
}

uint64_t capacity_twice(const struct memory_budget *b, const struct config *c)
{
    const uint64_t clients =
        c->maxmemory_clients != 0 ? c->maxmemory_clients : memory_budget_clients(b->bytes, c->client_output_bytes);

    return memory_budget_data_twice(b->bytes, b->n_groups * b->buffer_bytes + clients);
}

uint64_t capacity_data(const struct memory_budget *b, const struct config *c)
{
    const uint64_t once = memory_budget_data(b), twice = capacity_twice(b, c);

    return once > twice ? once : twice; /* an upgrade never lowers the limit */
}
