/* A *segment* is one mapping: a row of blocks, and then a head of size 0. Each head has the sizes of its block and of
 * the one before, so a block that is freed joins its free neighbours. Free blocks wait in *bins*, by size. */
#include "store/script/heap.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/number.h"

#define SEGMENT_BYTES ((size_t)64 * 1024)
#define SHARED_BYTES_MAX ((size_t)2 * 1024 * 1024) /* the largest segment for more than one block */
#define SEGMENT_GRAIN ((size_t)4096)
/* Larger blocks come from malloc, which maps each by itself under a ulimit, and can grow it without a copy.
 * AddressSanitizer sees only what comes from malloc. */
#if defined(__SANITIZE_ADDRESS__)
#define BLOCK_BYTES_MAX ((size_t)8)
#else
#define BLOCK_BYTES_MAX ((size_t)4 * 1024 * 1024)
#endif
/* Below this size each bin has blocks of one size. From here on there are two bins for each doubling. */
#define EXACT_BYTES 256u
#define EXACT_BINS (EXACT_BYTES / 8)
/* How many blocks of a request's own bin are tried before a larger bin. */
#define TRIES 4u

struct script_block {
    uint32_t bytes;                     /* with the head; a multiple of 8 */
    uint32_t before : 30;               /* the size of the preceding block; 0 for the first of a segment */
    uint32_t is_free : 1, is_alone : 1; /* `is_alone`: it comes from malloc */
    /* The contents begin here. A free block has these links instead. */
    struct script_block *next, **link;
};
#define HEAD_BYTES offsetof(struct script_block, next)
static_assert(HEAD_BYTES == 8, "it keeps the contents aligned");

static struct script_block *block_at(void *base, ptrdiff_t offset)
{
    return (void *)((char *)base + offset);
}

static void count(struct script_heap *h, size_t added, size_t removed)
{
    h->bytes += added - removed;
    if (h->total_bytes != NULL) {
        *h->total_bytes += added - removed;
    }
}

/* --- Bins --------------------------------------------------------------------------------------------------------- */

static unsigned bin_of(size_t bytes)
{
    if (bytes < EXACT_BYTES) {
        return (unsigned)bytes / 8;
    }
    const unsigned log = 63u - (unsigned)__builtin_clzll(bytes);
    return EXACT_BINS + (log - 8) * 2 + (unsigned)(bytes >> (log - 1) & 1);
}

static void enlist(struct script_heap *h, struct script_block *b)
{
    const unsigned bin = bin_of(b->bytes);

    b->link = &h->bins[bin];
    b->next = h->bins[bin];
    if (b->next != NULL) {
        b->next->link = &b->next;
    }
    h->bins[bin] = b;
    h->used_bins |= UINT64_C(1) << bin;
}

static void unlist(const struct script_block *b)
{
    *b->link = b->next;
    if (b->next != NULL) {
        b->next->link = b->link;
    }
}

/* Returns a free block of at least `bytes`, which stays in its bin, or NULL. */
static struct script_block *find(struct script_heap *h, size_t bytes)
{
    const unsigned own = bin_of(bytes);
    unsigned tries = 0;

    for (struct script_block *b = h->bins[own]; b != NULL && tries < TRIES; b = b->next, tries++) {
        if (b->bytes >= bytes) {
            return b;
        }
    }
    for (uint64_t larger = h->used_bins & ~UINT64_C(1) << own; larger != 0; larger &= larger - 1) {
        const unsigned bin = (unsigned)__builtin_ctzll(larger);
        if (h->bins[bin] != NULL) {
            return h->bins[bin];
        }
        h->used_bins &= ~(UINT64_C(1) << bin);
    }
    return NULL;
}

/* --- Segments ----------------------------------------------------------------------------------------------------- */

static void set_size(struct script_block *b, size_t bytes)
{
    b->bytes = (uint32_t)bytes;
    block_at(b, (ptrdiff_t)bytes)->before = (uint32_t)bytes & 0x3fffffffu;
}

/* Unmapping fails if it would split a mapping while the process has vm.max_map_count of them. The segment then stays.
 */
static void unmap(struct script_heap *h, struct script_block *b)
{
    const size_t length = b->bytes + HEAD_BYTES;

    unlist(b);
    if (munmap(b, length) == 0) {
        count(h, 0, length);
    } else {
        enlist(h, b);
    }
}

