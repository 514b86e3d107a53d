#include "store/keyspace/spans.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>

#include "store/keyspace/poison.h"

#define HEAD_BYTES ((size_t)4096)
#define WORDS (SPAN_BYTES / SPAN_BLOCK_ABOVE / 64)
/* Free blocks stay resident up to this size, or up to a fraction of the used bytes if that is more. Reusing them costs
 * no page faults. */
#define DIRTY_BYTES_KEPT ((size_t)4 * 1024 * 1024)
#define DIRTY_PART_KEPT 16u
/* Defragmentation leaves a span alone if at most 1/DENSE_PART of it is free. */
#define DENSE_PART 32u

/* Free blocks are tracked in bit masks, not in lists, since their memory may be returned to the system. */
struct span {
    struct mapping mapping;
    uint32_t class, block_bytes;
    uint32_t n_blocks, n_used, n_dirty;
    uint64_t free[WORDS], dirty[WORDS];
};
static_assert(sizeof(struct span) <= HEAD_BYTES, "the blocks begin behind it");
static_assert(SPAN_BLOCK_MAX == SPAN_BLOCK_ABOVE << SPAN_CLASSES / 32, "the last class");

static unsigned class_of(size_t size)
{
    assert(size > SPAN_BLOCK_ABOVE && size <= SPAN_BLOCK_MAX);
    const unsigned log = 63u - (unsigned)__builtin_clzll((unsigned long long)(size - 1));
    return (log - 12) * 32 + ((unsigned)((size - 1) >> (log - 5)) & 31u);
}

size_t spans_usable(size_t size)
{
    const unsigned class = class_of(size);
    return ((size_t)33 + class % 32) << (7 + class / 32);
}

static bool has_bit(const uint64_t *words, uint32_t i)
{
    return (words[i / 64] >> i % 64 & 1) != 0;
}

static struct span *span_of(void *block)
{
    return (struct span *)(void *)((uint8_t *)block - (uintptr_t)block % SPAN_BYTES);
}

static uint8_t *block_at(struct span *span, uint32_t i)
{
    return (uint8_t *)span + HEAD_BYTES + (size_t)i * span->block_bytes;
}

/* Adds an unlisted span to the list of full spans, or to its class's open list. */
static void enlist(struct spans *spans, struct span *span)
{
    struct link *open = &spans->open[span->class];

    if (span->n_used == span->n_blocks) {
        list_add(&spans->full, &span->mapping.link);
    } else {
        list_add(span->n_dirty > 0 ? open : open->prev, &span->mapping.link);
    }
}

void spans_init(struct spans *spans)
{
    *spans = (struct spans){0};
    list_init(&spans->full);
    for (unsigned i = 0; i < SPAN_CLASSES; i++) {
        list_init(&spans->open[i]);
    }
}

bool spans_have_free_block(const struct spans *spans, size_t size)
{
    return !list_empty(&spans->open[class_of(size)]);
}

size_t spans_length(size_t size, size_t grain_bytes)
{
    if (grain_bytes == SPAN_BYTES) {
        return SPAN_BYTES;
    }
    const size_t page = getauxval(AT_PAGESZ), block = spans_usable(size);
    const size_t least = grain_bytes > SPAN_BLOCK_MAX ? grain_bytes : SPAN_BLOCK_MAX;
    return (HEAD_BYTES + (least + block - 1) / block * block + page - 1) / page * page;
}

void spans_add(struct spans *spans, struct mapping *mapping, size_t size, bool is_resident)
{
    struct span *span = (struct span *)mapping;
    const size_t bytes = mapping->bytes;

    if (is_resident) { /* with huge pages, each class in use would take 2 MiB, and holes would be filled again */
        (void)madvise(mapping, bytes, MADV_NOHUGEPAGE);
    }
    *span = (struct span){.mapping.bytes = bytes, .class = class_of(size), .block_bytes = (uint32_t)spans_usable(size)};
    span->n_blocks = (uint32_t)((bytes - HEAD_BYTES) / span->block_bytes);
    span->n_dirty = is_resident ? span->n_blocks : 0;
    for (uint32_t i = 0; i < span->n_blocks; i += 64) {
        span->free[i / 64] = span->n_blocks - i >= 64 ? UINT64_MAX : (UINT64_C(1) << (span->n_blocks - i)) - 1;
        span->dirty[i / 64] = is_resident ? span->free[i / 64] : 0;
    }
    POISON(block_at(span, 0), bytes - HEAD_BYTES);
    spans->dirty_bytes += (size_t)span->n_dirty * span->block_bytes;
    spans->mapped_bytes += bytes;
    spans->classes[span->class].n_free += span->n_blocks;
    enlist(spans, span);
}

static void *take_block(struct spans *spans, struct span *span)
{
    const bool is_dirty = span->n_dirty > 0;
    const uint64_t *words = is_dirty ? span->dirty : span->free;
    uint32_t word = 0;

    while (words[word] == 0) {
        word++;
    }
    const uint32_t bit = (uint32_t)__builtin_ctzll(words[word]);
    span->free[word] &= ~(UINT64_C(1) << bit);
    span->dirty[word] &= ~(UINT64_C(1) << bit);
    span->n_used++;
    spans->classes[span->class].n_free--;
    span->n_dirty -= is_dirty;
    spans->used_bytes += span->block_bytes;
    spans->dirty_bytes -= is_dirty ? span->block_bytes : 0;
    if (span->n_used == span->n_blocks || (is_dirty && span->n_dirty == 0)) {
        list_remove(&span->mapping.link);
        enlist(spans, span);
    }
    UNPOISON(block_at(span, word * 64 + bit), span->block_bytes);
    return block_at(span, word * 64 + bit);
}

