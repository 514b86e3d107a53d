/* Gives a cluster without regions its first one, without a restart (`lockstep region name`). The only group records
 * the name once, in the setting `name-of-UUID`; a cluster that is restored from its backup has another uuid. Each node
 * that applies the setting names its group so, and writes the file `groups`. The leader then puts the members into that
 * region, one configuration entry each, and makes it the group's home. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_NAMING_NAMING_H
#define LOCKSTEP_LOCKSTEPD_NODE_NAMING_NAMING_H

#include "cmd/lockstepd/node/node.h"

#define NAMING_LEVEL 9u

/* Starts as zeros. */
struct naming {
    /* private */
    bool lacks_file, has_warned;
};

/* This node leads the group. An earlier name stays. False: this node is stopping, or out of memory. */
bool naming_record(struct group *first, const char *region);
/* False: the cluster has no regions, or began with them. */
bool naming_find(struct group *first, char region[REGION_NAME_MAX + 1]);
/* Call it every 100 ms or so. */
void naming_tick(struct naming *naming, struct node *node);

#endif