void script_heap_trim(struct script_heap *h)
{
    for (unsigned bin = bin_of(SEGMENT_BYTES / 2); bin < SCRIPT_HEAP_BINS; bin++) {
        for (struct script_block *b = h->bins[bin], *next; b != NULL; b = next) {
            next = b->next;
            if (b->before == 0 && block_at(b, b->bytes)->bytes == 0) {
                unmap(h, b);
            }
        }
    }
}

/* Maps a segment that blocks of `bytes` fill well. If it has several, it can also serve a string that grows, which
 * saves page faults. Returns its one free block, or NULL. */
static struct script_block *add_segment(struct script_heap *h, size_t bytes)
{
    const size_t aim = max_u64(min_u64(4 * bytes, SHARED_BYTES_MAX), SEGMENT_BYTES - HEAD_BYTES);
    const size_t blocks = max_u64(aim / bytes, 1) * bytes;
    const size_t length = (blocks + HEAD_BYTES + SEGMENT_GRAIN - 1) / SEGMENT_GRAIN * SEGMENT_GRAIN;

    script_heap_trim(h); /* the empty segments are too small */
    struct script_block *b = mmap(NULL, length, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (b == MAP_FAILED) {
        return NULL;
    }
    count(h, length, 0);
    b->is_free = true;
    set_size(b, length - HEAD_BYTES);
    enlist(h, b);
    return b;
}

/* --- Blocks ------------------------------------------------------------------------------------------------------- */

static size_t with_head(size_t bytes)
{
    return max_u64((bytes + HEAD_BYTES + 7) / 8 * 8, sizeof(struct script_block));
}

/* Allocates a block from malloc, or resizes `old`. */
static void *resize_alone(struct script_heap *h, struct script_block *old, size_t bytes)
{
    const size_t old_bytes = old != NULL ? old->bytes : 0;

    script_heap_trim(h);
    struct script_block *b = realloc(old, bytes);
    if (b == NULL) {
        return old != NULL && bytes <= old_bytes ? &old->next : NULL;
    }
    count(h, bytes, old_bytes);
    b->bytes = (uint32_t)bytes;
    b->is_alone = true;
    return &b->next;
}

void *script_heap_alloc(struct script_heap *h, size_t wanted)
{
    const size_t bytes = with_head(wanted);

    if (bytes > BLOCK_BYTES_MAX) {
        return resize_alone(h, NULL, bytes);
    }
    struct script_block *b = find(h, bytes);
    if (b == NULL && (b = add_segment(h, bytes)) == NULL) {
        return NULL;
    }
    const size_t rest = b->bytes - bytes;
    if (rest < sizeof *b) {
        unlist(b);
        b->is_free = false;
        return &b->next;
    }
    /* The new block is cut from the end, so that the rest can usually stay in its bin. */
    const bool changes_bin = bin_of(rest) != bin_of(b->bytes);
    struct script_block *cut = block_at(b, (ptrdiff_t)rest);
    memset(cut, 0, HEAD_BYTES);
    set_size(cut, bytes);
    set_size(b, rest);
    if (changes_bin) {
        unlist(b);
        enlist(h, b);
    }
    return &cut->next;
}

void script_heap_release(struct script_heap *h, void *block)
{
    struct script_block *b = block_at(block, -(ptrdiff_t)HEAD_BYTES);
    size_t bytes = b->bytes;

    if (b->is_alone) {
        count(h, 0, bytes);
        free(b);
        return;
    }
    assert(!b->is_free);
    struct script_block *before = block_at(b, -(ptrdiff_t)b->before);
    const struct script_block *after = block_at(b, (ptrdiff_t)bytes);
    if (after->is_free) {
        unlist(after);
        bytes += after->bytes;
    }
    if (before->is_free) { /* for the first block of a segment, `before` is the block itself */
        unlist(before);
        bytes += before->bytes;
        b = before;
    }
    b->is_free = true;
    set_size(b, bytes);
    enlist(h, b);
}

void *script_heap_resize(struct script_heap *h, void *block, size_t wanted)
{
    struct script_block *b = block_at(block, -(ptrdiff_t)HEAD_BYTES);
    const size_t bytes = with_head(wanted), old_bytes = b->bytes;

    if (b->is_alone && bytes > BLOCK_BYTES_MAX) {
        return resize_alone(h, b, bytes);
    }
    if (bytes == old_bytes) {
        return block;
    }
    void *moved = script_heap_alloc(h, wanted);
    if (moved == NULL) {
        return bytes < old_bytes ? block : NULL;
    }
    memcpy(moved, block, min_u64(wanted, old_bytes - HEAD_BYTES));
    script_heap_release(h, block);
    return moved;
}
