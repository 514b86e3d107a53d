/* Starting libraft from what the data directory holds. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_START_H
#define LOCKSTEP_CONSENSUS_REPLICA_START_H

#include "consensus/replica.h"

/* The log is open. Find in it, or in the newest snapshot, what a start has to know: the newest configuration, whose
 * settings must be this node's, and cluster time. */
enum replica_status replica_recover(struct replica *r, const char **error);
/* Write entry 1 of a new directory: the initial configuration, the same bytes on all members. libraft starts when it
 * is durable. */
enum replica_status replica_bootstrap(struct replica *r, const char **error);
/* Start libraft, unless it would bootstrap a group without permission (members/founding.h). */
void replica_start(struct replica *r);

#endif
