/* Inside store/search/: a set of document ids, as a bitmap in pages that are allocated when they are first used. Ends
 * the process when memory is exhausted. */
#ifndef LOCKSTEP_STORE_SEARCH_INDEX_ID_SET_H
#define LOCKSTEP_STORE_SEARCH_INDEX_ID_SET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ID_PAGE_WORDS 64u
#define ID_PAGE_IDS 4096u
#define ID_NONE UINT32_MAX

struct id_page {
    uint64_t bits[ID_PAGE_WORDS];
    uint8_t counts[]; /* with `has_counts`, one count for each id, which the owner maintains */
};

/* A zeroed set is empty, and has no counts. */
struct id_set {
    bool has_counts;
    uint32_t n_pages;
    struct id_page **pages;
    size_t bytes;
};

/* Returns the page for `id`, or NULL if it is not allocated, in which case none of its ids is in the set. */
static inline struct id_page *id_set_page(const struct id_set *set, uint32_t id)
{
    return id / ID_PAGE_IDS < set->n_pages ? set->pages[id / ID_PAGE_IDS] : NULL;
}

/* Allocates the page, unless it exists. */
struct id_page *id_set_make_page(struct id_set *set, uint32_t id);

static inline uint64_t *id_page_word(struct id_page *page, uint32_t id)
{
    return &page->bits[id / 64 % ID_PAGE_WORDS];
}

/* The 64-bit word of the bitmap that contains `id`. */
static inline uint64_t id_set_word(const struct id_set *set, uint32_t id)
{
    struct id_page *page = id_set_page(set, id);
    return page != NULL ? *id_page_word(page, id) : 0;
}

static inline bool id_set_has(const struct id_set *set, uint32_t id)
{
    return (id_set_word(set, id) >> id % 64 & 1) != 0;
}

static inline struct id_page *id_set_put(struct id_set *set, uint32_t id, bool is_member)
{
    struct id_page *page = id_set_page(set, id);
    page = page != NULL ? page : id_set_make_page(set, id);
    *id_page_word(page, id) = (*id_page_word(page, id) & ~(UINT64_C(1) << id % 64)) | (uint64_t)is_member << id % 64;
    return page;
}

/* Returns the lowest member from `from` on, or ID_NONE. */
uint32_t id_set_next(const struct id_set *set, uint32_t from);
/* Frees the pages, and zeroes the set. */
void id_set_fini(struct id_set *set);

/* Counts the set bits. __builtin_popcountll would be a call, since the build targets the oldest x86-64 processors. */
static inline uint64_t id_bits_count(uint64_t bits)
{
    bits -= bits >> 1 & UINT64_MAX / 3;
    bits = (bits & UINT64_MAX / 5) + (bits >> 2 & UINT64_MAX / 5);
    return ((bits + (bits >> 4)) & UINT64_MAX / 17) * (UINT64_MAX / 255) >> 56;
}

/* Returns the position of the lowest set bit from `from` on, or `64 * n_words` if there is none. */
static inline uint32_t id_bits_next(const uint64_t *bits, uint32_t n_words, uint32_t from)
{
    uint64_t mask = UINT64_MAX << from % 64;
    for (uint32_t i = from / 64; i < n_words; i++, mask = UINT64_MAX) {
        if ((bits[i] & mask) != 0) {
            return 64 * i + (uint32_t)__builtin_ctzll(bits[i] & mask);
        }
    }
    return 64 * n_words;
}

#endif
