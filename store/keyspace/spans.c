#include "store/keyspace/spans.h"

#include <assert.h>
#include <stdint.h>
#include <sys/auxv.h>
#include <sys/mman.h>

#include "store/keyspace/poison.h"

#define HEAD_BYTES ((size_t)4096)
#define WORDS (SPAN_BYTES / SPAN_BLOCK_ABOVE / 64)
/* So much stays dirty, or this part of the used bytes if that is more. A reused block then costs no page faults. */
#define DIRTY_BYTES_KEPT ((size_t)4 * 1024 * 1024)
#define DIRTY_PART_KEPT 16u

/* The lists of free blocks are bit masks here, since the blocks themselves may lose their bytes. */
struct span {
    struct link link; /* first: a link is its span */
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

static uint8_t *block_at(struct span *span, uint32_t i)
{
    return (uint8_t *)span + HEAD_BYTES + (size_t)i * span->block_bytes;
}

/* Puts the span, which is in no list, where it belongs. */
static void enlist(struct spans *spans, struct span *span)
{
    struct link *open = &spans->open[span->class];

    if (span->n_used == span->n_blocks) {
        list_add(&spans->full, &span->link);
    } else {
        list_add(span->n_dirty > 0 ? open : open->prev, &span->link);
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

bool spans_have_room(const struct spans *spans, size_t size)
{
    return !list_empty(&spans->open[class_of(size)]);
}

void spans_add(struct spans *spans, void *region, size_t size, bool is_resident)
{
    struct span *span = region;

    /* With huge pages, each class in use would take 2 MiB, and holes would be filled again. */
    (void)madvise(region, SPAN_BYTES, MADV_NOHUGEPAGE);
    *span = (struct span){.class = class_of(size), .block_bytes = (uint32_t)spans_usable(size)};
    span->n_blocks = (uint32_t)((SPAN_BYTES - HEAD_BYTES) / span->block_bytes);
    span->n_dirty = is_resident ? span->n_blocks : 0;
    for (uint32_t i = 0; i < span->n_blocks; i += 64) {
        span->free[i / 64] = span->n_blocks - i >= 64 ? UINT64_MAX : (UINT64_C(1) << (span->n_blocks - i)) - 1;
        span->dirty[i / 64] = is_resident ? span->free[i / 64] : 0;
    }
    POISON(block_at(span, 0), SPAN_BYTES - HEAD_BYTES);
    spans->dirty_bytes += (size_t)span->n_dirty * span->block_bytes;
    spans->n++;
    enlist(spans, span);
}

void *spans_alloc(struct spans *spans, size_t size)
{
    assert(spans_have_room(spans, size));
    struct span *span = (struct span *)spans->open[class_of(size)].next;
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
    span->n_dirty -= is_dirty;
    spans->used_bytes += span->block_bytes;
    spans->dirty_bytes -= is_dirty ? span->block_bytes : 0;
    if (span->n_used == span->n_blocks || (is_dirty && span->n_dirty == 0)) {
        list_remove(&span->link);
        enlist(spans, span);
    }
    UNPOISON(block_at(span, word * 64 + bit), span->block_bytes);
    return block_at(span, word * 64 + bit);
}

void spans_release(struct spans *spans, void *block, struct link *dead)
{
    const size_t offset = (uintptr_t)block % SPAN_BYTES;
    struct span *span = (struct span *)(void *)((uint8_t *)block - offset);
    const uint32_t i = (uint32_t)((offset - HEAD_BYTES) / span->block_bytes);

    assert(block == block_at(span, i));
    assert(!has_bit(span->free, i));
    POISON(block, span->block_bytes);
    span->free[i / 64] |= UINT64_C(1) << i % 64;
    span->dirty[i / 64] |= UINT64_C(1) << i % 64;
    span->n_used--;
    span->n_dirty++;
    spans->used_bytes -= span->block_bytes;
    spans->dirty_bytes += span->block_bytes;
    list_remove(&span->link);
    if (span->n_used > 0 || list_empty(&spans->open[span->class])) { /* a class keeps its last one */
        enlist(spans, span);
        return;
    }
    spans->dirty_bytes -= (size_t)span->n_dirty * span->block_bytes;
    spans->n--;
    list_add(dead, &span->link);
}

void spans_discard(struct spans *spans, struct link *dead)
{
    if (spans->n == 0) {
        return;
    }
    list_join(dead, &spans->full);
    for (unsigned i = 0; i < SPAN_CLASSES; i++) {
        list_join(dead, &spans->open[i]);
    }
    spans->used_bytes = spans->dirty_bytes = spans->n = 0;
}

void spans_move(struct spans *to, struct spans *from)
{
    assert(to->n == 0);
    list_join(&to->full, &from->full);
    for (unsigned i = 0; i < SPAN_CLASSES; i++) {
        list_join(&to->open[i], &from->open[i]);
    }
    to->used_bytes = from->used_bytes;
    to->dirty_bytes = from->dirty_bytes;
    to->n = from->n;
    from->used_bytes = from->dirty_bytes = from->n = 0;
}

/* Gives back the pages that lie within the free blocks from `first` up to before `end`. */
static void purge_run(struct span *span, uint32_t first, uint32_t end)
{
    const size_t page = getauxval(AT_PAGESZ);
    const size_t from = (HEAD_BYTES + (size_t)first * span->block_bytes + page - 1) / page * page;
    const size_t to = end == span->n_blocks ? SPAN_BYTES : (HEAD_BYTES + (size_t)end * span->block_bytes) / page * page;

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
            list_remove(&span->link);
            enlist(spans, span);
            return bytes;
        }
    }
}
