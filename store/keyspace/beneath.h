/* Inside store/: the keys that an overlay (store/script/overlay.h) has not copied from the store beneath it. Commands
 * that count or walk all keys see them beside the overlay's own. All is about the overlay's selected database. */
#ifndef LOCKSTEP_STORE_KEYSPACE_BENEATH_H
#define LOCKSTEP_STORE_KEYSPACE_BENEATH_H

#include "store/keyspace/databases/deadline.h"
#include "store/keyspace/databases/table.h"

struct beneath {
    /* Gives the table, with the same seed as the overlay's; and how many of its keys are not hidden. NULL: none. */
    const struct table *(*table)(void *ctx, uint64_t *n_keys);
    const struct deadlines *(*deadlines)(void *ctx); /* of that table's keys */
    /* Has the overlay its own idea of this key of that table? */
    bool (*hides)(void *ctx, const struct key *key);
    void *ctx;
    const struct store *store; /* for its prefixes and slots */
    /* Set while a command runs that the trial may still refuse: see beneath_admits. */
    bool (*admits)(void *trial, uint64_t bytes);
    void *trial;
};

/* A write asks this before it takes far more memory than its arguments have. False: the trial has refused the request,
 * and the write must end with any error. `beneath` is the store's, so NULL when an entry is applied. */
static inline bool beneath_admits(const struct beneath *beneath, uint64_t bytes)
{
    return beneath == NULL || beneath->admits == NULL || beneath->admits(beneath->trial, bytes);
}

#endif
