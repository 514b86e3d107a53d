/* Inside store/: the members that the running SPOP has taken, or the ids of the entries that a command has deleted from
 * a stream. Its words don't tell them, and observers may ask (store/effect.h). Nothing is kept if there are no
 * observers. */
#ifndef LOCKSTEP_STORE_COMMANDS_POPPED_H
#define LOCKSTEP_STORE_COMMANDS_POPPED_H

#include "store/store.h"

/* More bytes are not kept. */
#define POPPED_BYTES_MAX ((size_t)1024 * 1024)

/* All zero: nothing. */
struct popped {
    /* private */
    uint8_t *bytes; /* of each member its length, in 4 bytes, and the member */
    size_t len, capacity;
    unsigned n;
    bool is_full; /* some are missing */
};

void popped_begin(struct store *store);
void popped_add(struct store *store, struct iovec member);
bool popped_any(const struct store *store);
/* The members, to be freed; they point into the store. NULL: they are too many. */
struct iovec *popped_members(const struct store *store, unsigned *n);

#endif
