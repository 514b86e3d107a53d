/* Inside store/: loads a large collection from a snapshot stream (docs/internals/FORMATS.md, section Snapshot stream).
 * The input may be split anywhere, and is never trusted. Owns the tree until the caller takes it. */
#ifndef LOCKSTEP_STORE_SNAPSHOT_COLLECTION_H
#define LOCKSTEP_STORE_SNAPSHOT_COLLECTION_H

#include "store/value/value.h"

struct collection_reader {
    /* public */
    const char *error; /* what is wrong with the bytes, or NULL if nothing is so far */
    /* private */
    struct nodes *nodes;
    const struct value_type *type;
    struct large *large;
    bool counted;
    uint64_t left; /* elements still to come */
    uint8_t *held; /* an element of which only a part has come */
    size_t n_held, capacity;
};

void collection_reader_init(struct collection_reader *reader, struct nodes *nodes, enum keyspace_type type);
/* Frees the buffered partial element, but not the tree. */
void collection_reader_fini(struct collection_reader *reader);
/* Loads more bytes. Returns true once the collection is complete; `*taken` of the bytes then belong to it. */
bool collection_reader_feed(struct collection_reader *reader, const uint8_t *data, size_t len, size_t *taken);

/* True if the bytes are a valid small value of this type, as a key's block holds it. */
bool collection_small_ok(struct iovec bytes, enum keyspace_type type);

#endif
