/* Lists of requests for a snapshot (replica_snapshot_take). Each list is a pointer to its first request. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_REQUESTS_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_REQUESTS_H

#include "consensus/replica.h"

/* Add `requests`, a whole list, at the end. */
void snapshot_requests_append(struct replica_snapshot_request **list, struct replica_snapshot_request *requests);
/* Remove a request, if it is in the list. */
void snapshot_requests_remove(struct replica_snapshot_request **list, const struct replica_snapshot_request *request);
/* True if any request of the list is. */
bool snapshot_requests_are_urgent(const struct replica_snapshot_request *list);
/* Answer all, and empty the list first: a callback may add to it. */
void snapshot_requests_answer(struct replica_snapshot_request **list, enum replica_status status,
                              const struct replica_snapshot_info *info);

#endif
