/* Inside store/: the keys that a migration tracks, by name. Keys with unsent changes are in a queue. The other ones are
 * large values, for which it records what the target already has. Knows nothing of batches. */
#ifndef LOCKSTEP_STORE_MIGRATION_BACKLOG_H
#define LOCKSTEP_STORE_MIGRATION_BACKLOG_H

#include "store/migration/pages.h"
#include "store/value/delta.h"

/* Memory for tracked keys. A move that needs more fails. */
#define BACKLOG_MEMORY_MAX ((size_t)256 * 1024 * 1024)

struct tracked {
    /* public */
    struct delta_sender *delta; /* of a large collection, or NULL; freed with this */
    struct pages pages;         /* of a long string; freed with this */
    uint8_t string_type;        /* of the pages. If it is that of an encoded string, an edit changes all of them */
    uint64_t pass_bytes;        /* of a large value that the scan has reached: the bytes to send in this pass */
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
