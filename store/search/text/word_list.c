#include "store/search/text/word_list.h"

#include <assert.h>

#include "store/value/fields.h"

#define BLOCK_BYTES_MAX 128u
#define POSTING_BYTES_MAX 10u

static struct word_block *blocks_of(const struct word_list *list)
{
    return list->n_blocks > 1 ? list->many : (struct word_block *)(uintptr_t)&list->one;
}

/* Returns the bytes to allocate for a block of length `len`, or 0 if the block fits into the space of its pointer. */
static size_t block_capacity(size_t len)
{
    return len <= sizeof(uint8_t *) ? 0 : (len + 15) / 16 * 16;
}

static size_t headers_capacity(uint32_t n)
{
    return n <= 1 ? 0 : sizeof(struct word_block) << (32 - __builtin_clz(n - 1));
}

static uint8_t *bytes_of(struct word_block *block)
{
    return block_capacity(block->len) > 0 ? block->elsewhere : block->here;
}

static struct word_reader reader_of_block(struct word_block *block)
{
    return (struct word_reader){.at = bytes_of(block), .end = bytes_of(block) + block->len};
}

static uint32_t find_block(const struct word_list *list, uint32_t id, uint32_t low, uint32_t high)
{
    const struct word_block *blocks = blocks_of(list);

    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (blocks[middle].last < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Blocks lie anywhere in memory, so the next one is prefetched. */
static bool open_block(const struct word_list *list, uint32_t i, struct word_reader *reader)
{
    if (i + 1 < list->n_blocks) {
        const uint8_t *next = bytes_of(&blocks_of(list)[i + 1]);
        __builtin_prefetch(next);
        __builtin_prefetch((const void *)((uintptr_t)next + BLOCK_BYTES_MAX / 2));
    }
    if (i < list->n_blocks) {
        *reader = reader_of_block(&blocks_of(list)[i]);
        reader->block = i;
    }
    return i < list->n_blocks;
}

bool word_list_seek(const struct word_list *list, uint32_t id, struct word_reader *reader)
{
    return open_block(list, find_block(list, id, 0, list->n_blocks), reader);
}

bool word_list_advance(const struct word_list *list, uint32_t id, struct word_reader *reader)
{
    uint32_t low = reader->block + 1, high = low;

    for (uint32_t step = 1; high < list->n_blocks && blocks_of(list)[high].last < id; step *= 2) {
        low = high + 1;
        high += step;
    }
    return open_block(list, find_block(list, id, low, high < list->n_blocks ? high : list->n_blocks), reader);
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

/* A buffer for the new content of a block. */
struct writer {
    uint8_t bytes[BLOCK_BYTES_MAX + 2 * POSTING_BYTES_MAX];
    uint32_t len, last;
};

static void put_posting(struct writer *w, struct word_posting posting)
{
    uint8_t *to = put_number(w->bytes + w->len, (uint64_t)(posting.id - w->last) << 1 | (posting.count > 1));

    w->len = (uint32_t)((posting.count > 1 ? put_number(to, posting.count) : to) - w->bytes);
    w->last = posting.id;
}

struct word_list word_list_of(struct word_posting posting)
{
    struct writer w;

    w.len = w.last = 0;
    put_posting(&w, posting);
    assert(block_capacity(w.len) == 0);
    struct word_list list = {.n_blocks = 1, .one = {.last = w.last, .len = w.len}};
    memcpy(list.one.here, w.bytes, w.len);
    return list;
}

/* Appends postings that are already encoded, and end with the id `last`. */
static void put_run(struct writer *w, const uint8_t *begin, const uint8_t *end, uint32_t last)
{
    memcpy(w->bytes + w->len, begin, (size_t)(end - begin));
    w->len += (uint32_t)(end - begin);
    w->last = last;
}

static void store_block(struct word_block *block, struct memory *memory, const struct writer *w)
{
    const size_t had = block_capacity(block->len), needs = block_capacity(w->len);

    assert(w->len <= BLOCK_BYTES_MAX);
    if (had != needs && had > 0) {
        memory_release(memory, MEMORY_FIXED, block->elsewhere, had);
    }
    if (had != needs && needs > 0) {
        block->elsewhere = memory_alloc(memory, MEMORY_FIXED, needs);
    }
    block->len = w->len;
    block->last = w->last;
    memcpy(bytes_of(block), w->bytes, w->len);
}

static void resize_headers(struct word_list *list, struct memory *memory, uint32_t n)
{
    const size_t had = headers_capacity(list->n_blocks), needs = headers_capacity(n);
    struct word_list resized = {.n_blocks = n};

    if (had == needs) {
        list->n_blocks = n;
        return;
    }
    resized.many = needs > 0 ? memory_alloc(memory, MEMORY_FIXED, needs) : NULL;
    memcpy(blocks_of(&resized), blocks_of(list), (n < list->n_blocks ? n : list->n_blocks) * sizeof(struct word_block));
    if (had > 0) {
        memory_release(memory, MEMORY_FIXED, list->many, had);
    }
    *list = resized;
}

static void insert_block(struct word_list *list, struct memory *memory, uint32_t i, const struct writer *w)
{
    resize_headers(list, memory, list->n_blocks + 1);
    struct word_block *block = &blocks_of(list)[i];
    memmove(block + 1, block, (list->n_blocks - 1 - i) * sizeof *block);
    *block = (struct word_block){0};
    store_block(block, memory, w);
}

/* The common case: adds a posting after all others. A full block is not split; a new one is begun. */
static void append(struct word_list *list, struct memory *memory, struct word_posting posting)
{
    struct word_block *block = list->n_blocks > 0 ? &blocks_of(list)[list->n_blocks - 1] : NULL;
    struct writer w;

    w.len = w.last = 0;
    if (block != NULL) {
        put_run(&w, bytes_of(block), bytes_of(block) + block->len, block->last);
        put_posting(&w, posting);
        if (w.len <= BLOCK_BYTES_MAX) {
            store_block(block, memory, &w);
            return;
        }
        w.len = w.last = 0;
    }
    put_posting(&w, posting);
    insert_block(list, memory, list->n_blocks, &w);
}

/* Writes the block with `posting` added or replaced, or removed if its count is 0. Only that posting and the delta
 * after it are encoded anew. */
static void splice(struct writer *w, struct word_block *block, struct word_posting posting)
{
    struct word_reader r = reader_of_block(block), before = r;

    while (word_reader_next(&r) && r.posting.id < posting.id) {
        before = r;
    }
    put_run(w, bytes_of(block), before.at, before.posting.id);
    if (posting.count > 0) {
        put_posting(w, posting);
    }
    if (r.posting.id > posting.id || word_reader_next(&r)) {
        put_posting(w, r.posting);
        put_run(w, r.at, r.end, block->last);
    }
}

static void split(struct writer *w, struct writer *second)
{
    struct word_reader r = {.at = w->bytes, .end = w->bytes + w->len}, before = r;

    while (word_reader_next(&r) && r.at < w->bytes + w->len / 2) {
        before = r;
    }
    put_posting(second, r.posting);
    put_run(second, r.at, r.end, w->last);
    w->len = (uint32_t)(before.at - w->bytes);
    w->last = before.posting.id;
}

void word_list_set(struct word_list *list, struct memory *memory, struct word_posting posting)
{
    if (list->n_blocks == 0 || blocks_of(list)[list->n_blocks - 1].last < posting.id) {
        if (posting.count > 0) {
            append(list, memory, posting);
        }
        return;
    }
    const uint32_t i = find_block(list, posting.id, 0, list->n_blocks);
    struct writer w = {0};
    splice(&w, &blocks_of(list)[i], posting);
    if (w.len > BLOCK_BYTES_MAX) {
        struct writer second = {0};
        split(&w, &second);
        insert_block(list, memory, i + 1, &second);
    }
    struct word_block *block = &blocks_of(list)[i];
    store_block(block, memory, &w);
    if (w.len == 0) {
        memmove(block, block + 1, (list->n_blocks - 1 - i) * sizeof *block);
        resize_headers(list, memory, list->n_blocks - 1);
    }
}

unsigned word_list_compact(struct word_list *list, struct memory *memory, memory_move *move)
{
    unsigned cost = 0;

    if (list->n_blocks > 1) {
        cost += memory_defrag_block(memory, MEMORY_FIXED, (struct iovec){list->many, headers_capacity(list->n_blocks)},
                                    move, (void *)&list->many);
    }
    for (struct word_block *b = blocks_of(list); b < blocks_of(list) + list->n_blocks; b++) {
        if (block_capacity(b->len) > 0) {
            cost += memory_defrag_block(memory, MEMORY_FIXED, (struct iovec){b->elsewhere, block_capacity(b->len)},
                                        move, (void *)&b->elsewhere);
        }
    }
    return cost;
}
