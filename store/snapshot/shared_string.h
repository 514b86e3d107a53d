/* Inside store/: the version of a huge string that a snapshot still has to emit, while writes change the string in
 * place. Copy-on-write by pages: it owns a copy of each page that was overwritten, and reads the others from the
 * string's block. A string never gets shorter in place. Knows nothing of the snapshot's view. */
#ifndef LOCKSTEP_STORE_SNAPSHOT_SHARED_STRING_H
#define LOCKSTEP_STORE_SNAPSHOT_SHARED_STRING_H

#include "store/keyspace/key.h"
#include "store/keyspace/memory.h"

struct shared_string {
    /* public */
    struct key *block; /* borrowed; follows the string when it grows or is renamed */
    bool is_moving;    /* the string is being moved to another block, and can't be read */
    /* public, read only */
    struct key *head; /* a copy of the header and the name, without the value */
    /* private */
    size_t len;
    size_t n_passed;  /* pages that are no longer needed */
    uint8_t *pages[]; /* the saved pages, of DIGEST_CHUNK_BYTES each, in `memory`; NULL for an unchanged page */
};

/* Captures the string as it is now. Free the result with shared_string_free. */
struct shared_string *shared_string_new(struct key *key);
void shared_string_free(struct shared_string *string, struct memory *memory);

/* Saves the pages with the bytes from `from` up to `to`. Call before those bytes are overwritten. */
void shared_string_save(struct shared_string *string, struct memory *memory, size_t from, size_t to);
/* Returns contiguous bytes of the old version from `page` on: at least that page, and further ones only within
 * `bytes_max`. Frees the pages before `page`. */
struct iovec shared_string_read(struct shared_string *string, struct memory *memory, size_t page, size_t bytes_max);

#endif
