/* Inside store/: decides whether a key has changed since a client watched it. The client remembers
 * store_watch_revision. Knows nothing of transactions. */
#ifndef LOCKSTEP_STORE_KEYSPACE_WATCH_WATCH_H
#define LOCKSTEP_STORE_KEYSPACE_WATCH_WATCH_H

#include "store/store.h"

/* The feature level from which removals are noted, and keys that do not exist have a revision to remember. Below it
 * that revision is 0, and a key that was created and removed again counts as unchanged. */
#define WATCH_LEVEL_REMOVALS 2u

/* True if the watched key has not changed. `level` is the feature level of the entry. */
bool watch_is_unchanged(const struct store *store, const struct store_watch *watch, unsigned level);

#endif
