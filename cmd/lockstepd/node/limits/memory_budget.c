#include "cmd/lockstepd/node/limits/memory_budget.h"

#include "base/number.h"

#define DATA_PERCENT 70u
/* The memory for the program, its threads, and the buffers of snapshot files. */
#define BASE_BYTES ((uint64_t)16 * 1024 * 1024)
/* The stacks of threads and coroutines, up to 8 MiB each: of the process, and of each group. */
#define STACKS_BYTES ((uint64_t)64 * 1024 * 1024)
#define GROUP_STACKS_BYTES ((uint64_t)48 * 1024 * 1024)
/* What a store maps for its first keys. */
#define GROUP_HOLES_BYTES ((uint64_t)8 * 1024 * 1024)
/* The address space that the only group needs for values of all sizes, with its stacks, its log's tail and a snapshot.
 * Several groups need less each, since they are seldom all at their peaks. */
#define ONE_GROUP_MAPPED_BYTES ((uint64_t)58 * 1024 * 1024)
#define GROUP_MAPPED_BYTES ((uint64_t)31 * 1024 * 1024)
#define SHARED_MAPPED_BYTES ((uint64_t)20 * 1024 * 1024)
/* What only ulimit -v counts of a group: the stacks of two coroutines, and the alignment of a mapping. */
#define GROUP_RESERVED_BYTES ((uint64_t)20 * 1024 * 1024)
/* The number of copies assumed for a large write. It is in many places at once: the client's buffer, the request, the
 * batch, the log, the link to each follower, the change feed, a snapshot. Some of these grow by doubling. */
#define ENTRY_COPIES 10u
/* The stack of an I/O thread, 1 MiB, and its buffers. */
#define IO_THREAD_BYTES ((uint64_t)1638 * 1024)

static uint64_t without_stacks(const struct memory_budget *b)
{
    const uint64_t stacks =
        b->counts_mappings ? STACKS_BYTES + b->n_groups * GROUP_STACKS_BYTES + b->n_io_threads * IO_THREAD_BYTES : 0;

    return b->bytes - min_u64(stacks, b->bytes / 2);
}

/* What is left for data and clients. A small node never has all its buffers full at once. */
static uint64_t usable(const struct memory_budget *b)
{
    const uint64_t bytes = without_stacks(b);

    return bytes - min_u64(BASE_BYTES + b->n_groups * b->buffer_bytes, bytes / 4);
}

/* The memory that is reserved for clients and their largest writes. */
static uint64_t client_reserve(const struct memory_budget *b)
{
    return max_u64(b->bytes / 8, min_u64(ENTRY_COPIES * b->entry_bytes, b->bytes / 4));
}

uint64_t memory_budget_most(const struct memory_budget *b)
{
    return usable(b) - client_reserve(b);
}

uint64_t memory_budget_least_mapped(const struct memory_budget *b)
{
    return b->stack_bytes + max_u64(ONE_GROUP_MAPPED_BYTES, b->n_groups * GROUP_MAPPED_BYTES - SHARED_MAPPED_BYTES) +
           (b->rlimit_is_data ? 0 : b->n_groups * GROUP_RESERVED_BYTES);
}

bool memory_budget_lacks_space(const struct memory_budget *b)
{
    return b->counts_mappings && b->bytes < memory_budget_least_mapped(b);
}

uint64_t memory_budget_mapped(const struct memory_budget *b, uint64_t stacks)
{
    const uint64_t unplanned = saturating_sub(stacks, b->bytes - without_stacks(b)), further = b->n_groups - 1;

    return max_u64(saturating_sub((memory_budget_most(b) + memory_budget_fatal(b)) / 2, unplanned),
                   b->bytes / 32 + further * GROUP_HOLES_BYTES);
}

uint64_t memory_budget_fatal(const struct memory_budget *b)
{
    return usable(b) - b->bytes / 16;
}

uint64_t memory_budget_backlog(const struct memory_budget *b, uint64_t held)
{
    const uint64_t data = max_u64(held, memory_budget_data(b));

    return max_u64(saturating_sub(without_stacks(b), BASE_BYTES + client_reserve(b) + data), b->bytes / 8) /
           b->n_groups;
}

uint64_t memory_budget_log_tail(const struct memory_budget *b)
{
    return b->bytes / 32 / b->n_groups;
}

uint64_t memory_budget_data(const struct memory_budget *b)
{
    return max_u64(min_u64(b->bytes * DATA_PERCENT / 100, memory_budget_most(b)), 1);
}

uint64_t memory_budget_data_twice(uint64_t bytes, uint64_t buffers)
{
    /* Each copy may be a quarter above the limit: 2 * 1.25 = 5 / 2. */
    return max_u64((bytes - min_u64(buffers, bytes / 4)) / 5 * 2, 1);
}

/* If the data fits, the limit is `room` less the overhead. Otherwise data and overhead shrink in proportion. */
uint64_t memory_budget_fitting(uint64_t room, uint64_t logical, uint64_t overhead)
{
    const uint64_t real = logical + overhead;

    return real <= room ? room - overhead : (uint64_t)((double)room * (double)logical / (double)real);
}

uint64_t memory_budget_less_overhead(uint64_t data, uint64_t logical, uint64_t overhead)
{
    return max_u64(min_u64(data, memory_budget_fitting(data + data / 14, logical, overhead)), 1);
}

uint64_t memory_budget_grace(uint64_t limit, uint64_t safe)
{
    return limit <= safe ? min_u64(limit / 4, safe + safe / 16 - limit) : limit / 4;
}

uint64_t memory_budget_account(const struct memory_budget *b, uint64_t held, uint64_t idle)
{
    const uint64_t margin = max_u64(b->bytes / 16, min_u64(ENTRY_COPIES * b->entry_bytes, b->bytes / 8));

    return max_u64(b->bytes - margin, min_u64(held + idle + b->bytes / 16, b->bytes - b->bytes / 16));
}

uint64_t memory_budget_clients(uint64_t bytes, uint64_t client_bytes)
{
    return min_u64(max_u64(bytes / 8, client_bytes), bytes / 4);
}

uint64_t memory_budget_clients_left(const struct memory_budget *b, uint64_t held)
{
    return max_u64(saturating_sub(usable(b) - b->bytes / 16, held), b->bytes / 16);
}

bool memory_budget_is_short(const struct memory_budget *b, uint64_t held)
{
    return held > memory_budget_data(b) / 10 * 11;
}

/* Each of n groups may take 1/n of the free memory, so the total fits even though their leaders decide independently.
 * Groups above an equal share leave a sixteenth free, so that a smaller group can grow to its share if they evict. */
uint64_t memory_budget_group(uint64_t data, unsigned n_groups, uint64_t own, uint64_t all)
{
    const int64_t n = n_groups, unused = (int64_t)data - (int64_t)all;
    const int64_t small = (int64_t)own + unused / n, large = (int64_t)own + (unused - (int64_t)(data / 16)) / n;
    const int64_t equal = (int64_t)data / n;
    const int64_t limit = large > equal ? large : small < equal ? small : equal;

    return limit > 0 ? (uint64_t)limit : 1;
}

uint64_t memory_budget_alike(uint64_t data, unsigned n_groups, unsigned n_alike, uint64_t others)
{
    const uint64_t small = saturating_sub(data, others) / n_alike,
                   large = saturating_sub(data - data / 16, others) / n_alike;

    return max_u64(max_u64(large, min_u64(small, data / n_groups)), 1);
}
