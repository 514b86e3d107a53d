/* The load of all nodes, from the differences between two samples of their INFO counters. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_LOAD_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_LOAD_H

#include "cmd/lockstep/cluster/view/cluster_status.h"

/* Gives a sample (json_decref). */
json_t *cluster_load_sample(const struct cluster_status *cluster_status, unsigned timeout_ms);
/* Gives the object that `lockstep top --json` prints (json_decref). `now` is the sample of `cluster_status`; `before`
 * may be NULL. The nodes are sorted by their field `order`, the highest first, or unsorted if `order` is "". */
json_t *cluster_load_compare(const struct cluster_status *cluster_status, const json_t *before, const json_t *now,
                             const char *order);

#endif
