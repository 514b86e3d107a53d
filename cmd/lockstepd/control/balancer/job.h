/* Works towards one goal (goal.h) in the groups of one name: makes a plan, starts its moves, and retires the shards
 * that it has emptied. A job takes one step after each poll round. It exists only in the memory of the first shard's
 * leader: a new leader plans again from the current state. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_JOB_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_JOB_H

#include "cmd/lockstepd/control/balancer/goal.h"
#include "cmd/lockstepd/control/balancer/shard_poll.h"

struct job;

/* The last move that was requested from one source shard. */
struct job_attempt {
    struct job *job;
    bool is_open;   /* its outcome is not known yet */
    bool is_called; /* the call is outstanding */
    unsigned target, slot;
    uint64_t round;      /* only later poll rounds show the move's outcome */
    uint64_t epoch;      /* the move's epoch, or 0 if the move is not known to have begun */
    unsigned failures;   /* consecutive failed moves */
    uint64_t failing_ms; /* when the first of those failures occurred */
    uint64_t next_ms;    /* back-off after a failure */
    char why[MOVE_REASON_BYTES];
};

struct job {
    /* public, read only */
    struct job *next; /* the job of the next group, in the order of shards_next */
    /* In a merge group this is the first merge group's job, which plans and starts all moves. Otherwise it is NULL. */
    struct job *pilot;
    struct shards *shards;
    struct shard_poll *shard_poll;
    bool has_plan, is_paused;
    struct plan_rest whole, rest;
    uint64_t planned_ms;
    char message[GOAL_MESSAGE_BYTES]; /* what the job waits for, or why it has failed; or "" */
    /* private */
    struct node *node;
    struct plan plan;
    uint64_t emptied_ms; /* when the leaving shards were found empty, and listed as draining; 0: not yet */
    struct job_attempt attempts[STORE_SHARDS_MAX];
};

enum job_state { JOB_WORKING, JOB_DONE, JOB_FAILED };

/* `job` must be zeroed. */
void job_init(struct job *job, struct shard_poll *shard_poll, struct job *next, struct job *pilot);
/* Call when the goal or the leader has changed. Moves that have begun finish on their own. */
void job_reset(struct job *job);
enum job_state job_step(struct job *job, const struct goal *goal, uint64_t now_ms);
/* Retires the shards that the goal removes. Call it on the first group's job when all jobs are done. */
enum job_state job_retire(struct job *job, const struct goal *goal, uint64_t now_ms);

static inline bool job_follows(const struct job *job)
{
    return job->pilot != NULL && job->pilot != job;
}

/* Records the outcomes of moves, for alignment.h. Returns true if the last poll round shows no move in progress. */
bool job_has_ended_moves(struct job *job, uint64_t now_ms);
/* Returns the number of consecutive failed moves from this shard if the last one lacked memory, and otherwise 0. */
unsigned job_memory_failures(const struct job *job, unsigned source);
/* Starts moves towards the plan in this job's groups alone. It never gives up. */
void job_align(struct job *job, const struct plan *plan, uint64_t now_ms);

enum job_planning { JOB_PLANNED, JOB_UNSURE, JOB_IMPOSSIBLE };
/* Makes a plan from the last poll round without executing it. If there is no plan, `message` says why. */
enum job_planning job_plan(const struct job *job, const struct goal *goal, struct plan *plan,
                           char message[GOAL_MESSAGE_BYTES]);

#endif
