/* Brings a recovered group back into its cluster (docs/internals/SHARDS.md, section Recovery). While its store recovers
 * (store/recovery.h), its leader agrees with the leaders of all other shards on who owns each slot. Loop thread only.
 */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_RECONCILE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_RECONCILE_H

#include "cmd/lockstepd/node/shards/shards.h"

/* Attaches this module to the group's `shards`, which owns and frees it. Returns false if memory runs out. */
bool reconcile_attach(struct shards *shards);

#endif
