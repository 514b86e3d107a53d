/* Inside store/: which parts of a long string the target of a move lacks. Knows nothing of keys and batches. */
#ifndef LOCKSTEP_STORE_MIGRATION_PAGES_H
#define LOCKSTEP_STORE_MIGRATION_PAGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PAGE_BYTES ((size_t)4096)

/* A zeroed struct means that the target has no such string. */
struct pages {
    /* public, read only */
    size_t len; /* the length of the target's string */
    /* private */
    uint64_t *dirty; /* a bit for each page */
    size_t n_words, n_dirty;
    size_t next; /* the page at which the search goes on, so that busy pages don't keep others waiting */
};

/* Records that the target gets a string of `len` zeros. Returns false if out of memory. */
bool pages_init(struct pages *pages, size_t len);
/* Frees the bitmap, and zeroes the struct. */
void pages_fini(struct pages *pages);
/* Marks the pages of these bytes as dirty, after a write to the source's string. */
void pages_mark(struct pages *pages, size_t at, size_t len);
/* Returns how many bytes the target lacks of a string whose length is now `len`, which is at least pages.len. */
size_t pages_left(const struct pages *pages, size_t len);

struct page_range {
    size_t at, len;
};
/* Takes the next unsent range, of at most `bytes_max` or one page. Returns false if out of memory. */
bool pages_take(struct pages *pages, size_t len, size_t bytes_max, struct page_range *range);

#endif
