/* Inside store/: the batches of a conversion. A batch is a sequence of *staged commands*, each of which writes the one
 * key that is its first argument. Format: docs/internals/CONVERSION.md. */
#ifndef LOCKSTEP_STORE_PREFIXES_CONVERSION_STAGED_H
#define LOCKSTEP_STORE_PREFIXES_CONVERSION_STAGED_H

#include "store/keyspace/keyspace.h"
#include "store/merge/buffer.h"

#define STAGED_WORDS_MAX 258u
/* The commands for a key are made at once, on the event loop. */
#define STAGED_KEY_BYTES_MAX ((size_t)64 * 1024 * 1024)

enum staged_flag {
    STAGED_DELTA = 1u << 0, /* it repeats a client's command, which is only right if the key exists */
    STAGED_SCORES = 1u << 1 /* of ZADD: the scores are doubles of 8 bytes, since formatting them takes long */
};

/* The words are borrowed. */
struct staged {
    unsigned database, flags, argc;
    struct iovec argv[STAGED_WORDS_MAX];
};

void staged_write(struct buffer *out, const struct staged *command);
/* False: the batch has ended or, if the reader is not `ok`, is malformed. */
bool staged_read(struct reader *r, struct staged *command);

/* Why a merge prefix with these rules can't have the key, in a word or two. NULL: it can. */
const char *staged_obstacle(const struct key *key, unsigned rules, size_t entry_bytes_max);
/* The commands that make an equal key, whatever was there before. The key has no obstacle. */
void staged_write_key(struct buffer *out, unsigned database, const struct key *key, unsigned rules);
void staged_write_delete(struct buffer *out, unsigned database, struct iovec name);

#endif
