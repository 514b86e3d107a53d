/* The registrations of one blocked client whose keys may be in any shards: one for each shard that owns some of them.
 * Each is a detached operation, whose tunnel holds a proxy waiter (proxy_waiter.h). They only decide when the client
 * tries, so no element depends on them. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SHARDS_REGISTRATIONS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SHARDS_REGISTRATIONS_H

#include "cmd/lockstepd/session/waiting/waiter.h"

/* Registers at each shard where no registration is pending. Call it when the client has found nothing and is about to
 * park. A wake-up sets waiter.found and schedules a try; a failure only schedules the try. Both are dropped unless the
 * client is parked, since the next renewal checks the keys again. Borrows `waiter` until registrations_end. Returns
 * false if some registrations are missing, because memory is exhausted or the node stops. */
bool registrations_renew(struct list *registrations, struct waiter *waiter);
/* Removes the client from all queues. The list is empty afterwards. */
void registrations_end(struct list *registrations);

#endif
