/* The jobs in the settings of this node's groups (cmd/topology/record.h). The leader of a group changes that group's
 * records, one change at a time. Owns a parsed copy of each. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_TABLE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_JOBS_TABLE_H

#include "cmd/lockstepd/node/groups/read_barrier.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/topology/job.h"

#define JOBS_RUNNING_MAX 8u
#define JOB_SLOTS (32u + JOBS_RUNNING_MAX + 1u) /* per group: finished jobs, running ones, and a recovery */

/* The owner zeroes this struct and sets `node`. */
struct job_table {
    /* public */
    struct node *node;
    /* private */
    struct group_jobs {
        struct job *jobs[JOB_SLOTS]; /* NULL if the slot is free, or its record is not understood */
        uint64_t revisions[JOB_SLOTS];
        unsigned n_used; /* all later slots are free */
        uint64_t digest; /* the digest of the settings when they were read */
        uint64_t term;   /* the term in which this node has begun `barrier` as the leader */
        struct read_barrier barrier;
        uint64_t writing_until_us; /* timeout of the write in flight; 0: there is none */
    } by_group[CONFIG_GROUPS_MAX];
};

/* A cursor starts zeroed, and is valid until the next job_table_refresh. */
struct job_cursor {
    const struct job *job;
    unsigned group; /* the index for node_group */
    unsigned next;  /* private */
};

/* Call it after any event, before the other functions. Cheap if no setting has changed. */
void job_table_refresh(struct job_table *table);
/* Advances to the next job. Skips the jobs of an earlier cluster, and those that another group has taken over. */
bool job_table_next(const struct job_table *table, struct job_cursor *cursor);
/* True if this node leads the group, and has applied all changes of its records. */
bool job_table_may_write(struct job_table *table, unsigned group);
/* Proposes the next version of a job, and sets its `version`, its `cluster`, and the id of a new one. Returns false if
 * the job is too large or running jobs fill all slots. A proposal may be lost, so check the table. */
bool job_table_write(struct job_table *table, unsigned group, struct job *job);
void job_table_fini(struct job_table *table);

#endif
