/* Submits a job and follows it. If the cluster can't run it, as below job_level, this process runs the same planner,
 * and the job ends with it. Progress goes to standard error. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_JOB_CLIENT_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_JOB_CLIENT_H

#include "cmd/lockstep/options.h"
#include "cmd/topology/job.h"
#include "store/slots.h"

struct job_client {
    /* public */
    struct seeds seeds; /* for a job in one shard, these are nodes of that shard */
    unsigned wait_s;    /* how long to go on without progress */
    bool is_dry;        /* run only the first phase, which must change nothing, and in this process */
    struct job job;     /* the request, `without` and the timeout; later its state, and why a function has failed */
    /* public, read only */
    char shard[NODE_SHARD_BYTES]; /* the shard that runs the job */
    struct {
        uint64_t number;
        char name[NODE_SHARD_BYTES];
    } shards[STORE_SHARDS_MAX]; /* the shards of a job that spans them all, if the cluster has any */
    unsigned n_shards;
    bool is_own; /* this process has made the job, and withdraws it if it has not begun in time */
    /* private */
    char told[JOB_TEXT_BYTES];
    unsigned n_headings;
};

/* Reads the node of --without, unless it is NULL. A plain id is in the shard of the seeds. Returns an exit code. */
int job_client_exclude_node(struct job_client *client, const char *command, const char *node);
/* Calls job_client_init, job_client_submit and job_client_follow. Returns true if the job is done. */
bool job_client_run(struct job_client *client);
/* Generates the job's random token. */
bool job_client_init(struct job_client *client);
/* Submits the job. Returns true if the cluster has the job, or the job is already done. */
bool job_client_submit(struct job_client *client);
/* Follows a submitted job to its end. Returns false if the job fails or stalls, or a node refuses an action. */
bool job_client_follow(struct job_client *client);

/* Prints the name of `shards[i]` as a heading on standard output, if there is such a shard. */
void job_client_print_heading(const struct job_client *client, unsigned i);
/* True if the cluster still runs the job. */
bool job_client_is_running(const struct job_client *client);
/* Call after printing an error. Adds a note if the cluster still runs the job. Returns the exit code. */
int job_client_fail(const struct job_client *client);

#endif
