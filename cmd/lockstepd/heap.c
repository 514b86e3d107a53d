/* The linker sends the program's calls of malloc and its kin here. They count for the account (util/account.h), and the
 * blocks of node/limits/swap.h become a part of the heap, so that whoever gets an entry can free it without knowing
 * where it lies. A program without this file gets no such blocks, and is refused none (base/refusable.h). Any thread.
 */
#include "base/swappable.h"
#include "cmd/lockstepd/node/limits/swap.h"
#include "cmd/lockstepd/util/account.h"

void *swap_block_new(size_t bytes)
{
    return swap_map(bytes);
}

bool heap_has_capacity(size_t queued, size_t bytes)
{
    return swap_heap_has_capacity(queued, bytes);
}

/* Few blocks of malloc are aligned to a page. */
static bool may_be_mapped(const void *address)
{
    return __builtin_expect((uintptr_t)address % SWAP_ALIGNMENT == 0, 0) && address != NULL;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
void __real_free(void *address);
void *__real_malloc(size_t bytes);
void *__real_calloc(size_t n, size_t bytes);
void *__real_realloc(void *address, size_t bytes);
void *__real_aligned_alloc(size_t alignment, size_t bytes);

__attribute__((used)) void *__wrap_malloc(size_t bytes)
{
    account_allocated_bytes += bytes;
    return __real_malloc(bytes);
}

__attribute__((used)) void *__wrap_calloc(size_t n, size_t bytes)
{
    account_allocated_bytes += n * bytes;
    return __real_calloc(n, bytes);
}

__attribute__((used)) void *__wrap_aligned_alloc(size_t alignment, size_t bytes)
{
    account_allocated_bytes += bytes;
    return __real_aligned_alloc(alignment, bytes);
}

static __attribute__((noinline)) void free_aligned(void *address)
{
    if (!swap_unmap(address)) {
        __real_free(address);
    }
}

__attribute__((used)) void __wrap_free(void *address)
{
    if (may_be_mapped(address)) {
        free_aligned(address);
    } else {
        __real_free(address);
    }
}

static __attribute__((noinline)) void *realloc_aligned(void *address, size_t bytes)
{
    const size_t had = swap_bytes_of(address);

    if (had == 0) {
        return __real_realloc(address, bytes);
    }
    void *block = swappable_malloc(bytes > 0 ? bytes : 1);
    if (block != NULL) {
        memcpy(block, address, had < bytes ? had : bytes);
        (void)swap_unmap(address);
    }
    return block;
}

__attribute__((used)) void *__wrap_realloc(void *address, size_t bytes)
{
    account_allocated_bytes += bytes;
    return may_be_mapped(address) ? realloc_aligned(address, bytes) : __real_realloc(address, bytes);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
