/* Names the first region of a cluster that has none, without a restart (`lockstep region name`). The only group records
 * the name once (node/groups/region_name.h). Each node that applies the setting renames its group, and writes the file
 * `groups`. The leader then puts the members into that region, one configuration entry each, and makes it the group's
 * home. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_NAMING_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_NAMING_H

#include "cmd/lockstepd/node/groups/region_name.h"

/* The struct starts zeroed. */
struct naming {
    /* private */
    bool lacks_file, has_warned;
};

/* Call it every 100 ms or so. */
void naming_tick(struct naming *naming, struct node *node);

#endif
