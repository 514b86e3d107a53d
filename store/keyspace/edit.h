/* Inside store/: one mutation of a string that writes any number of chunks into it. On the stack, one at a time, and no
 * other change of the store in between. Implemented in keyspace.c. */
#ifndef LOCKSTEP_STORE_KEYSPACE_EDIT_H
#define LOCKSTEP_STORE_KEYSPACE_EDIT_H

#include "store/keyspace/mutation.h"

struct edit {
    /* private */
    struct mutation mutation;
    struct key *key;
    struct iovec name;
    size_t end;      /* bytes of the value so far */
    size_t from, to; /* the range of bytes written so far */
};

/* `key` is what keyspace_find gives for `name`; NULL: a new string, and `name` is borrowed until the end. The value
 * will have `len` bytes then, or as many as before if that is more. */
void edit_begin(struct edit *edit, struct store *store, struct iovec name, struct key *key, size_t len);
/* The value so far. Valid until the end. */
struct iovec edit_value(const struct edit *edit);
/* Overwrites the value from `offset` on, and fills a gap behind it with zeros. `piece` must not point into the
 * keyspace. */
void edit_write(struct edit *edit, size_t offset, struct iovec piece);
/* Start a new change within the edit: the following writes get a revision of their own. */
void edit_next(struct edit *edit);
/* Finish the mutation. The value must have reached the length given to edit_begin. */
void edit_end(struct edit *edit, enum store_event event);

#endif
