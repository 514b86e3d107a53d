/* `lockstep region thaw`: shows the shares of bounded counters that lost regions still hold, and gives them to another
 * region or writes them off. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_THAW_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_THAW_H

#include "cmd/lockstep/cluster/regions/steps.h"

struct thaw_options {
    const struct seeds *seeds;
    unsigned timeout_ms, wait_s;
    const char *whose; /* whose shares to thaw: a region, an origin, or "all". NULL: only list the shares */
    const char *to;    /* the region that gets the shares; NULL: they are written off */
    bool yes;          /* the operator has confirmed it */
    bool json;         /* print the shares that remain frozen as JSON */
};
/* Runs the command, and returns the exit code. */
int region_thaw(const struct thaw_options *options);

#endif
