/* `lockstep group add`: adds a group to a running cluster with regions. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_GROUP_ADD_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_GROUP_ADD_H

#include "cmd/lockstep/options.h"

struct origins;

struct group_add_options {
    const struct seeds *seeds;
    unsigned timeout_ms, wait_s; /* tries for so long without progress */
    const char *name, *home;     /* NULL: the merge groups of all regions */
    bool with_merge_groups;      /* those too, beside the named group */
    uint64_t without;            /* the group has begun on this node, which is lost for good; 0: none is */
    struct origins *origins;     /* private: of the shards that were visited */
};
/* In all shards. False: the reason has been printed. */
bool groups_add(const struct group_add_options *options);
/* The command. Returns the exit code. */
int group_add(const struct group_add_options *options);

#endif
