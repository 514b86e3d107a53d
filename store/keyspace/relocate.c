#include "store/keyspace/relocate.h"

#include <sys/mman.h>

#include "store/keyspace/pause.h"

/* A multiple of every page size. */
#define PIECE_BYTES ((size_t)2 * 1024 * 1024)

void relocate(struct store *store, void *to, void *from, size_t len)
{
    for (size_t at = 0; at < len;) {
        char *source = (char *)from + at;
        const size_t aligned = PIECE_BYTES - (uintptr_t)source % PIECE_BYTES;
        const size_t piece = aligned < len - at ? aligned : len - at;
        pause_copy_long(store, (char *)to + at, source, piece);
        if (piece == PIECE_BYTES) {
            (void)madvise(source, piece, MADV_DONTNEED);
        }
        at += piece;
    }
}
