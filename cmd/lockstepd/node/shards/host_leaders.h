/* Tells a group's replica how many leaders of other shards each of its members shares a host with, so that leaders
 * spread over the hosts (consensus/election/handover.h). Hosts are those of places.h. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_HOST_LEADERS_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_HOST_LEADERS_H

#include "cmd/lockstepd/node/shards/shards.h"

void host_leaders_tick(const struct shards *shards);

#endif
