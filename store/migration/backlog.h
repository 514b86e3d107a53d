/* Inside store/: the keys that a migration keeps track of, by name. Those of which something is still to be sent stand
 * in a queue. The others are large values: it is known what the target has of them. Knows nothing of batches. */
#ifndef LOCKSTEP_STORE_MIGRATION_BACKLOG_H
#define LOCKSTEP_STORE_MIGRATION_BACKLOG_H

#include "store/migration/pages.h"
#include "store/value/delta.h"

/* Memory for tracked keys. A move that needs more fails. */
#define BACKLOG_MEMORY_MAX ((size_t)256 * 1024 * 1024)

struct tracked {
    /* public */
    struct delta_sender *delta; /* of a large collection, or NULL; freed with this */
    struct pages pages;         /* of a long string; the same */
    bool is_compressed;         /* the pages are of a compressed string, so an edit changes all of them */
    uint64_t pass_bytes;        /* of a large value that the walk has met: what it sends in this pass, ... */
    uint64_t unwalked_bytes;    /* ... and what is left of that. 0: the walk is done with it */
    /* public, read only */
    unsigned database;
    struct iovec name;
    /* private */
    uint64_t hash;
    uint64_t bytes; /* what it adds to backlog.bytes; 0: it is not in the queue */
    struct tracked *next_in_bucket, *next_in_queue;
};

/* Starts as zeros. */
struct backlog {
    /* public, read only */
    uint64_t bytes; /* sum over the queue */
    /* private */
    struct tracked **buckets;
    size_t n, n_buckets;
    size_t memory_bytes;
    struct tracked *first, *last;
};

void backlog_fini(struct backlog *backlog);
/* Finds a key, or adds it outside of the queue. NULL: there is no memory for it. */
struct tracked *backlog_track(struct backlog *backlog, unsigned database, struct iovec name, uint64_t hash);
/* Frees a key that is not in the queue. */
void backlog_forget(struct backlog *backlog, struct tracked *tracked);
/* About so many bytes are to be sent of the key. It goes to the end of the queue, unless it has a place there. */
void backlog_push(struct backlog *backlog, struct tracked *tracked, uint64_t bytes);
/* Is the key in the queue? */
static inline bool backlog_has(const struct tracked *tracked)
{
    return tracked->bytes != 0;
}
/* Takes the first key out of the queue, which must not be empty. */
struct tracked *backlog_pop(struct backlog *backlog);

#endif
