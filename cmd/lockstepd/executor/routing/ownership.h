/* Inside the executor: which requests belong to this group. That depends on its prefixes, on a node with several groups
 * (store/prefixes.h), and on its slots, in a cluster with several shards (sharding.h).
 *
 * Before a request is executed or forwarded, this node checks it against its own copy of both. The request is parked
 * while its prefix is migrating to another group, or this group has not opened it yet. If it belongs to another group,
 * it is declined (exec_session.has_declined).
 *
 * A leader executes forwarded requests only while it has the same prefixes and states of slots as the node that has
 * checked them. Otherwise it declines them, and that node checks again. While a change of either is in flight, the
 * leader parks all requests. So a request meets other prefixes than it was checked against only if leadership moved in
 * between. Then it ends with -TRYAGAIN. One that finds its slot closed is routed again. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_OWNERSHIP_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_OWNERSHIP_H

#include "cmd/lockstepd/executor/queue.h"

struct ownership {
    /* public, read only: the state as of the newest entry */
    bool needs_check; /* requests must be checked; false on a node with one group, in a cluster with one shard */
    bool is_sharded;  /* the store has a table of slots */
    uint64_t digest;  /* the digest of the store's prefixes and slots, or 0 if there are none */
    /* private */
    unsigned changes; /* changes of prefixes or slots that were submitted here and have not ended */
    bool was_sharded; /* a session may still have declined a request */
};

/* Read the prefixes and slots of the store, and wake parked requests. `changes` is 1 when a change of either is
 * submitted, -1 when it has ended, and else 0. Requests of clients wait in between. */
void ownership_update(struct executor *ex, int changes);
/* Call after an entry was applied or a snapshot installed. */
void ownership_applied(struct executor *ex);

/* True if the change that requests wait for concerns slots (also the first ones), not prefixes. */
bool ownership_is_by_slots(const struct executor *ex);

/* Returns why a request of this node can't proceed, or EXEC_UNDECIDED (always so without `needs_check`). */
enum exec_outcome ownership_check_request(struct executor *ex, struct exec_request *request,
                                          const struct store_request *input);
/* Like ownership_check_request, for a request that another node has checked against prefixes and slots with this
 * digest. */
enum exec_outcome ownership_check_forwarded(struct executor *ex, struct exec_request *request,
                                            const struct store_request *input, uint64_t digest);
/* True if the prefixes allow the read to be executed now. */
bool ownership_allow_read(const struct executor *ex, const struct store_request *read);
/* Call if a request finds its slot closed at execution. A write must have its record, if there was memory for it. */
void ownership_slot_closed(struct exec_request *request);

#endif
