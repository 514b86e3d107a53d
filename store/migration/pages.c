#include "store/migration/pages.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static size_t pages_of(size_t len)
{
    return (len + PAGE_BYTES - 1) / PAGE_BYTES;
}

static bool is_dirty(const struct pages *pages, size_t page)
{
    return (pages->dirty[page / 64] >> page % 64 & 1) != 0;
}

static bool grow(struct pages *pages, size_t len)
{
    const size_t n_words = pages_of(len) / 64 + 1;

    if (n_words > pages->n_words) {
        uint64_t *dirty = realloc(pages->dirty, n_words * sizeof *dirty);
        if (dirty == NULL) {
            return false;
        }
        memset(dirty + pages->n_words, 0, (n_words - pages->n_words) * sizeof *dirty);
        pages->dirty = dirty;
        pages->n_words = n_words;
    }
    pages->len = len;
    return true;
}

bool pages_init(struct pages *pages, size_t len)
{
    *pages = (struct pages){0};
    if (!grow(pages, len)) {
        return false;
    }
    assert(pages->dirty != NULL);
    pages->n_dirty = pages_of(len);
    memset(pages->dirty, 0xff, pages->n_dirty / 64 * sizeof *pages->dirty);
    pages->dirty[pages->n_dirty / 64] = (UINT64_C(1) << pages->n_dirty % 64) - 1;
    return true;
}

void pages_fini(struct pages *pages)
{
    free(pages->dirty);
    *pages = (struct pages){0};
}

void pages_mark(struct pages *pages, size_t at, size_t len)
{
    if (at >= pages->len) {
        return; /* bytes beyond the target's end are sent anyway */
    }
    const size_t end = pages_of(len < pages->len - at ? at + len : pages->len);
    for (size_t page = at / PAGE_BYTES; page < end; page++) {
        pages->n_dirty += !is_dirty(pages, page);
        pages->dirty[page / 64] |= UINT64_C(1) << page % 64;
    }
}

size_t pages_left(const struct pages *pages, size_t len)
{
    assert(len >= pages->len);
    return pages->n_dirty * PAGE_BYTES + len - pages->len;
}

static size_t next_dirty(const struct pages *pages)
{
    size_t page = pages->next;

    assert(pages->n_dirty > 0);
    while (page >= pages_of(pages->len) || !is_dirty(pages, page)) {
        page = page >= pages_of(pages->len) ? 0 : pages->dirty[page / 64] == 0 ? (page / 64 + 1) * 64 : page + 1;
    }
    return page;
}

bool pages_take(struct pages *pages, size_t len, size_t bytes_max, struct page_range *range)
{
    if (pages->n_dirty == 0) {
        *range = (struct page_range){pages->len, len - pages->len < bytes_max ? len - pages->len : bytes_max};
        return grow(pages, range->at + range->len);
    }
    const size_t first = next_dirty(pages);
    size_t end = first;
    do {
        pages->dirty[end / 64] &= ~(UINT64_C(1) << end % 64);
        pages->n_dirty--;
        end++;
    } while (end < pages_of(pages->len) && is_dirty(pages, end) && (end + 1 - first) * PAGE_BYTES <= bytes_max);
    pages->next = end;
    range->at = first * PAGE_BYTES;
    range->len = (end * PAGE_BYTES < pages->len ? end * PAGE_BYTES : pages->len) - range->at;
    return true;
}
