/* Prints the regions of a cluster, in 80 columns or as JSON. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_REGION_STATUS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_REGION_STATUS_H

#include "cmd/topology/report/regions.h"

void region_status_print(const struct regions *regions);
/* Gives an object (json_decref). */
json_t *region_status_json(const struct regions *regions);
/* True if all nodes are up, and each group has a leader and no warning. */
bool region_status_is_well(const struct regions *regions);

#endif