void *spans_alloc(struct spans *spans, size_t size)
{
    const struct link *open = &spans->open[class_of(size)];

    assert(!list_empty(open));
    return take_block(spans, (struct span *)open->next);
}

void *spans_alloc_denser(struct spans *spans, void *block)
{
    struct span *span = span_of(block);
    struct span_class *class = &spans->classes[span->class];

    if (class->n_free <= span->n_blocks || span->n_blocks - span->n_used <= span->n_blocks / DENSE_PART) {
        return NULL;
    }
    if (class->target == NULL || class->target->n_used == class->target->n_blocks) {
        class->target = span;
    }
    return class->target != span ? take_block(spans, class->target) : NULL;
}

size_t spans_fragmented(const struct spans *spans)
{
    size_t bytes = 0;

    for (unsigned i = 0; spans->mapped_bytes > 0 && i < SPAN_CLASSES; i++) {
        if (spans->classes[i].n_free > 0) {
            const struct span *span = (const struct span *)spans->open[i].next;
            bytes += (spans->classes[i].n_free - 1) / span->n_blocks * span->mapping.bytes;
        }
    }
    return bytes;
}

void spans_release(struct spans *spans, void *block, struct link *dead)
{
    const size_t offset = (uintptr_t)block % SPAN_BYTES;
    struct span *span = span_of(block);
    struct span_class *class = &spans->classes[span->class];
    const uint32_t i = (uint32_t)((offset - HEAD_BYTES) / span->block_bytes);

    assert(block == block_at(span, i));
    assert(!has_bit(span->free, i));
    POISON(block, span->block_bytes);
    span->free[i / 64] |= UINT64_C(1) << i % 64;
    span->dirty[i / 64] |= UINT64_C(1) << i % 64;
    span->n_used--;
    class->n_free++;
    span->n_dirty++;
    spans->used_bytes -= span->block_bytes;
    spans->dirty_bytes += span->block_bytes;
    list_remove(&span->mapping.link);
    /* A class keeps its last span, unless address space is limited. */
    if (span->n_used > 0 || (span->mapping.bytes == SPAN_BYTES && list_empty(&spans->open[span->class]))) {
        enlist(spans, span);
        return;
    }
    spans->dirty_bytes -= (size_t)span->n_dirty * span->block_bytes;
    spans->mapped_bytes -= span->mapping.bytes;
    class->n_free -= span->n_blocks;
    class->target = class->target != span ? class->target : NULL;
    list_add(dead, &span->mapping.link);
}

void spans_discard(struct spans *spans, struct link *dead)
{
    if (spans->mapped_bytes == 0) {
        return;
    }
    list_join(dead, &spans->full);
    for (unsigned i = 0; i < SPAN_CLASSES; i++) {
        list_join(dead, &spans->open[i]);
    }
    spans->used_bytes = spans->dirty_bytes = spans->mapped_bytes = 0;
    memset(spans->classes, 0, sizeof spans->classes);
}

void spans_move(struct spans *to, struct spans *from)
{
    assert(to->mapped_bytes == 0);
    list_join(&to->full, &from->full);
    for (unsigned i = 0; i < SPAN_CLASSES; i++) {
        list_join(&to->open[i], &from->open[i]);
    }
    to->used_bytes = from->used_bytes;
    to->dirty_bytes = from->dirty_bytes;
    to->mapped_bytes = from->mapped_bytes;
    memcpy(to->classes, from->classes, sizeof to->classes);
    spans_init(from);
}

/* Returns to the system the pages that lie within the free blocks [first, end). */
static void purge_run(struct span *span, uint32_t first, uint32_t end)
{
    const size_t page = getauxval(AT_PAGESZ);
    const size_t from = (HEAD_BYTES + (size_t)first * span->block_bytes + page - 1) / page * page;
    const size_t to =
        end == span->n_blocks ? span->mapping.bytes : (HEAD_BYTES + (size_t)end * span->block_bytes) / page * page;

    if (from < to) {
        (void)madvise((uint8_t *)span + from, to - from, MADV_DONTNEED); /* after a failure the memory just stays */
    }
}

static void purge_span(struct span *span)
{
    for (uint32_t first = 0, end = 0; first < span->n_blocks; first = ++end) {
        bool is_dirty = false;
        for (; end < span->n_blocks && has_bit(span->free, end); end++) {
            is_dirty = is_dirty || has_bit(span->dirty, end);
        }
        if (is_dirty) {
            purge_run(span, first, end);
        }
    }
    for (size_t i = 0; i < WORDS; i++) {
        span->dirty[i] = 0;
    }
    span->n_dirty = 0;
}

size_t spans_purge(struct spans *spans)
{
    if (spans->dirty_bytes <= DIRTY_BYTES_KEPT || spans->dirty_bytes <= spans->used_bytes / DIRTY_PART_KEPT) {
        return 0;
    }
    for (unsigned looked_at = 0;; looked_at++) {
        assert(looked_at < SPAN_CLASSES);
        const struct link *open = &spans->open[spans->next_purged];
        struct span *span = (struct span *)open->next;
        spans->next_purged = (spans->next_purged + 1) % SPAN_CLASSES;
        if (!list_empty(open) && span->n_dirty > 0) {
            const size_t bytes = (size_t)span->n_dirty * span->block_bytes;
            purge_span(span);
            spans->dirty_bytes -= bytes;
            list_remove(&span->mapping.link);
            enlist(spans, span);
            return bytes;
        }
    }
}
