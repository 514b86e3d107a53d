/* What LOCKSTEP WARNINGS says: what is wrong with a cluster, and what to do. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_WARNINGS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_WARNINGS_H

#include <jansson.h>

#include "cmd/lockstep/cluster/view/cluster_status.h"

/* Gives the warnings of all shards (json_decref), the critical ones first. A shard contributes none if no node knows
 * the command. Their texts can name keys. */
json_t *warnings_fetch(const struct cluster_status *cluster_status, unsigned timeout_ms);
bool warnings_have(const json_t *warnings, const char *code);
void warnings_print(const json_t *warnings);

#endif
