/* Inside store/: copies the idempotency records out while FLUSHALL or FLUSHDB discards all memory at once. So the time
 * of a flush depends on the number of these records, not on the number of keys. */
#ifndef LOCKSTEP_STORE_KEYSPACE_DATABASES_ASIDE_H
#define LOCKSTEP_STORE_KEYSPACE_DATABASES_ASIDE_H

#include "store/store.h"

struct aside;

/* True if copying the records out is worth its time and memory: for a moment they exist twice. */
bool aside_pays(const struct store *store);
/* Copy all idempotency records. Aborts when memory is exhausted: a replica that skips an operation has diverged. */
struct aside *aside_take(struct store *store);
/* Put the records back into their emptied database, with the same revisions and digests. Frees the copies. */
void aside_put_back(struct store *store, struct aside *aside);

#endif
