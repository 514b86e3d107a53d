/* Inside store/: a string as clients see it, whether or not its key holds it encoded: compressed
 * (store/value/compressed.h), or with flags. key_value_bytes gives its length without expanding it. */
#ifndef LOCKSTEP_STORE_KEYSPACE_PLAIN_H
#define LOCKSTEP_STORE_KEYSPACE_PLAIN_H

#include <stdlib.h>

#include "store/keyspace/keyspace.h"

struct plain {
    struct iovec bytes; /* valid until plain_close or the next mutation */
    void *copy;         /* NULL: the bytes are borrowed from the key */
};

/* Decodes the string; a NULL `key` gives no bytes. The work counts towards a pause of `store`, which may be NULL. */
struct plain plain_open(struct store *store, const struct key *key);

static inline void plain_close(const struct plain *plain)
{
    free(plain->copy);
}

bool plain_equals(const struct key *key, struct iovec bytes);
/* True if `value` may be the stored value of an encoded string of this exact type (key.h). */
bool plain_is_valid_encoding(unsigned type, struct iovec value);

#endif
