/* Users, options of the cluster and functions exist in all shards (docs/internals/SHARDS.md). They change in the first
 * shard, and the version of that state is a revision of the first shard's store. The leader of each other shard asks
 * for a newer state once a second, and when a change waits for it. It commits the differences, and then the version.
 * While the first shard is down, it asks the other shards. With regions, the state is in the first group of each shard,
 * and the leaders of all other groups copy its functions in the same way.
 *
 *   copies          a secondary shard's copy, and the services that serve and await states
 *   copies_state    the state itself
 *   copies_change   one change on its way through all shards
 *   copies_service  the execution of a change at the first shard's leader
 *   copies_scripts  FUNCTION and SCRIPT
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_COPIES_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_COPIES_H

#include "cmd/lockstepd/node/shards/calls.h"
#include "net/list.h"

struct sessions;

/* This service takes HAVE NEED. It replies with the state, or with null if its version is at most HAVE. The first shard
 * raises its version to NEED. */
#define COPIES_GET "shared.get"
/* This service takes VERSION, and replies OK when this shard has committed that version. */
#define COPIES_AWAIT "shared.await"
/* This service takes USER RULES once|repeat COMMAND..., and returns the store's revision and the command's reply. */
#define COPIES_CHANGE "shared.change"

/* Attaches a module to the `shards` of every group, which owns and frees it. Returns false if memory runs out. */
bool copies_attach(struct sessions *sessions);

#endif
