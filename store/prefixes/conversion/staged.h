/* Inside store/: the batches of a conversion. A batch is a sequence of *staged commands*, each of which writes the one
 * key that is its first argument. Format: docs/internals/CONVERSION.md. */
#ifndef LOCKSTEP_STORE_PREFIXES_CONVERSION_STAGED_H
#define LOCKSTEP_STORE_PREFIXES_CONVERSION_STAGED_H

#include "store/keyspace/keyspace.h"
#include "store/merge/buffer.h"
#include "store/value/value.h"

#define STAGED_ARGS_MAX 258u

enum staged_flag {
    STAGED_DELTA = 1u << 0, /* the command repeats a client's command, which is only right if the key exists */
    STAGED_SCORES = 1u << 1 /* in a ZADD, the scores are doubles of 8 bytes, since formatting them takes long */
};

/* A decoded staged command. The arguments are borrowed. */
struct staged {
    unsigned database, flags, argc;
    struct iovec argv[STAGED_ARGS_MAX];
};

void staged_write(struct buffer *out, const struct staged *command);
/* Reads the next command. Returns false at the end of the batch, or if it is malformed, which clears `r->ok`. */
bool staged_read(struct reader *r, struct staged *command);

/* Returns in a word or two why a merge prefix with these rules can't hold the key, or NULL if it can. Even after NULL,
 * an element may turn out to be too long. */
const char *staged_unmergeable_reason(const struct key *key, unsigned rules, size_t entry_bytes_max);
/* Writes the commands that recreate the key, replacing any old one. The key must be mergeable, and not large. */
void staged_write_key(struct buffer *out, unsigned database, const struct key *key, unsigned rules);
void staged_write_delete(struct buffer *out, unsigned database, struct iovec name);

/* This state stages a large collection chunk by chunk. It starts zeroed, and shares the value as it was at first. */
struct staged_bulk {
    /* public, read only */
    struct large *large; /* NULL if no collection is being staged */
    unsigned database;
    struct buffer name;
    /* private */
    struct value value;
    uint64_t rank, deadline_ms, discards;
};
void staged_bulk_begin(struct staged_bulk *bulk, const struct store *store, unsigned database, const struct key *key);
enum staged_part { STAGED_MORE, STAGED_LAST, STAGED_TOO_LONG };
/* Writes the commands for the next chunk of the collection. Must not be called after a flush of the store. */
enum staged_part staged_bulk_next(struct staged_bulk *bulk, struct buffer *out, size_t entry_bytes_max);
/* May be called at any time before the store is freed. */
void staged_bulk_end(struct staged_bulk *bulk, struct store *store);

#endif
