/* Starts libraft from what the data directory holds. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_START_H
#define LOCKSTEP_CONSENSUS_REPLICA_START_H

#include "consensus/replica.h"

/* Recover the newest configuration and the cluster time from the open log, or from the newest snapshot. Fails if that
 * configuration has another rho_ppm than this node, or a feature level that it does not understand. */
enum replica_status replica_recover(struct replica *r, const char **error);
/* Write entry 1 of a new directory: the initial configuration, the same bytes on all members. libraft starts when it
 * is durable. */
enum replica_status replica_bootstrap(struct replica *r, const char **error);
/* Start libraft, unless it would bootstrap a group without permission (members/founding.h). */
void replica_start(struct replica *r);

#endif
