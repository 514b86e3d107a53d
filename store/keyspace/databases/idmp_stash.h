/* Inside store/: copies the idempotency records out while FLUSHALL or FLUSHDB discards all memory at once. So the time
 * of a flush depends on the number of these records, not on the number of keys. */
#ifndef LOCKSTEP_STORE_KEYSPACE_DATABASES_IDMP_STASH_H
#define LOCKSTEP_STORE_KEYSPACE_DATABASES_IDMP_STASH_H

#include "store/store.h"

struct idmp_stash;

/* True if copying the records out is worth its time and memory: for a moment they exist twice. */
bool idmp_stash_is_worthwhile(const struct store *store);
/* Copy all idempotency records. Aborts when memory is exhausted: a replica that skips an operation has diverged. */
struct idmp_stash *idmp_stash_take(struct store *store);
/* Put the records back into their emptied database, with the same revisions and digests. Frees the copies. */
void idmp_stash_put_back(struct store *store, struct idmp_stash *aside);

#endif
