/* `lockstep region name`: a running cluster gets its first region, in all shards. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_REGION_NAME_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_REGION_NAME_H

#include "cmd/lockstep/options.h"

struct naming_options {
    const struct seeds *seeds;
    unsigned timeout_ms, wait_s; /* `wait_s` is how long to keep trying without progress */
    const char *region;
};

/* Runs the command, and returns the exit code. */
int region_name(const struct naming_options *options);

#endif
