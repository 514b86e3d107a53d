/* Inside the executor: one time for a batch across shards (docs/internals/TRANSACTIONS.md, Time).
 *
 * The first frame brings a participant the time of the coordinator's trial, from which it counts TTLs. Its vote brings
 * back the lifespan of what it has found (store/lifespan.h). Neither changes a shard's cluster time. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_TIME_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_ONE_TIME_H

#include "cmd/lockstepd/executor/transactions/frames.h"

struct executor;

/* The coordinator's state. */
struct one_time {
    struct lifespan voted; /* the overlap of the votes for this batch */
    unsigned retries;      /* since a batch was last accepted, without those before ... */
    uint64_t awaited_ms;   /* ... the coordinator's time had reached the first empty overlap. 0: there was none */
};

/* At the coordinator, after all votes. False: the batch has seen no single instant, and must run again. */
bool one_time_accepts(struct executor *ex, struct one_time *state);

/* At a participant, when the first frame arrives: the time from which its TTLs count. 0: its own, since the clocks of
 * the two shards differ by more than an election timeout. */
uint64_t one_time_origin_ms(struct executor *ex, struct txn_clock clock);
/* The time of its trial: as near to the origin as its own log and its cluster time `now_ms` allow. */
uint64_t one_time_trial_ms(const struct executor *ex, uint64_t origin_ms, uint64_t now_ms);

#endif
