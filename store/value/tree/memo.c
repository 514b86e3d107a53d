#include "store/value/tree/memo.h"

#include <assert.h>
#include <string.h>

/* A set-associative cache; each set fills a cache line. A new item in a full set evicts another one. */
#define SET 4u
#define SETS_MIN 16u
#define SETS_MAX 16384u
#define CACHE_LINE 64u

struct slot {
    const struct node *leaf;
    uint16_t offset; /* the offset of the element's length prefix in the leaf */
    uint16_t check;  /* bits of the hash */
    uint32_t life;   /* the slot is valid only if this equals the memo's `life` */
};

struct memo {
    uint64_t moves; /* the cache is valid while this equals nodes->moves */
    uint32_t life;  /* generation, from 1; incrementing it invalidates all slots */
    uint32_t n_sets;
    uint32_t lost; /* valid slots that were evicted since the last resize */
};
static_assert(sizeof(struct slot) * SET == CACHE_LINE, "a set is a cache line");

/* Returns the size of a memo, including the padding that aligns its slots to a cache line. */
static size_t memo_bytes(uint32_t n_sets)
{
    return sizeof(struct memo) + CACHE_LINE + n_sets * SET * sizeof(struct slot);
}

static uint16_t check_of(uint64_t hash)
{
    return (uint16_t)(hash >> 40);
}

static struct slot *set_of(const struct memo *memo, uint64_t hash)
{
    const uintptr_t slots = ((uintptr_t)(memo + 1) + CACHE_LINE - 1) / CACHE_LINE * CACHE_LINE;
    return (struct slot *)slots + (hash & (memo->n_sets - 1)) * SET;
}

static const struct slot *slot_find(const struct memo *memo, uint64_t hash)
{
    const struct slot *set = set_of(memo, hash);
    for (unsigned i = 0; i < SET; i++) {
        if (set[i].check == check_of(hash) && set[i].life == memo->life) {
            return &set[i];
        }
    }
    return NULL;
}

static struct memo *memo_new(struct nodes *nodes, uint32_t n_sets)
{
    struct memo *memo = memory_alloc(nodes->memory, MEMORY_FIXED, memo_bytes(n_sets));
    memset(memo, 0, memo_bytes(n_sets));
    memo->moves = nodes->moves;
    memo->life = 1;
    memo->n_sets = n_sets;
    return memo;
}

void memo_free(struct memo *memo, struct nodes *nodes)
{
    if (memo != NULL) {
        memory_release(nodes->memory, MEMORY_FIXED, memo, memo_bytes(memo->n_sets));
    }
}

void memo_forget(struct memo *memo)
{
    if (memo != NULL && ++memo->life == 0) {
        memset(memo + 1, 0, memo_bytes(memo->n_sets) - sizeof *memo);
        memo->life = 1;
    }
}

static bool is_valid(const struct memo *memo, const struct nodes *nodes)
{
    return memo != NULL && memo->moves == nodes->moves;
}

bool memo_find(struct memo *memo, const struct nodes *nodes, uint64_t hash, struct iovec begin, struct cursor *cursor)
{
    const struct slot *slot = is_valid(memo, nodes) ? slot_find(memo, hash) : NULL;
    struct iovec element;
    if (slot == NULL) {
        return false;
    }
    const uint8_t *run = node_elements(slot->leaf);
    (void)packed_read(run + slot->offset, &element);
    if (element.iov_len < begin.iov_len || memcmp(element.iov_base, begin.iov_base, begin.iov_len) != 0) {
        return false;
    }
    cursor->element = element;
    cursor->wanted = NULL;
    cursor->run = NULL; /* marks a cursor that comes from the memo */
    return true;
}

static void memo_grow(struct memo **memo, struct nodes *nodes, uint64_t n)
{
    const uint32_t n_sets = (*memo)->n_sets;
    if ((*memo)->lost > n_sets * SET && n_sets < SETS_MAX && n_sets * (SET / 2) < n) {
        memo_free(*memo, nodes);
        *memo = memo_new(nodes, 4 * n_sets);
    }
}

void memo_note(struct memo **memo, struct nodes *nodes, uint64_t hash, const struct cursor *cursor, uint64_t n)
{
    if (cursor->offset > UINT16_MAX) {
        return;
    }
    if (*memo == NULL) {
        *memo = memo_new(nodes, SETS_MIN);
    }
    if (!is_valid(*memo, nodes)) {
        memo_forget(*memo);
        (*memo)->moves = nodes->moves;
    }
    memo_grow(memo, nodes, n);
    struct slot *set = set_of(*memo, hash), *to = &set[check_of(hash) % SET];
    for (unsigned i = 0; i < SET; i++) {
        to = set[i].life != (*memo)->life ? &set[i] : to;
    }
    (*memo)->lost += to->life == (*memo)->life;
    *to = (struct slot){.leaf = node_leaf_mark(cursor->run),
                        .offset = (uint16_t)cursor->offset,
                        .check = check_of(hash),
                        .life = (*memo)->life};
}

void memo_prefetch(const struct memo *memo, uint64_t hash)
{
    if (memo != NULL) {
        __builtin_prefetch(set_of(memo, hash));
    }
}

bool memo_prefetch_element(const struct memo *memo, const struct nodes *nodes, uint64_t hash)
{
    const struct slot *slot = is_valid(memo, nodes) ? slot_find(memo, hash) : NULL;
    if (slot != NULL) {
        const uint8_t *element = node_elements(slot->leaf) + slot->offset;
        __builtin_prefetch(element);
        __builtin_prefetch(element + 63);
    }
    return slot != NULL;
}
