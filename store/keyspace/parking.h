/* Inside store/: keys that are migrating to another shard or group must not expire. When such a key is due, it is
 * *parked* at the end of the expiry queue. That is not replicated: a replica that loads a snapshot parks it again. */
#ifndef LOCKSTEP_STORE_KEYSPACE_PARKING_H
#define LOCKSTEP_STORE_KEYSPACE_PARKING_H

#include "store/keyspace/keyspace.h"

/* Park a key of the selected database. */
void parking_add(struct store *store, struct key *key);
/* Make all parked keys due again. Visits every deadline. */
void parking_clear(struct store *store);

#endif
