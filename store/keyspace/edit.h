/* Inside store/: one mutation of a string that writes any number of chunks into it. An edit lives on the stack, and no
 * other edit or change of the store may overlap it. Implemented in keyspace.c. */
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

/* Begins an edit. `key` is the result of keyspace_find for `name`. If it is NULL, a string is created, and `name` is
 * borrowed until edit_end. The final value will have `len` bytes, or its old length if that is more. */
void edit_begin(struct edit *edit, struct store *store, struct iovec name, struct key *key, size_t len);
/* Returns the value so far, which is valid until edit_end. */
struct iovec edit_value(const struct edit *edit);
/* Overwrites the value from `offset` on, and zero-fills any gap before it. `piece` must not point into the keyspace. */
void edit_write(struct edit *edit, size_t offset, struct iovec piece);
/* Start a new change within the edit: the following writes get a revision of their own. */
void edit_next(struct edit *edit);
/* Finish the mutation. The value must have reached the length given to edit_begin. */
void edit_end(struct edit *edit, enum store_event event);

#endif
