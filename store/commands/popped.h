/* Inside store/: records the members that the running SPOP has removed, or the ids that a command has deleted from a
 * stream. Observers may need them (store/effect.h), and the command's arguments don't name them. Nothing is recorded if
 * there are no observers. */
#ifndef LOCKSTEP_STORE_COMMANDS_POPPED_H
#define LOCKSTEP_STORE_COMMANDS_POPPED_H

#include "store/store.h"

/* Members beyond this many bytes are not recorded. */
#define POPPED_BYTES_MAX ((size_t)1024 * 1024)

/* A zeroed struct is empty. */
struct popped {
    /* private */
    uint8_t *bytes; /* for each member: its length in 4 bytes, and then its bytes */
    size_t len, capacity;
    unsigned n;
    bool is_full; /* some members were not recorded */
};

void popped_begin(struct store *store);
void popped_add(struct store *store, struct iovec member);
bool popped_any(const struct store *store);
/* Returns an array that points into the store and that the caller frees, or NULL if there were too many members. */
struct iovec *popped_members(const struct store *store, unsigned *n);

#endif
