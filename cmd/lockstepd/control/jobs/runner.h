/* Runs the jobs of the groups that this node leads, each in rounds of its own (docs/internals/JOBS.md). Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_RUNNER_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_RUNNER_H

#include "cmd/lockstepd/control/jobs/calls.h"
#include "cmd/lockstepd/control/jobs/hold.h"
#include "cmd/lockstepd/control/jobs/table.h"

struct job_runner {
    /* public */
    struct job_table table;
    struct job_calls calls;
    struct hold hold; /* defers restarts of this node, whichever node runs the job */
    /* The token of the last LOCKSTEP RECOVER CLAIM. */
    char claim[NODE_GROUP_UUID_BYTES];
    /* private */
    struct list rounds;   /* the rounds under way, at most one for each job */
    uint64_t last_id;     /* the id of the job that had the last round */
    uint64_t next_number; /* the number of the next call */
    uint64_t next_round_ms;
    struct shards_module module;
};

/* Attaches a runner, which the node frees. Returns NULL if memory runs out. */
struct job_runner *job_runner_attach(struct sessions *sessions);

#endif
