#include "store/keyspace/mapping.h"

#include <assert.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "store/address_space.h"
#include "store/keyspace/poison.h"
#include "store/keyspace/shortage/exhausted.h"

/* Half of Linux's default for vm.max_map_count. */
#define MAPPINGS_MAX 32768u

static_assert(MAPPING_ALIGNMENT == STORE_MAPPING_SLACK_BYTES);

size_t mapping_limit_bytes(void)
{
    struct rlimit space, data;

    if (getrlimit(RLIMIT_AS, &space) != 0 || getrlimit(RLIMIT_DATA, &data) != 0) {
        return 0;
    }
    const rlim_t lower = space.rlim_cur < data.rlim_cur ? space.rlim_cur : data.rlim_cur;
    return lower != RLIM_INFINITY ? lower : 0;
}

size_t mapping_grain_bytes(size_t limit_bytes)
{
    size_t bytes = limit_bytes != 0 ? MAPPING_PAGE_BYTES : MAPPING_ALIGNMENT;

    while (bytes < MAPPING_ALIGNMENT && bytes * MAPPINGS_MAX < limit_bytes) {
        bytes *= 2;
    }
    return bytes;
}

static void *map(size_t bytes, int protection)
{
    void *address = mmap(NULL, bytes, protection, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (address == MAP_FAILED) {
        memory_exhausted(bytes);
    }
    return address;
}

void mapping_unmap(void *address, size_t bytes)
{
    UNPOISON(address, bytes);
    int rc = munmap(address, bytes);
    assert(rc == 0);
    (void)rc;
}

struct mapping *mapping_new(size_t bytes)
{
    struct mapping *mapping = map(bytes, PROT_READ | PROT_WRITE);
    mapping->bytes = bytes;
    return mapping;
}

struct mapping *mapping_grow(struct mapping *mapping, size_t bytes)
{
    assert(mapping->gaps == 0);
    struct mapping *grown = mremap(mapping, mapping->bytes, bytes, MREMAP_MAYMOVE);
    if (grown == MAP_FAILED) {
        memory_exhausted(bytes);
    }
    grown->bytes = bytes;
    return grown;
}

struct mapping *mapping_new_aligned(size_t bytes, bool allows_huge_pages)
{
    uint8_t *address = map(bytes + MAPPING_ALIGNMENT, PROT_NONE); /* ulimit -d does not count PROT_NONE mappings */
    const size_t before = -(uintptr_t)address % MAPPING_ALIGNMENT;
    struct mapping *mapping = (void *)(address + before);

    if (before > 0) {
        mapping_unmap(address, before);
    }
    mapping_unmap(address + before + bytes, MAPPING_ALIGNMENT - before);
    if (mprotect(mapping, bytes, PROT_READ | PROT_WRITE) != 0) {
        memory_exhausted(bytes);
    }
    if (!allows_huge_pages) {
        (void)madvise(mapping, bytes, MADV_NOHUGEPAGE); /* this must precede the first write */
    }
    mapping->bytes = bytes;
    return mapping;
}

void mapping_add_gap(struct mapping *mapping, uint64_t pages)
{
    assert(mapping->bytes == MAPPING_ALIGNMENT);
    assert((pages & (mapping->gaps | 1)) == 0);
    mapping_unmap((uint8_t *)mapping + (size_t)__builtin_ctzll(pages) * MAPPING_PAGE_BYTES,
                  (size_t)__builtin_popcountll(pages) * MAPPING_PAGE_BYTES);
    mapping->gaps |= pages;
}

/* Trims gaps off the mapping's end. Returns the offset at which its last mapped run begins, or 0 if no gap is left. */
static size_t last_run(struct mapping *mapping)
{
    while (mapping->gaps != 0) {
        const unsigned last = 63u - (unsigned)__builtin_clzll(mapping->gaps);
        if ((last + 1) * MAPPING_PAGE_BYTES < mapping->bytes) {
            return (last + 1) * MAPPING_PAGE_BYTES;
        }
        mapping->gaps &= ~(UINT64_C(1) << last);
        mapping->bytes -= MAPPING_PAGE_BYTES;
    }
    return 0;
}

size_t mapping_shrink(struct mapping *mapping, size_t bytes)
{
    const size_t begin = last_run(mapping), most = mapping->bytes - begin;
    const size_t wanted = (bytes + MAPPING_PAGE_BYTES - 1) / MAPPING_PAGE_BYTES * MAPPING_PAGE_BYTES;
    const size_t given = wanted < most ? wanted : most;

    mapping->bytes -= given;
    if (mapping->bytes == 0) {
        list_remove(&mapping->link);
    }
    mapping_unmap((uint8_t *)mapping + mapping->bytes, given);
    return given;
}
