/* Inside the executor: in a cluster with several shards, which requests belong to this shard (store/slots.h). This is
 * the part of ownership.h that is about slots.
 *
 *   the slot in this node's copy is     the request
 *   open                                goes on
 *   frozen or ready                     is parked until the move has an outcome
 *   away or arriving                    gets -MOVED, once nothing of its session is away. It is parked if the
 *                                       session's owner knows no other shard that has the slot
 *   locked (store/prepared.h)           is parked at the leader until `finish`, unless it is a `stale` read
 *
 * A follower forwards requests for locked slots. It may apply one batch's `finish` together with the next one's
 * `prepare`, and so never see the slot unlocked. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_SHARDING_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ROUTING_SHARDING_H

#include "cmd/lockstepd/executor/queue.h"
#include "store/slot_set.h"

struct sharding {
    const struct store_command *command; /* STORE_SLOTS_COMMAND */
    uint32_t *load;                      /* load counters by slot (executor_follow_shards); may be NULL */
    executor_seen_cb *seen;              /* the listener of executor_on_seen; may be NULL */
    void *seen_ctx;
    bool is_leaving;         /* this shard is being removed (seal_set_leaving) */
    uint64_t lease_until_us; /* the log is sealed from then on (seal_set_lease) */
    bool slows;              /* writes to some slots are deferred (executor_slow_slots) */
    struct slot_set slowed;
};

void sharding_init(struct sharding *sharding);
/* True if this STORE_SLOTS_COMMAND may change the state of a slot. */
bool sharding_is_changed_by(const struct store_request *input);

/* Returns why the state of its slots keeps the request from proceeding, or EXEC_UNDECIDED. */
enum exec_outcome sharding_check(struct executor *ex, struct exec_request *request, const struct store_request *input);
/* Write the -MOVED error for a request with the outcome EXEC_OTHER_SHARD, as exec_owner.find_shard does. */
bool sharding_find_owner(const struct exec_request *request, char error[EXEC_MOVED_BYTES]);

/* Returns store_request_slot, or STORE_NO_SLOT in a cluster with one shard. */
unsigned sharding_find_slot(const struct executor *ex, const struct store_request *input);
/* Like sharding_find_slot, but cached in the request. */
unsigned sharding_slot_of(const struct executor *ex, struct exec_request *request, const struct store_request *input);
/* True if the slots of a read are open. `slot` is the result of sharding_find_slot. */
bool sharding_allow_read(const struct executor *ex, const struct store_request *input, unsigned slot);
/* True if this node's copy has a lock for which the request must wait. */
bool sharding_is_locked(const struct executor *ex, const struct exec_session *session,
                        const struct store_request *input, enum exec_read_mode mode);
/* True if the request needs all shards but would run only on this one: it concerns all keys
 * (exec_session.wants_all_shards), or changes users, options or functions. */
bool sharding_is_partial(const struct executor *ex, const struct exec_session *session, const struct store_request *in);
/* Adds the minimum cost of a client's request to the load of its slots. */
void sharding_count(const struct executor *ex, const struct store_request *input, unsigned slot);
/* Adds the remaining cost of a command that has taken `ns`. The command is a sample that stands for `calls` calls. */
void sharding_count_time(const struct executor *ex, const struct store_request *input, uint64_t ns, uint64_t calls);

#endif
