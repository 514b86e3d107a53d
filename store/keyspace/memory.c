/* A region is REGION_BYTES of address space, aligned to its size, and divided into pages. A page serves blocks of one
 * size class: first new ones from its unused end, then freed ones from a list. A page whose blocks are all free can
 * serve any class. All page descriptions stand at the beginning of the region. So blocks need no header, and a block's
 * page is found by masking its address.
 *
 * Size classes are 2 bytes apart up to 64 bytes. Above that there are 32 classes per doubling, so at most 3 % are lost
 * by rounding. This many classes pay off: with tens of millions of blocks, rounding is the largest overhead. A page
 * that few blocks use costs little, because the system provides its memory only as the used part grows.
 *
 * Under a limit on address space, holes count although they are not resident. Then free pages are unmapped, and spans
 * are short, both as far as the grain allows (mapping.h). */
#include "store/keyspace/memory.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "store/entry/allocate.h"
#include "store/keyspace/poison.h"
#include "store/keyspace/spans.h"

#define PAGE_BYTES MAPPING_PAGE_BYTES
#define REGION_PAGES 64u
#define REGION_BYTES (PAGE_BYTES * REGION_PAGES)
#define FINE_MAX 64u /* up to this size, classes are 2 bytes apart */
#define FINE_MIN 16u
#define N_FINE ((FINE_MAX - FINE_MIN) / 2 + 1)
#define N_CLASSES (N_FINE + 6 * 32)
/* The number of discarded regions that memory_keep_region keeps. */
#define KEPT_REGIONS 4u
/* The number of free pages that memory_give_back leaves resident, so that a class at a page boundary doesn't fault a
 * page in and out. */
#define WARM_PAGES_MAX 16u

/* A class is sparse if its free blocks exceed 1/N of the used ones, and a page or two. Hash table slots are compacted
 * sooner: they are cheap to move, and all segments outgrow a class at about the same time. */
#define SPARSE_KEYS 4u
#define SPARSE_SLOTS 16u
/* memory_defrag_block leaves a page alone if less than 1/DENSE_PART of it is free. */
#define DENSE_PART 32u
/* Moving this many bytes costs about as much as relocating one small block. */
#define DEFRAG_COST_BYTES 1024u
/* Each released block of a sparse class allows this many compaction moves; one call makes at most MOVES_MAX. */
#define MOVES_PER_RELEASE 2u
#define MOVES_MAX 8u

static_assert((MEMORY_SMALL_MAX >> 6) == FINE_MAX, "six doublings of classes");
static_assert(REGION_BYTES == SPAN_BYTES && MEMORY_SMALL_MAX == SPAN_BLOCK_ABOVE, "spans go on where pages end");

struct page {
    struct page *next, *prev; /* in the list of its class, while it has a free block */
    uint32_t mark;            /* offset in the page from which no block was ever allocated */
    uint16_t free;            /* offset + 1 of the first freed block, or 0 if there is none */
    uint16_t used;            /* blocks in use; 0: the page is free */
    uint16_t class;           /* the size class combined with the kind, as class_of_kind returns it */
    bool listed;
};

/* The blocks of one kind and size. */
struct class
{
    struct page *partial; /* pages with a free block */
    uint32_t pages;
    uint32_t used; /* blocks */
};

struct region {
    struct mapping mapping; /* pages in the mapping's gaps are neither free nor used */
    uint64_t free_pages;    /* bit mask */
    uint64_t warm_pages;    /* free pages that still have their memory */
    struct page pages[REGION_PAGES];
};
static_assert(REGION_PAGES == 64, "a region's free pages are one bit mask");
#define HEAD_BYTES ((size_t)4096)
static_assert(sizeof(struct region) <= HEAD_BYTES, "page 0 begins with the region's description");

/* A block above SPAN_BLOCK_MAX has a mapping of its own, so that it can be unmapped incrementally. */
static_assert(sizeof(struct mapping) % 16 == 0, "large blocks are aligned as malloc's");

