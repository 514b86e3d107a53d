/* Judges how well a spare's host and zone suit the shard, for each member that it might replace. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_JOIN_SPARE_FIT_H
#define LOCKSTEP_LOCKSTEPD_JOIN_SPARE_FIT_H

#include "cmd/lockstepd/node/node.h"
#include "cmd/topology/place.h"
#include "consensus/members/replacement.h"

void spare_fit_judge(struct node *node, const struct place *spare, struct spare_fit fits[REPLICA_SERVERS_MAX]);

#endif
