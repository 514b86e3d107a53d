/* Inside the executor: keeps writes out of the leader's batches while their trial would fail, since each failure aborts
 * a whole batch. Such writes are parked, and the later requests of their sessions with them.
 *
 *   obstacle                                            passes when
 *   a slot is frozen or locked here                     an entry changes that
 *   a participant has said that a slot is not open      an owner changes, or after a backoff
 *   a shard has no leader, or has failed an exchange    its leader answers a probe
 *   this node runs a participant's trial                the trial has ended, if it locks other slots
 *   scripts across shards rest after a long batch       as much time has passed again */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_OBSTACLES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_OBSTACLES_H

#include "cmd/lockstepd/executor/request.h"
#include "store/slot_set.h"

struct obstacles {
    uint64_t silent; /* a set of shards */
    uint64_t probe_us;
    struct slot_set closed;
    uint64_t closed_until_us; /* 0: no backoff runs */
    uint64_t rests_until_us;  /* 0: scripts don't rest */
};

/* What keeps this write out of a batch? EXEC_UNDECIDED: nothing. */
enum exec_outcome obstacles_judge(const struct executor *ex, const struct exec_request *request,
                                  const struct store_request *input);
bool obstacles_is_silent(const struct executor *ex, unsigned shard);

/* The request's trial has failed for want of this slot, which may be STORE_NO_SLOT, or of this shard. A script need not
 * name its keys, so the request remembers that. Both return why it waits. */
enum exec_outcome obstacles_await_slot(struct executor *ex, struct exec_request *request, unsigned slot);
enum exec_outcome obstacles_await_shard(struct executor *ex, struct exec_request *request, unsigned shard);

void obstacles_add_silent(struct executor *ex, uint64_t shards);
/* Scripts may use no other shard for this long. They await shard 0 meanwhile. */
void obstacles_rest(struct executor *ex, uint64_t duration_us);
bool obstacles_is_resting(const struct executor *ex);

void obstacles_shard_is_ready(struct executor *ex, unsigned shard);
void obstacles_directory_changed(struct executor *ex);
void obstacles_turn(struct executor *ex);

#endif
