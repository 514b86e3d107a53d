/* Inside store/search/: small allocations that are freed together. Callers bound their sum. Ends the process when
 * memory is exhausted. */
#ifndef LOCKSTEP_STORE_SEARCH_ARENA_H
#define LOCKSTEP_STORE_SEARCH_ARENA_H

#include <stddef.h>
#include <sys/uio.h>

/* A zeroed arena is empty. */
struct arena {
    struct arena_block *newest;
    size_t left;
};

/* Returns zeroed memory that is aligned to 8 bytes. */
void *arena_alloc(struct arena *arena, size_t bytes);
/* As arena_alloc, but returns NULL if memory is exhausted. */
void *arena_try_alloc(struct arena *arena, size_t bytes);
/* Copies bytes into the arena, and appends a zero byte. */
struct iovec arena_copy(struct arena *arena, struct iovec bytes);
void arena_fini(struct arena *arena);

#endif
