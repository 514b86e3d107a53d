/* The part of `lockstep region status` that is about merge groups. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_MERGE_STATUS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_MERGE_STATUS_H

#include "cmd/topology/report/regions.h"

/* Prints the status of the merge groups, if the cluster has any. */
void merge_status_print(const struct regions *regions);
/* Gives the member `merge` of the group's object. */
json_t *merge_status_json(const struct node_merge *merge);
/* Writes the most urgent warning about lagging regions, clock skew or frozen shares, or "" if there is none. */
void merge_status_warn(const struct node_merge *merge, char text[REGION_WARNING_MAX]);

#endif