struct memory {
    struct class classes[MEMORY_KINDS * N_CLASSES];
    /* The page that is being emptied, unlisted; its free blocks are in a bit mask instead of its list. */
    struct page *victim;
    uint32_t victim_next; /* the first block of `victim` that has not been examined */
    uint32_t moves_owed;
    uint64_t victim_free[PAGE_BYTES / FINE_MIN / 64];
    struct link warm; /* regions with a warm page */
    struct link open; /* other regions with a free page */
    struct link full; /* regions without a free page */
    struct link dead; /* unused regions and spans, to be reused or unmapped */
    struct spans spans;
    struct link large;  /* live large blocks */
    struct link doomed; /* mappings that are being unmapped incrementally */
    size_t n_free_pages, n_pages;
    unsigned n_warm_pages;
    bool keeps_region; /* set by memory_keep_region */
    size_t large_bytes, visited_bytes, churn_bytes;
    size_t limit_bytes, grain_bytes; /* the address space limit and the grain (mapping.h) */
};

struct memory *memory_new(void)
{
    struct memory *memory = must_calloc(1, sizeof *memory);
    list_init(&memory->warm);
    list_init(&memory->open);
    list_init(&memory->full);
    list_init(&memory->dead);
    list_init(&memory->large);
    list_init(&memory->doomed);
    memory->limit_bytes = mapping_limit_bytes();
    memory->grain_bytes = mapping_grain_bytes(memory->limit_bytes);
    spans_init(&memory->spans);
    return memory;
}

/* --- Classes ------------------------------------------------------------------------------------------------------ */

static unsigned class_of(size_t size)
{
    if (size <= FINE_MAX) {
        return size <= FINE_MIN ? 0 : (unsigned)(size - FINE_MIN + 1) / 2;
    }
    /* Find the power of two at or below size - 1, and then which of the 32 steps above it holds the size. */
    unsigned log = 63u - (unsigned)__builtin_clzll((unsigned long long)(size - 1));
    unsigned step = (unsigned)((size - 1) >> (log - 5)) & 31u;
    return N_FINE + (log - 6) * 32 + step;
}

/* Classes of a kind follow those of the kind before. */
static unsigned class_of_kind(enum memory_kind kind, size_t size)
{
    return (unsigned)kind * N_CLASSES + class_of(size);
}

static size_t class_bytes(unsigned class)
{
    class %= N_CLASSES;
    if (class < N_FINE) {
        return FINE_MIN + 2 * (size_t) class;
    }
    unsigned log = 6 + (class - N_FINE) / 32;
    size_t step = (class - N_FINE) % 32;
    return ((size_t)33 + step) << (log - 5);
}

size_t memory_usable(size_t size)
{
    if (size <= MEMORY_SMALL_MAX) {
        return class_bytes(class_of(size));
    }
    if (size <= SPAN_BLOCK_MAX) {
        return spans_usable(size);
    }
    /* Spare capacity for growing in place costs only address space. */
    const size_t bytes = size + sizeof(struct mapping);
    const size_t unit = (size_t)1 << (60u - (unsigned)__builtin_clzll((unsigned long long)bytes));
    return (bytes + unit - 1) / unit * unit - sizeof(struct mapping);
}

/* --- Regions and pages -------------------------------------------------------------------------------------------- */

/* Returns a discarded region or span of this size, whose memory is probably resident, or NULL if there is none. */
static struct mapping *region_reuse(struct memory *memory, size_t bytes)
{
    struct link *link = memory->dead.next;

    for (unsigned i = 0; i < KEPT_REGIONS && link != &memory->dead; i++, link = link->next) {
        struct mapping *mapping = (struct mapping *)link;
        if (mapping->bytes == bytes && mapping->gaps == 0) {
            list_remove(link);
            UNPOISON(mapping, bytes);
            return mapping;
        }
    }
    if (memory->limit_bytes != 0) {
        (void)memory_give_back(memory, 2 * bytes);
    }
    return NULL;
}

__attribute__((noinline)) static void region_open(struct memory *memory)
{
    struct mapping *reused = region_reuse(memory, REGION_BYTES);
    struct region *region = (struct region *)(reused != NULL ? reused : mapping_new_aligned(REGION_BYTES, true));
    *region = (struct region){.mapping.bytes = REGION_BYTES};
    /* Each search index has an allocator. So where address space counts, an allocator's first regions are short. */
    size_t n = memory->keeps_region ? REGION_PAGES : memory->grain_bytes / PAGE_BYTES;
    while (n < REGION_PAGES && n < 4 + memory->n_pages / 2) {
        n *= 2;
    }
    region->free_pages = UINT64_MAX >> (REGION_PAGES - n);
    if (n < REGION_PAGES) {
        mapping_add_gap(&region->mapping, ~region->free_pages);
    }
    list_add(&memory->open, &region->mapping.link);
    memory->n_free_pages += n;
    memory->n_pages += n;
}

