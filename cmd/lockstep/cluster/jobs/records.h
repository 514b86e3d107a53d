/* The jobs that the nodes of one shard know. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_RECORDS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_RECORDS_H

#include "cmd/lockstep/cluster/view/view.h"
#include "cmd/topology/job.h"

#define JOB_RECORDS_MAX 128u

/* The newest version of each job, by id. The struct is too large for the stack. */
struct job_records {
    struct job at[JOB_RECORDS_MAX];
    unsigned n;
    bool has_newer; /* a node has further jobs, whose kind, state or phase only a newer version knows */
};

/* Collects the jobs from all nodes that are up, since one that has just started may know few. Nodes of a version
 * without jobs report none. If no node answers, returns false and sets `error`. */
bool job_records_get(struct job_records *records, const struct cluster_view *view, unsigned timeout_ms,
                     char error[CONNECTION_ERROR_MAX]);
/* Finds the job with the id and kind of `like`. If `like` has no id, finds the job with its token, or a running job
 * with an equal request. */
bool job_records_find(const struct cluster_view *view, const struct job *like, struct job *found);
/* Returns the leader of the group that runs the job, or NULL if the group has none. */
const struct cluster_node *job_records_runner(const struct cluster_view *view, const struct job *job);

#endif
