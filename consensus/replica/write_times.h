/* The times of a replica's log writes, at a fraction of the cost of replica_info. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_WRITE_TIMES_H
#define LOCKSTEP_CONSENSUS_REPLICA_WRITE_TIMES_H

#include "consensus/replica.h"

struct replica_write_times {
    uint64_t last_us; /* how long the last finished write took, however late the loop has learned of its end */
    uint64_t age_us;  /* the age of the oldest write in flight, or 0 if there is none */
};

struct replica_write_times replica_write_times(const struct replica *replica);
/* This node's shortest recent write to the log. A leader adds the shortest round trip that reaches a majority. Time in
 * queues does not count, so a busy CPU does not look like a slow disk. */
uint64_t replica_commit_us_min(const struct replica *replica);

#endif