/* Move a region to the right list after its free or warm pages have changed. */
static void region_relist(struct memory *memory, struct region *region)
{
    list_remove(&region->mapping.link);
    list_add(region->warm_pages != 0   ? &memory->warm
             : region->free_pages != 0 ? &memory->open
                                       : &memory->full,
             &region->mapping.link);
}

static struct region *region_of(const void *block)
{
    return (struct region *)((uintptr_t)block & ~(uintptr_t)(REGION_BYTES - 1));
}

static uint8_t *page_address(const struct page *page)
{
    struct region *region = region_of(page);
    return (uint8_t *)region + (size_t)(page - region->pages) * PAGE_BYTES;
}

/* Offset of the first block: page 0 begins with the region's description. */
static uint32_t page_begin(const struct page *page)
{
    return page == region_of(page)->pages ? (uint32_t)((sizeof(struct region) + 63) & ~(size_t)63) : 0;
}

static uint32_t page_blocks(const struct page *page)
{
    return (uint32_t)((PAGE_BYTES - page_begin(page)) / class_bytes(page->class));
}

static void page_list(struct memory *memory, struct page *page)
{
    struct page **list = &memory->classes[page->class].partial;
    page->prev = NULL;
    page->next = *list;
    if (*list != NULL) {
        (*list)->prev = page;
    }
    *list = page;
    page->listed = true;
}

static void page_unlist(struct memory *memory, struct page *page)
{
    if (page->prev != NULL) {
        page->prev->next = page->next;
    } else {
        assert(memory->classes[page->class].partial == page);
        memory->classes[page->class].partial = page->next;
    }
    if (page->next != NULL) {
        page->next->prev = page->prev;
    }
    page->listed = false;
}

static struct page *page_take(struct memory *memory, unsigned class)
{
    const bool warm = !list_empty(&memory->warm);
    if (!warm && list_empty(&memory->open)) {
        region_open(memory);
    }
    struct region *region = (struct region *)(warm ? memory->warm.next : memory->open.next);
    assert(region->free_pages != 0);
    unsigned i = (unsigned)__builtin_ctzll(warm ? region->warm_pages : region->free_pages);
    region->free_pages &= ~((uint64_t)1 << i);
    region->warm_pages &= ~((uint64_t)1 << i);
    memory->n_free_pages--;
    memory->n_warm_pages -= warm ? 1 : 0;
    region_relist(memory, region);
    struct page *page = &region->pages[i];
    assert(page->used == 0);
    assert(!page->listed);
    page->mark = page_begin(page);
    memory->classes[class].pages++;
    memory->churn_bytes += PAGE_BYTES;
    page->free = 0;
    page->class = (uint16_t) class;
    POISON(page_address(page) + page->mark, PAGE_BYTES - page->mark);
    page_list(memory, page);
    return page;
}

static void page_give(struct memory *memory, struct page *page)
{
    struct region *region = region_of(page);
    unsigned i = (unsigned)(page - region->pages);
    if (page->listed) {
        page_unlist(memory, page);
    }
    memory->classes[page->class].pages--;
    region->free_pages |= (uint64_t)1 << i;
    region->warm_pages |= (uint64_t)1 << i;
    memory->n_free_pages++;
    memory->n_warm_pages++;
    region_relist(memory, region);
    if ((region->free_pages | region->mapping.gaps) == UINT64_MAX &&
        (region->mapping.gaps != 0 || memory->n_free_pages > REGION_PAGES + WARM_PAGES_MAX)) {
        const size_t n = (size_t)__builtin_popcountll(region->free_pages);
        memory->n_free_pages -= n;
        memory->n_warm_pages -= (unsigned)__builtin_popcountll(region->warm_pages);
        memory->n_pages -= n;
        list_remove(&region->mapping.link);
        list_add(&memory->dead, &region->mapping.link);
    }
}

/* Unmaps the grain that contains page `i`. Returns false if that grain holds the region's description or a used
 * page. */
static bool grain_unmap(struct memory *memory, struct region *region, unsigned i)
{
    const unsigned n = (unsigned)(memory->grain_bytes / PAGE_BYTES);
    const uint64_t pages = UINT64_MAX >> (REGION_PAGES - n) << (i - i % n);

    if (i < n || (region->free_pages & pages) != pages) {
        return false;
    }
    mapping_add_gap(&region->mapping, pages);
    memory->n_pages -= n;
    memory->n_free_pages -= n;
    memory->n_warm_pages -= (unsigned)__builtin_popcountll(region->warm_pages & pages);
    region->free_pages &= ~pages;
    region->warm_pages &= ~pages;
    return true;
}

