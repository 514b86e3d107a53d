/* Inside store/: runs expiry ops (store/overdue.h) on a key until nothing in it is overdue. Background expiry runs the
 * same ops, so the result does not depend on how far that has progressed. Knows nothing of speculation. */
#ifndef LOCKSTEP_STORE_OVERDUE_EXPIRE_H
#define LOCKSTEP_STORE_OVERDUE_EXPIRE_H

#include "store/keyspace/state.h"
#include "store/overdue.h"

/* True if a key of the store may need an expiry op. Called for every record. */
static inline bool overdue_is_possible(const struct store *store)
{
    return store->n_collections > 0 &&
           (deadlines_are_due(&store->deadlines, store->time_ms) ||
            (store->others.n_deadlines > 0 && store_next_deadline_ms(store) <= store->time_ms));
}

/* True if fields, holds or refusals of the key are overdue at this time. */
bool overdue_in_key(const struct key *key, uint64_t time_ms);
/* Expires the overdue parts of the keys that the request names or watches, unless it is all expiry ops. May pause. */
void overdue_expire(struct store *store, const struct store_request *request);

#endif
