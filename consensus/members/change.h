/* Proposes single-server membership changes (Raft thesis, section 4.1). */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_CHANGE_H
#define LOCKSTEP_CONSENSUS_MEMBERS_CHANGE_H

#include "consensus/replica.h"
#include "consensus/members/configuration.h"

/* Leader: propose these servers and settings. On anything but REPLICA_OK `*why` says what to do. */
enum replica_status replica_change_submit(struct replica *r, const struct replica_server *servers, unsigned n,
                                          const struct configuration_settings *settings, const char **why);

/* Leader: true if this server has responded recently. */
bool replica_change_is_responsive(struct replica *r, uint64_t id);
/* Leader: returns the shortest election timeout with which this server could vote, or 0 if unknown. An election takes
 * some round trips, and must end before others campaign, so the timeout is at least four round trips between voters. */
uint64_t replica_change_timeout_us(struct replica *r, uint64_t id);
/* Leader: true if the round trip to this server is too long for a voter. */
bool replica_change_is_far(struct replica *r, uint64_t id);
/* Leader: true if this server responds and has nearly caught up (Raft thesis, section 4.2.1). */
bool replica_change_is_caught_up(struct replica *r, uint64_t id);
/* Leader: returns why this server could not vote now, or NULL if it could. */
const char *replica_change_not_ready(struct replica *r, uint64_t id);

#endif