/* Return the memory of a warm page to the system. That is not done as soon as a page becomes free: when keys are
 * removed in random order, each of the last thousands frees a page. */
static void page_purge(struct memory *memory)
{
    assert(!list_empty(&memory->warm));
    struct region *region = (struct region *)memory->warm.prev;
    const unsigned i = (unsigned)__builtin_ctzll(region->warm_pages);
    const size_t kept = i == 0 ? HEAD_BYTES : 0;
    if (!grain_unmap(memory, region, i)) {
        /* Failure only means that the memory stays. */
        (void)madvise(page_address(&region->pages[i]) + kept, PAGE_BYTES - kept, MADV_DONTNEED);
        region->warm_pages &= ~((uint64_t)1 << i);
        memory->n_warm_pages--;
    }
    if (region->warm_pages == 0) {
        region_relist(memory, region);
    }
}

/* --- Small blocks ------------------------------------------------------------------------------------------------- */

static void *small_alloc(struct memory *memory, unsigned class)
{
    struct page *page = memory->classes[class].partial;
    if (page == NULL) {
        page = page_take(memory, class);
    }
    size_t bytes = class_bytes(class);
    uint8_t *base = page_address(page);
    uint8_t *block;
    if (page->free != 0) {
        block = base + page->free - 1;
        UNPOISON(block, bytes);
        memcpy(&page->free, block, sizeof page->free);
    } else {
        block = base + page->mark;
        page->mark += (uint32_t)bytes;
        assert(page->mark <= PAGE_BYTES);
        UNPOISON(block, bytes);
    }
    page->used++;
    memory->classes[class].used++;
    if (page->free == 0 && page->mark + bytes > PAGE_BYTES) {
        page_unlist(memory, page);
    }
    return block;
}

static bool class_is_sparse(const struct memory *memory, unsigned class)
{
    if (class < N_CLASSES) {
        return false; /* blocks of the kind MEMORY_FIXED never move */
    }
    const struct class *c = &memory->classes[class];
    uint32_t page = (uint32_t)(PAGE_BYTES / class_bytes(class));
    uint32_t blocks = c->pages * page;
    bool slots = class / N_CLASSES == MEMORY_SLOTS;
    uint32_t spare = slots ? page : 2 * page;
    return blocks > c->used + spare && blocks - c->used > c->used / (slots ? SPARSE_SLOTS : SPARSE_KEYS);
}

/* Choose the emptiest of the first pages of a sparse class, and take it out of use. */
static void victim_choose(struct memory *memory, unsigned class)
{
    struct page *victim = NULL;
    unsigned looked_at = 0;
    for (struct page *page = memory->classes[class].partial; page != NULL && looked_at < 8; page = page->next) {
        if (victim == NULL || page->used < victim->used) {
            victim = page;
        }
        looked_at++;
    }
    /* The moved blocks need another page, preferably not a new one. */
    if (looked_at < 2) {
        return;
    }
    if (victim->used == 0) {
        page_give(memory, victim);
        return;
    }
    page_unlist(memory, victim);
    memory->victim = victim;
    memory->victim_next = 0;
    memset(memory->victim_free, 0, sizeof memory->victim_free);
    uint32_t begin = page_begin(victim);
    uint32_t bytes = (uint32_t)class_bytes(class);
    const uint8_t *base = page_address(victim);
    while (victim->free != 0) {
        uint32_t offset = victim->free - 1u;
        uint32_t i = (offset - begin) / bytes;
        memory->victim_free[i / 64] |= UINT64_C(1) << i % 64;
        UNPOISON(base + offset, sizeof victim->free);
        memcpy(&victim->free, base + offset, sizeof victim->free);
        POISON(base + offset, bytes);
    }
}

static void victim_release(struct memory *memory, uint32_t offset)
{
    struct page *page = memory->victim;
    uint32_t i = (offset - page_begin(page)) / (uint32_t)class_bytes(page->class);
    memory->victim_free[i / 64] |= UINT64_C(1) << i % 64;
    if (page->used == 0) {
        memory->victim = NULL;
        page_give(memory, page);
    }
}

