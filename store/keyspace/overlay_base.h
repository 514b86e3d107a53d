/* Inside store/: how an overlay (store/speculation/overlay.h) sees the keys that it has not copied from its base store.
 * Commands that count or scan all keys see them in addition to the overlay's own. Only the selected database counts. */
#ifndef LOCKSTEP_STORE_KEYSPACE_OVERLAY_BASE_H
#define LOCKSTEP_STORE_KEYSPACE_OVERLAY_BASE_H

#include "store/keyspace/databases/deadline.h"
#include "store/keyspace/databases/table.h"

struct search_definition;

struct overlay_base {
    /* Returns the base table (NULL: none), which has the overlay's seed, and the number of its keys not hidden. */
    const struct table *(*table)(void *ctx, uint64_t *n_keys);
    const struct deadlines *(*deadlines)(void *ctx); /* the expiry queue of the base table */
    /* True if the overlay shadows this key of the base table. */
    bool (*hides)(void *ctx, const struct key *key);
    /* `find` returns a live key that is not shadowed, or NULL. `open` loads a cold one, for tier_close_copy. */
    const struct key *(*find)(void *ctx, struct iovec name);
    const struct key *(*open)(void *ctx, const struct key *key);
    /* FT.DROPINDEX calls this. If it is NULL, the overlay has no index definitions, so no command may change them. */
    void (*delete_documents)(void *ctx, const struct search_definition *definition);
    void *ctx;
    const struct store *store; /* the base store, for its prefixes and slots */
    /* Set while a command runs that the speculation may still refuse: see keyspace_admits. */
    bool (*admits)(void *speculation, uint64_t bytes, uint64_t working_bytes);
    void *speculation;
};

#endif
