/* Changes on their way from a source to a sink, and the position that the source has reached with them. A sink writes a
 * batch as one transaction. Owns copies of all bytes. Knows no system. One thread. */
#ifndef LOCKSTEP_SYNC_BATCH_H
#define LOCKSTEP_SYNC_BATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

enum change_kind {
    CHANGE_DELETE, /* towards PostgreSQL, a `value` says that the key has "expired" or was "evicted": its row stays */
    CHANGE_STRING, /* set the key to `value` */
    CHANGE_HASH,   /* the key gets exactly these fields */
    CHANGE_PATCH,  /* the hash gets these fields, loses those without a value, and keeps the others */
    CHANGE_CLEAR,  /* delete all keys that begin with `key`, in the slots of `value` if any. Alone in its batch */
    CHANGE_EVENT   /* an entry of the feed or of a journal: `value` is its id, and `key` orders it */
};

struct change_field {
    struct iovec name;
    struct iovec value; /* iov_base is NULL if the field has no value */
};

struct change {
    enum change_kind kind;
    struct iovec key, value;
    const struct change_field *fields;
    unsigned n_fields;
    size_t place; /* private */
};

/* Returns the value of the field with that name. Its iov_base is NULL if there is none. */
struct iovec fields_find(const struct change_field *fields, unsigned n, const char *name);

/* A batch is empty if it is all zero. */
struct batch {
    /* public, read only */
    struct change *changes;
    size_t n;
    size_t bytes;   /* the size of all keys, names and values, plus 32 for each of them */
    char *position; /* text without blanks, which only the source understands; NULL: it has not moved */
    /* public */
    uint64_t source_ms; /* Unix time at which the source committed the newest change; 0: unknown */
    /* private */
    size_t capacity;
    struct batch_block *blocks;
};

/* batch_add and the next function copy their argument, and end the process when memory is exhausted. */
void batch_add(struct batch *batch, const struct change *change);
void batch_set_position(struct batch *batch, const char *position);
/* Forgets the changes from number `n` on. Their memory is kept until batch_clear. */
void batch_truncate(struct batch *batch, size_t n);
/* Gives (free) the changes in the order of their keys; those of one key keep their order. They borrow the batch's
 * bytes. */
struct change *batch_sorted(const struct batch *batch);
void batch_clear(struct batch *batch);
void batch_fini(struct batch *batch);

/* Returns the result of an allocation, and ends the process if that is NULL. */
void *allocated(void *memory);

#endif