static void small_release(struct memory *memory, void *block, unsigned class)
{
    struct region *region = region_of(block);
    size_t offset = (size_t)((uint8_t *)block - (uint8_t *)region);
    struct page *page = &region->pages[offset / PAGE_BYTES];
    assert(page->class == class);
    assert(page->used > 0);
    page->used--;
    memory->classes[class].used--;
    if (page == memory->victim) {
        POISON(block, class_bytes(class));
        victim_release(memory, (uint32_t)(offset % PAGE_BYTES));
        return;
    }
    memcpy(block, &page->free, sizeof page->free);
    POISON(block, class_bytes(class));
    page->free = (uint16_t)(offset % PAGE_BYTES + 1);
    if (!page->listed) {
        page_list(memory, page);
    }
    /* A class keeps its last page, unless it is for hash table slots: those classes are many and short-lived. */
    bool keeps = class / N_CLASSES != MEMORY_SLOTS && page->next == NULL && page->prev == NULL;
    if (page->used == 0 && !keeps) {
        page_give(memory, page);
    } else if (class_is_sparse(memory, class)) {
        memory->moves_owed += MOVES_PER_RELEASE;
        if (memory->victim == NULL) {
            victim_choose(memory, class);
        }
    }
}

/* Moves the next block out of the victim. */
static void victim_move(struct memory *memory, memory_move *move, void *ctx)
{
    struct page *page = memory->victim;
    uint32_t bytes = (uint32_t)class_bytes(page->class);
    uint32_t i = memory->victim_next;
    while (memory->victim_free[i / 64] >> i % 64 & 1) {
        i++;
    }
    assert(i < page_blocks(page));
    memory->victim_next = i + 1;
    uint8_t *from = page_address(page) + page_begin(page) + (size_t)i * bytes;
    unsigned class = page->class;
    move(ctx, (enum memory_kind)(class / N_CLASSES), small_alloc(memory, class), from, bytes);
    small_release(memory, from, class);
    /* Continue with the next page while the class is still sparse. */
    if (memory->victim == NULL && class_is_sparse(memory, class)) {
        victim_choose(memory, class);
    }
}

void memory_tidy(struct memory *memory, memory_move *move, void *ctx)
{
    unsigned moves = memory->moves_owed < MOVES_MAX ? memory->moves_owed : MOVES_MAX;
    for (; moves > 0 && memory->victim != NULL; moves--) {
        memory->moves_owed--;
        victim_move(memory, move, ctx);
    }
    /* Cap the owed moves, so that a command that releases thousands of blocks does not slow down all later ones. */
    memory->moves_owed = memory->victim == NULL ? 0 : memory->moves_owed < 1024 ? memory->moves_owed : 1024;
}

/* The pages that compacting a class would free, less one as a margin. */
static uint32_t class_spare_pages(const struct memory *memory, unsigned class)
{
    const struct class *c = &memory->classes[class];
    const uint32_t needed = c->pages < 2 ? c->pages : c->used / (uint32_t)(PAGE_BYTES / class_bytes(class)) + 2;

    return c->pages > needed ? c->pages - needed : 0;
}

static void small_defrag(struct memory *memory, void *block, size_t size, memory_move *move, void *ctx)
{
    const struct page *page = &region_of(block)->pages[(uintptr_t)block % REGION_BYTES / PAGE_BYTES];
    const unsigned class = page->class;
    const struct page *target = memory->classes[class].partial;
    const uint32_t blocks = page_blocks(page);

    assert(class % N_CLASSES == class_of(size));
    if (target == NULL || target == page || blocks - page->used <= blocks / DENSE_PART ||
        class_spare_pages(memory, class) == 0) {
        return;
    }
    move(ctx, (enum memory_kind)(class / N_CLASSES), small_alloc(memory, class), block, class_bytes(class));
    small_release(memory, block, class);
}

unsigned memory_defrag_block(struct memory *memory, enum memory_kind kind, struct iovec block, memory_move *move,
                             void *ctx)
{
    memory->visited_bytes += block.iov_len;
    if (block.iov_len <= MEMORY_SMALL_MAX) {
        small_defrag(memory, block.iov_base, block.iov_len, move, ctx);
        return 1;
    }
    void *to = block.iov_len <= SPAN_BLOCK_MAX ? spans_alloc_denser(&memory->spans, block.iov_base) : NULL;
    if (to == NULL) {
        return 1;
    }
    move(ctx, kind, to, block.iov_base, spans_usable(block.iov_len));
    spans_release(&memory->spans, block.iov_base, &memory->dead);
    return (unsigned)(block.iov_len / DEFRAG_COST_BYTES);
}

