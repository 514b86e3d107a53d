/* `lockstep region name` and `region add`: a running cluster gets its first region, and further ones. Both cover all
 * shards, can be interrupted and run again, and return the exit code. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_GROWTH_GROWTH_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_GROWTH_GROWTH_H

#include "cmd/lockstep/options.h"

struct growth_options {
    const struct seeds *seeds;
    unsigned timeout_ms, wait_s; /* tries for so long without progress */
    const char *region;
    unsigned nodes; /* add: how many the region is to have in each shard */
};

int region_name(const struct growth_options *options);
int region_add(const struct growth_options *options);

#endif
