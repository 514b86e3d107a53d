/* Nobody relays the pub/sub messages of a retired shard. So the log of a shard that is being removed is *sealed* when
 * its last slot leaves: requests that have no keys and may publish are redirected, too. A shard without slots
 * can also be retired while it is cut off, so its log stays open only under a lease. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_SEAL_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_SEAL_H

#include <stdbool.h>
#include <stdint.h>

struct executor;
struct store_request;

/* Set whether this shard is being removed. */
void seal_set_leaving(struct executor *executor, bool is_leaving);
/* Sets the time, on the env's clock, from which the log is sealed. Pass 0 if the log needs no lease. */
void seal_set_lease(struct executor *executor, uint64_t until_us);
/* Returns the slot whose owner should execute a request without keys, if the request may publish and this shard is
 * being removed or its lease has ended. Otherwise returns STORE_NO_SLOT. */
unsigned seal_slot_for(const struct executor *executor, const struct store_request *input);
/* True if this shard is being removed, and this node's copy has no slots left; or if the lease has ended. */
bool seal_is_on(const struct executor *executor);

#endif