size_t memory_visited(const struct memory *memory)
{
    return memory->visited_bytes;
}

size_t memory_churn(const struct memory *memory)
{
    return memory->churn_bytes;
}

size_t memory_fragmented(const struct memory *memory)
{
    size_t pages = 0;

    for (unsigned class = 0; class < MEMORY_KINDS * N_CLASSES; class ++) {
        pages += class_spare_pages(memory, class);
    }
    return pages * PAGE_BYTES + spans_fragmented(&memory->spans);
}

/* --- Larger blocks ------------------------------------------------------------------------------------------------ */

static void *medium_alloc(struct memory *memory, size_t size)
{
    /* Spans can't use free pages, so return as many bytes of free pages to the system now. */
    for (size_t at = 0; at < size && memory->n_warm_pages > WARM_PAGES_MAX; at += PAGE_BYTES) {
        page_purge(memory);
    }
    if (!spans_have_free_block(&memory->spans, size)) {
        const size_t bytes = spans_length(size, memory->grain_bytes);
        struct mapping *reused = region_reuse(memory, bytes);
        spans_add(&memory->spans, reused != NULL ? reused : mapping_new_aligned(bytes, false), size, reused != NULL);
    }
    return spans_alloc(&memory->spans, size);
}

static void *large_alloc(struct memory *memory, size_t size)
{
    size_t bytes = memory_usable(size) + sizeof(struct mapping);
    /* Free at least as much waiting memory as is allocated now. So the memory of the process never grows far above the
     * memory in use. */
    memory_give_back(memory, 2 * bytes);
    struct mapping *large = mapping_new(bytes);
    list_add(&memory->large, &large->link);
    memory->large_bytes += bytes;
    return large + 1;
}

void *memory_grow(struct memory *memory, void *block, size_t size)
{
    struct mapping *large = (struct mapping *)block - 1;
    const size_t bytes = memory_usable(size) + sizeof(struct mapping);
    if (bytes > large->bytes) {
        memory->large_bytes += bytes - large->bytes;
        memory->churn_bytes += bytes - large->bytes;
        list_remove(&large->link);
        large = mapping_grow(large, bytes);
        list_add(&memory->large, &large->link);
    }
    return large + 1;
}

