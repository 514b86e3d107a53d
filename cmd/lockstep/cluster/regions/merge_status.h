/* The part of `lockstep region status` that is about merge groups. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_MERGE_STATUS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_MERGE_STATUS_H

#include "cmd/topology/report/regions.h"

/* Prints nothing if the cluster has no merge groups. */
void merge_status_print(const struct regions *regions);
/* Gives the member `merge` of the group's object. */
json_t *merge_status_json(const struct node_merge *merge);
/* Regions that lag, clocks that are apart, and frozen shares: the most urgent of them, or "". */
void merge_status_warn(const struct node_merge *merge, char text[REGION_WARNING_MAX]);

#endif
