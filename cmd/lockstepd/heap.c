/* The linker sends the program's calls of malloc and its kin here. They count for the account (util/account.h), and the
 * blocks of node/limits/swap.h become a part of the heap, so that their owners can free them without knowing where they
 * lie. A large block that would end the process may be swapped, whoever asks for it. So no block from here may be freed
 * by a shared library.
 *
 * A program without this file gets no such blocks, and is refused none (base/refusable.h). Any thread. */
#include <malloc.h>

#include "base/number.h"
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

static bool is_large(size_t bytes)
{
    return __builtin_expect(bytes >= SWAPPABLE_BYTES_MIN, 0);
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

static __attribute__((noinline)) void *malloc_large(size_t bytes)
{
    void *block = swap_rescue(0, bytes);

    return block != NULL ? block : __real_malloc(bytes);
}

__attribute__((used)) void *__wrap_malloc(size_t bytes)
{
    account_allocated_bytes += bytes;
    return is_large(bytes) ? malloc_large(bytes) : __real_malloc(bytes);
}

static __attribute__((noinline)) void *calloc_large(size_t n, size_t element_bytes)
{
    size_t bytes;
    void *block = __builtin_mul_overflow(n, element_bytes, &bytes) ? NULL : swap_rescue(0, bytes);

    return block != NULL ? block : __real_calloc(n, element_bytes);
}

__attribute__((used)) void *__wrap_calloc(size_t n, size_t bytes)
{
    account_allocated_bytes += n * bytes;
    return is_large(n * bytes) ? calloc_large(n, bytes) : __real_calloc(n, bytes);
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

static __attribute__((noinline)) void *realloc_large(void *address, size_t bytes)
{
    const size_t mapped = may_be_mapped(address) ? swap_bytes_of(address) : 0;
    const size_t had = mapped != 0 ? mapped : malloc_usable_size(address);
    void *block = mapped != 0       ? swappable_malloc(bytes > 0 ? bytes : 1)
                  : is_large(bytes) ? swap_rescue(had, bytes)
                                    : NULL;

    if (block == NULL) {
        return mapped != 0 ? NULL : __real_realloc(address, bytes);
    }
    if (address != NULL) {
        memcpy(block, address, min_u64(had, bytes));
        __wrap_free(address);
    }
    return block;
}

__attribute__((used)) void *__wrap_realloc(void *address, size_t bytes)
{
    account_allocated_bytes += bytes;
    return is_large(bytes) || may_be_mapped(address) ? realloc_large(address, bytes) : __real_realloc(address, bytes);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
