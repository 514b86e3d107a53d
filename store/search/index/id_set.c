#include "store/search/index/id_set.h"

#include <stdlib.h>

#include "store/entry/allocate.h"

struct id_page *id_set_make_page(struct id_set *set, uint32_t id)
{
    const uint32_t i = id / ID_PAGE_IDS;
    const size_t bytes = sizeof(struct id_page) + (set->has_counts ? ID_PAGE_IDS : 0);

    if (i >= set->n_pages) {
        const uint32_t n = i + i / 2 + 1;
        set->pages = (struct id_page **)must_realloc((void *)set->pages, n * sizeof(struct id_page *));
        for (; set->n_pages < n; set->n_pages++) {
            set->pages[set->n_pages] = NULL;
            set->bytes += sizeof(struct id_page *);
        }
    }
    if (set->pages[i] == NULL) {
        set->pages[i] = must_calloc(1, bytes);
        set->bytes += bytes;
    }
    return set->pages[i];
}

uint32_t id_set_next(const struct id_set *set, uint32_t from)
{
    for (uint32_t i = from / ID_PAGE_IDS, at = from % ID_PAGE_IDS; i < set->n_pages; i++, at = 0) {
        at = set->pages[i] != NULL ? id_bits_next(set->pages[i]->bits, ID_PAGE_WORDS, at) : ID_PAGE_IDS;
        if (at < ID_PAGE_IDS) {
            return i * ID_PAGE_IDS + at;
        }
    }
    return ID_NONE;
}

void id_set_fini(struct id_set *set)
{
    for (uint32_t i = 0; i < set->n_pages; i++) {
        if (set->pages[i] != NULL) {
            free(set->pages[i]);
        }
    }
    free((void *)set->pages);
    *set = (struct id_set){0};
}