struct iovec memory_split(struct memory *memory, void *block, size_t size)
{
    struct mapping *large = (struct mapping *)block - 1;
    const size_t bytes = (size + sizeof *large + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    assert(bytes <= large->bytes);
    const struct iovec rest = {(uint8_t *)large + bytes, large->bytes - bytes};
    memory->large_bytes -= rest.iov_len;
    large->bytes = bytes;
    return rest;
}

static void large_release(struct memory *memory, void *block)
{
    struct mapping *large = (struct mapping *)block - 1;
    list_remove(&large->link);
    memory->large_bytes -= large->bytes;
    list_add(&memory->doomed, &large->link);
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

void *memory_alloc(struct memory *memory, enum memory_kind kind, size_t size)
{
    assert(size > 0);
    if (size <= MEMORY_SMALL_MAX) {
        return small_alloc(memory, class_of_kind(kind, size));
    }
    memory->churn_bytes += size;
    return size <= SPAN_BLOCK_MAX ? medium_alloc(memory, size) : large_alloc(memory, size);
}

void memory_release(struct memory *memory, enum memory_kind kind, void *block, size_t size)
{
    memory->churn_bytes += size;
    if (size <= MEMORY_SMALL_MAX) {
        small_release(memory, block, class_of_kind(kind, size));
    } else if (size <= SPAN_BLOCK_MAX) {
        spans_release(&memory->spans, block, &memory->dead);
    } else {
        large_release(memory, block);
    }
}

void memory_prefetch(const void *block)
{
    __builtin_prefetch(&region_of(block)->pages[(uintptr_t)block % REGION_BYTES / PAGE_BYTES].used, 1);
}

/* Reset the bookkeeping after the live blocks were discarded or detached. */
static void forget_live(struct memory *memory)
{
    memset(memory->classes, 0, sizeof memory->classes);
    memory->victim = NULL;
    memory->moves_owed = 0;
    memory->n_pages = 0;
    memory->n_free_pages = 0;
    memory->n_warm_pages = 0;
    memory->large_bytes = 0;
}

void memory_discard(struct memory *memory)
{
    list_join(&memory->dead, &memory->warm);
    list_join(&memory->dead, &memory->open);
    list_join(&memory->dead, &memory->full);
    list_join(&memory->doomed, &memory->large);
    spans_discard(&memory->spans, &memory->dead);
    forget_live(memory);
}

struct memory *memory_detach(struct memory *memory)
{
    struct memory *detached = memory_new();
    memcpy(detached->classes, memory->classes, sizeof detached->classes);
    memcpy(detached->victim_free, memory->victim_free, sizeof detached->victim_free);
    detached->victim = memory->victim;
    detached->victim_next = memory->victim_next;
    detached->moves_owed = memory->moves_owed;
    detached->n_pages = memory->n_pages;
    detached->n_free_pages = memory->n_free_pages;
    detached->n_warm_pages = memory->n_warm_pages;
    detached->large_bytes = memory->large_bytes;
    list_join(&detached->warm, &memory->warm);
    list_join(&detached->open, &memory->open);
    list_join(&detached->full, &memory->full);
    list_join(&detached->large, &memory->large);
    spans_move(&detached->spans, &memory->spans);
    forget_live(memory);
    return detached;
}

void memory_absorb(struct memory *memory, struct memory *other)
{
    memory_discard(other);
    list_join(&memory->dead, &other->dead);
    list_join(&memory->doomed, &other->doomed);
    free(other);
}

static bool has_spare_region(const struct memory *memory)
{
    const struct link *link = memory->dead.next;
    const unsigned kept = !memory->keeps_region ? 0 : memory->limit_bytes != 0 ? 2 : KEPT_REGIONS;
    for (unsigned i = 0; i < kept && link != &memory->dead; i++) {
        link = link->next;
    }
    return link != &memory->dead;
}

/* Returns the next mapping to unmap, or NULL if there is none. */
static struct mapping *next_doomed(struct memory *memory)
{
    if (list_empty(&memory->doomed)) {
        if (!has_spare_region(memory)) {
            return NULL;
        }
        struct link *oldest = memory->dead.prev;
        list_remove(oldest);
        list_add(&memory->doomed, oldest);
    }
    return (struct mapping *)memory->doomed.next;
}

bool memory_give_back(struct memory *memory, size_t bytes)
{
    while (bytes > 0) {
        size_t given = 0;
        struct mapping *doomed = next_doomed(memory);
        if (doomed != NULL) {
            given = mapping_shrink(doomed, bytes);
        } else if (memory->n_warm_pages > WARM_PAGES_MAX) {
            page_purge(memory);
            given = PAGE_BYTES;
        } else if (memory->keeps_region || (given = spans_purge(&memory->spans)) == 0) {
            return false;
        }
        bytes -= given < bytes ? given : bytes;
    }
    return true;
}

void memory_keep_region(struct memory *memory)
{
    memory->keeps_region = true;
}

void memory_free(struct memory *memory)
{
    if (memory == NULL) {
        return;
    }
    memory->keeps_region = false;
    memory_discard(memory);
    while (memory_give_back(memory, SIZE_MAX / 2)) {
    }
    free(memory);
}

size_t memory_used(const struct memory *memory)
{
    size_t bytes = memory->spans.used_bytes + memory->large_bytes;

    for (unsigned class = 0; class < MEMORY_KINDS * N_CLASSES; class ++) {
        if (memory->classes[class].used > 0) { /* most classes are empty, and this is called often */
            bytes += memory->classes[class].used * class_bytes(class);
        }
    }
    return bytes;
}

size_t memory_bytes(const struct memory *memory)
{
    return (memory->n_pages - memory->n_free_pages) * PAGE_BYTES + memory->spans.used_bytes + memory->large_bytes;
}

size_t memory_mapped(const struct memory *memory)
{
    return memory->n_pages * PAGE_BYTES + memory->spans.mapped_bytes + memory->large_bytes;
}

static size_t bytes_of_mappings(const struct link *list)
{
    size_t bytes = 0;
    for (const struct link *link = list->next; link != list; link = link->next) {
        bytes += ((const struct mapping *)link)->bytes;
    }
    return bytes;
}

size_t memory_garbage(const struct memory *memory)
{
    return bytes_of_mappings(&memory->doomed) + bytes_of_mappings(&memory->dead);
}

size_t memory_limit(const struct memory *memory)
{
    return memory->limit_bytes;
}
