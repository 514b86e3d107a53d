/* Inside the executor: a common cluster time for a cross-shard batch (docs/internals/TRANSACTIONS.md, Time).
 *
 * The first frame brings a participant the time of the coordinator's speculation, from which it counts TTLs. Its
 * answers bring back the lifespan of what it has found (store/lifespan.h). If the lifespans don't overlap, the batch
 * runs again, and the coordinator first *invites* those participants. An open speculation stops a shard's log, so all
 * speculations can then move to the latest of their times.
 *
 * A batch that only reads takes no locks, so nothing keeps other clients from finding what it has found expired. In
 * that case it also runs again, and each shard logs the common time before the speculation uses a key. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_COMMON_TIME_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_COMMON_TIME_H

#include "cmd/lockstepd/executor/transactions/frames.h"

struct executor;

/* The coordinator's state. */
struct common_time {
    struct lifespan answered; /* the overlap of the answers for this batch */
    uint64_t to_invite;       /* a set of shards: the participants of the batches that have found no common instant */
    bool anticipates;         /* an answer had TXN_ANTICIPATES */
    bool logs_time;           /* each shard logs the common time after the invitation */
};

/* --- The coordinator, on the scripts' stack ----------------------------------------------------------------------- */

/* Call before the first request. Afterwards the speculation may have failed (scripts_fail). */
void common_time_begin(struct executor *ex, struct common_time *state);
/* True if a speculation has found something expired at a time that its shard has not logged. */
bool common_time_is_unlogged(const struct executor *ex, const struct common_time *state);
/* Call after all answers. Returns true if the batch has seen a single instant; otherwise it must run again. */
bool common_time_accepts(struct executor *ex, struct common_time *state, uint64_t participants);

/* --- A participant ------------------------------------------------------------------------------------------------ */

/* Call when a frame arrives. Returns the time from which TTLs count, or 0 to use the shard's own time if the clocks of
 * the two shards differ by more than an election timeout. */
uint64_t common_time_origin_ms(struct executor *ex, struct txn_clock clock);
/* Returns the speculation's time: as near to the origin as this shard's log and its cluster time `now_ms` allow. */
uint64_t common_time_speculation_ms(const struct executor *ex, bool is_early, uint64_t origin_ms, uint64_t now_ms);
/* After an invitation, on the scripts' stack, moves the speculation to the origin. Returns false to drop it. */
bool common_time_follow(struct executor *ex, uint64_t origin_ms, bool logs_time);

#endif
