/* Asks nodes for LOCKSTEP STATUS. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_NODE_STATUS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_NODE_STATUS_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/cluster/view/node_name.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/options.h"
#include "cmd/topology/report/status.h"

/* Asks the node at `address`. timeout_ms limits connecting and each read. On failure, `error` says why. */
bool node_status_fetch(const struct address *address, unsigned timeout_ms, struct node_status *status,
                       char error[CONNECTION_ERROR_MAX]);
/* Like node_status_fetch, but fails unless the node's copy of the group ("": the first) is current. For callers that
 * act on the reply. A node of version 0.3 or older can't confirm that, and is trusted. */
bool node_status_confirm(const struct address *address, const char *group, unsigned timeout_ms,
                         struct node_status *status, char error[CONNECTION_ERROR_MAX]);
/* Asks the seeds in turn until one answers; `*at` is its index in the list. If none answers, returns false, and `error`
 * says why for each. */
bool node_status_first(const struct seeds *seeds, unsigned timeout_ms, struct node_status *status, unsigned *at,
                       char error[CONNECTION_ERROR_MAX]);
#endif
