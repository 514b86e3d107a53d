/* `lockstep region recover`: lets new groups take the places of those that have lost most of their voters. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_RECOVER_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_RECOVER_H

#include "cmd/lockstep/cluster/regions/origins.h"
#include "cmd/lockstep/options.h"

struct recover_options {
    const struct seeds *seeds;
    const char *shard; /* of the seeds; NULL or "": there is only one */
    unsigned timeout_ms, wait_s;
    const char *home; /* region of the new groups; NULL: the one with the most nodes */
    /* Nodes that are lost for good, or whose copies can't be read: the new groups begin without them. */
    uint64_t without[NODE_GROUP_MEMBERS_MAX];
    unsigned n_without;
    bool yes; /* the operator has confirmed that the lost nodes are stopped */
    /* Of region_recover_shards; otherwise NULL */
    struct origins *successors;   /* of merge groups, in the shards that were visited */
    const struct origins *living; /* groups that differ here are replaced, although they run */
};

/* In all shards, whose merge groups then have equal origins. Returns the exit code. */
int region_recover_shards(const struct recover_options *options);
/* In the shard of the seeds. Returns the exit code. */
int region_recover(const struct recover_options *options);

#endif
