/* Inside store/: the keys that an overlay (store/script/overlay.h) has not copied from the store beneath it. Commands
 * that count or walk all keys see them beside the overlay's own. All is about the overlay's selected database. */
#ifndef LOCKSTEP_STORE_KEYSPACE_BENEATH_H
#define LOCKSTEP_STORE_KEYSPACE_BENEATH_H

#include "store/keyspace/databases/table.h"

struct beneath {
    /* Gives the table, with the same seed as the overlay's; and how many of its keys are not hidden. NULL: none. */
    const struct table *(*table)(void *ctx, uint64_t *n_keys);
    /* Has the overlay its own idea of this key of that table? */
    bool (*hides)(void *ctx, const struct key *key);
    void *ctx;
    const struct store *store; /* for its prefixes and slots */
};

#endif
