/* `lockstep region recover`: finds the groups that have lost most of their voters, asks the operator, and has a job
 * replace them. All functions return an exit code. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_RECOVER_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_RECOVER_H

#include "cmd/lockstep/cluster/jobs/job_client.h"
#include "cmd/topology/planners/losses.h"

struct recover_options {
    struct job_client client; /* holds the request */
    bool yes;                 /* the operator has confirmed that the lost nodes are stopped */
    struct losses_origins origins;
};

/* Recovers the shard of the seeds. If that has nothing to recover, the job has no lost groups afterwards. */
int recover_begin(struct recover_options *options);
/* recover_begin calls these two functions in turn. The first changes nothing. */
int recover_choose(struct recover_options *options);
int recover_submit(struct job_client *client);
bool recover_has_work(const struct job *job);
int recover_finish(struct job_client *client);
/* Recovers all shards, so that their merge groups have equal origins. */
int region_recover_shards(const struct recover_options *options);

#endif
