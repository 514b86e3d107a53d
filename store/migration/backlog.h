/* Inside store/: the keys that a migration tracks, by name. Keys with unsent changes are in a queue. The other ones are
 * large values, for which it records what the target already has. Knows nothing of batches. */
#ifndef LOCKSTEP_STORE_MIGRATION_BACKLOG_H
#define LOCKSTEP_STORE_MIGRATION_BACKLOG_H

#include "store/migration/pages.h"
#include "store/value/delta.h"

/* Memory for tracked keys. A move fails if it needs more, or more than the node has left. */
#define BACKLOG_MEMORY_MAX ((size_t)256 * 1024 * 1024)

struct tracked {
    /* public */
    struct delta_sender *delta; /* the sender of a large collection, or NULL; freed with this struct */
    struct pages pages;         /* the dirty pages of a long string; freed with this struct */
    uint8_t string_type;        /* the type of the paged string; an edit of an encoded one changes all pages */
    uint64_t pass_bytes;        /* for a large value that the scan has reached, the bytes to send in this pass */
    uint64_t unwalked_bytes;    /* the unsent part of `pass_bytes`; 0: the scan is done with the key */
    bool is_remembered;         /* it counts in the sender's `remembered_bytes` */
    /* public, read only */
    unsigned database;
    struct iovec name;
    /* private */
    uint64_t hash;
    uint64_t bytes; /* what it adds to backlog.bytes; 0: it is not in the queue */
    struct tracked *next_in_bucket, *next_in_queue;
};

/* The struct starts zeroed. */
struct backlog {
    /* public, read only */
    uint64_t bytes; /* the sum of `bytes` over the queued keys */
    size_t memory_bytes;
    /* private */
    struct tracked **buckets;
    size_t n, n_buckets;
    struct tracked *first, *last;
};

void backlog_fini(struct backlog *backlog);
/* Finds a key, or adds it outside of the queue. Returns NULL if out of memory. */
struct tracked *backlog_track(struct backlog *backlog, unsigned database, struct iovec name, uint64_t hash);
/* Frees a key that is not in the queue. */
void backlog_forget(struct backlog *backlog, struct tracked *tracked);
/* Records that about `bytes` of the key are to be sent, and appends it to the queue unless it is queued already. */
void backlog_push(struct backlog *backlog, struct tracked *tracked, uint64_t bytes);
/* Puts a key that is not in the queue at its beginning. Then call backlog_push for its bytes. */
void backlog_put_first(struct backlog *backlog, struct tracked *tracked);
/* True if the key is in the queue. */
static inline bool backlog_has(const struct tracked *tracked)
{
    return tracked->bytes != 0;
}
/* Takes the first key out of the queue, which must not be empty. */
struct tracked *backlog_pop(struct backlog *backlog);

#endif
