/* The name that a cluster without regions was given later: the setting `name-of-UUID` of its only group. A cluster that
 * is restored from its backup has another uuid. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_REGION_NAME_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_REGION_NAME_H

#include "cmd/lockstepd/node/node.h"

/* Records the region's name, unless it has one. This node must lead. Returns false if stopping or out of memory. */
bool naming_record(struct group *first, const char *region);
/* Finds the recorded name. Returns false if the cluster has no regions, or began with them. */
bool naming_find(struct group *first, char region[REGION_NAME_MAX + 1]);

#endif
