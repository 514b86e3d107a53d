/* How long a commit takes at least. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_COMMIT_TIME_H
#define LOCKSTEP_CONSENSUS_REPLICA_COMMIT_TIME_H

#include <stdint.h>

struct replica;

/* This node's shortest recent write to the log. A leader adds the shortest round trip that reaches a majority. Time in
 * queues does not count, so a busy CPU does not look like a slow disk. */
uint64_t replica_commit_us_min(const struct replica *replica);

#endif
