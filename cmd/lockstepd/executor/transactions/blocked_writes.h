/* Inside the executor: keeps writes out of the leader's batches while their speculation would fail, since each failure
 * aborts a whole batch. Such writes are parked, and the later requests of their sessions with them.
 *
 *   obstacle                                            passes when
 *   a slot is frozen or locked here                     an entry changes that
 *   a participant has said that a slot is not open      an owner changes, or after a backoff
 *   a participant has had a slot locked for long        after a backoff
 *   a shard has no leader, or has failed an exchange    its leader answers a probe
 *   this node runs a participant's speculation          that has ended, if it locks other slots
 *   scripts across shards rest after a long batch       as much time has passed again */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_BLOCKED_WRITES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_BLOCKED_WRITES_H

#include "cmd/lockstepd/executor/request.h"
#include "store/slot_set.h"

struct blocked_writes {
    uint64_t silent; /* a bit for each shard that is unreachable until it answers a probe */
    uint64_t probe_us;
    struct slot_set closed, stuck;
    uint64_t closed_until_us; /* the end of the backoff for closed slots; 0: there is none */
    uint64_t rests_until_us;  /* cross-shard scripts are throttled until then; 0: they are not */
};

/* Returns why this write must stay out of a batch, or EXEC_UNDECIDED. */
enum exec_outcome blocked_writes_check(struct executor *ex, const struct exec_request *request,
                                       const struct store_request *input);
bool blocked_writes_is_unreachable(const struct executor *ex, unsigned shard);

/* Call when a request's speculation failed for lack of this slot (may be STORE_NO_SLOT) or shard. The request remembers
 * it, since a script need not declare its keys. Both return the reason to park the request. */
enum exec_outcome blocked_writes_await_slot(struct executor *ex, struct exec_request *request, unsigned slot);
enum exec_outcome blocked_writes_await_shard(struct executor *ex, struct exec_request *request, unsigned shard);

void blocked_writes_add_unreachable(struct executor *ex, uint64_t shards);
void blocked_writes_add_stuck(struct executor *ex, unsigned slot);
/* Keep scripts from using other shards for this long. They wait as if for this shard. */
void blocked_writes_throttle(struct executor *ex, uint64_t duration_us);
bool blocked_writes_is_throttled(const struct executor *ex);

void blocked_writes_shard_is_ready(struct executor *ex, unsigned shard);
void blocked_writes_end_backoff(struct executor *ex);
void blocked_writes_directory_changed(struct executor *ex);
void blocked_writes_poll(struct executor *ex);

#endif
