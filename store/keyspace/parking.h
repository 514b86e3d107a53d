/* Inside store/: time must not change keys that are on their way to another shard or group. When such a key is due, it
 * is *parked* at the end of the queue of deadlines. That is not content: a replica that loads a snapshot parks it
 * again. */
#ifndef LOCKSTEP_STORE_KEYSPACE_PARKING_H
#define LOCKSTEP_STORE_KEYSPACE_PARKING_H

#include "store/keyspace/keyspace.h"

/* A key of the selected database. */
void parking_add(struct store *store, struct key *key);
/* All parked keys are due again. Visits every deadline. */
void parking_clear(struct store *store);

#endif
