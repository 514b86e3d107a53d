/* The lease that chooses the active copy of a connector: a LOCK in Lockstep, which a thread renews. Owns that thread
 * and a link. Safety does not depend on it, but on the fence of each sink. Called by one thread. */
#ifndef LOCKSTEP_SYNC_LEASE_H
#define LOCKSTEP_SYNC_LEASE_H

#include "cmd/sync/sync.h"

struct lease_ops {
    /* Waits less than a second for the lease. Sets `sync->token`, to 0 if another copy has the lease. */
    enum sync_status (*take)(void *lease, struct sync *sync);
    /* True if the lease has expired since it was taken. */
    bool (*is_lost)(void *lease);
    /* Releases the lease, if it is held. If Lockstep does not answer, the next `take` tries again. */
    void (*release)(void *lease);
};

extern const struct lease_ops lockstep_lease;

/* Borrows the settings and the keys of `sync`. Returns NULL if out of memory. */
struct lease *lease_new(const struct sync *sync);
/* The lease must have been released. */
void lease_free(struct lease *lease);

#endif
