/* Inside store/: decides whether a key has changed since a client watched it. The client remembers
 * store_watch_revision. Knows nothing of transactions. */
#ifndef LOCKSTEP_STORE_KEYSPACE_WATCH_WATCH_H
#define LOCKSTEP_STORE_KEYSPACE_WATCH_WATCH_H

#include "store/store.h"

/* True if the watched key has not changed. `level` is the feature level of the entry. */
bool watch_is_unchanged(const struct store *store, const struct store_watch *watch, unsigned level);

#endif
