/* Bootstrapping a new group. An empty replica can't tell a new group from one whose data it has lost,
 * so its owner says whether it may elect a first leader. That leader then draws the history id. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_FOUNDING_H
#define LOCKSTEP_CONSENSUS_MEMBERS_FOUNDING_H

#include "consensus/members/configuration.h"
#include "consensus/replica.h"

/* True if the replica has at most the initial configuration. A replica that has followed a leader has more. */
bool replica_is_empty(const struct replica *replica);
/* Changes replica_config.founding. Don't call it from a replica's callback: a sole voter may begin to lead. */
void replica_set_founding(struct replica *replica, enum replica_founding founding);
/* True if the replica neither campaigns nor leads, because it is empty and may not bootstrap the group. */
bool replica_founding_is_blocked(const struct replica *replica);
/* True if the bootstrap rules let the replica vote for a candidate whose log ends at `last_index`. */
bool replica_founding_permits_vote(const struct replica *replica, uint64_t last_index);
/* True if the server at `address`, which must be the only one in the newest configuration, never had a peer: that
 * configuration is the first, or has only drawn the history id. */
bool replica_was_always_alone(const struct replica *replica, const char *address);

/* True if the next configuration gets a history id. The one that raises the feature level gets none yet, so that older
 * versions can read it and report why they stop. */
bool replica_history_id_is_due(const struct replica *replica);
/* Call when the leader is about to propose `settings`. */
void replica_history_id_proposed(struct replica *replica, struct configuration_settings *settings);
/* The history id of the newest configuration which is known to be committed. After a start, that may be an older one
 * until a leader is heard. */
const struct history_id *replica_history_id(const struct replica *replica);

#endif
