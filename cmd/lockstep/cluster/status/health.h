/* Finds the health problems in the status of all nodes. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_HEALTH_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_HEALTH_H

#include "cmd/lockstep/cluster/view/cluster_status.h"

/* Gives an array of sentences (json_decref). It is empty if each group of each shard has a leader, all nodes follow and
 * none repairs its files, the shards reach each other, and each slot has one owner. It names no keys. */
json_t *health_problems(const struct cluster_status *cluster_status);

/* Feature levels, as the nodes that are up report them. */
struct levels {
    uint64_t used;         /* the lowest level that any group uses */
    uint64_t known_by_all; /* the highest level that all nodes know; 0 if a node is down */
    uint64_t known_by_any;
};
struct levels health_levels(const struct cluster_status *cluster_status);

/* The newest restore point, and the last good rehearsal of a restore, that any node knows. */
struct backup_times {
    struct aged {
        uint64_t time_s, age_s; /* `time_s` is 0 if none is known */
    } point, rehearsal;
};
struct backup_times health_backup_times(const struct cluster_status *cluster_status);

#endif
