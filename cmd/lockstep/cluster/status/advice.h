/* What `lockstep status` recommends when clients of a healthy cluster have lost time in the last minute. Unlike
 * warnings, advice affects neither the cluster's health nor alerts. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_ADVICE_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_ADVICE_H

#include "cmd/lockstep/cluster/view/cluster_status.h"

/* Gives an array in the form of warnings.h, with the severity "advice" (json_decref). */
json_t *advice_find(const struct cluster_status *cluster_status);

#endif
