/* Submits a job and follows it. If the cluster can't run it, as below JOB_LEVEL, this process runs the same planner,
 * and the job ends with it. Progress goes to standard error. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_PURSUIT_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_PURSUIT_H

#include "cmd/lockstep/options.h"
#include "cmd/topology/job.h"
#include "store/slots.h"

struct pursuit {
    /* public */
    struct seeds seeds; /* of a job in one shard: of that shard */
    unsigned wait_s;    /* how long to go on without progress */
    struct job job;     /* the request, `without` and the timeout; later its state, and why a function has failed */
    /* public, read only */
    char shard[NODE_SHARD_BYTES]; /* the shard that runs the job */
    struct {
        uint64_t number;
        char name[NODE_SHARD_BYTES];
    } shards[STORE_SHARDS_MAX]; /* of a job in all shards, if the cluster has any */
    unsigned n_shards;
    /* private */
    bool is_own; /* this process has made the job, and withdraws it if it has not begun in time */
    char told[JOB_TEXT_BYTES];
    unsigned n_headings;
};

/* Reads the node of --without, unless it is NULL. A plain id is in the shard of the seeds. Returns an exit code. */
int pursuit_leave_out(struct pursuit *pursuit, const char *command, const char *node);
/* Calls pursuit_init, pursuit_submit and pursuit_follow. True: the job is done. */
bool pursuit_run(struct pursuit *pursuit);
/* Generates the job's random token. */
bool pursuit_init(struct pursuit *pursuit);
/* True: the cluster has the job, or it is done. */
bool pursuit_submit(struct pursuit *pursuit);
/* Follows a submitted job to its end. False: the job has failed, a node refused an action, or there is no progress. */
bool pursuit_follow(struct pursuit *pursuit);

/* Names `shards[i]` on standard output, if there is one. */
void pursuit_print_heading(const struct pursuit *pursuit, unsigned i);
/* True if the cluster still runs the job. */
bool pursuit_goes_on(const struct pursuit *pursuit);
/* Call after printing an error. Adds a note if the cluster still runs the job. Returns the exit code. */
int pursuit_fail(const struct pursuit *pursuit);

#endif
