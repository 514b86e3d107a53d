/* The work for one goal (goal.h) in the groups of one name: make a plan, start its moves, and retire the shards that it
 * has emptied. A job takes one step after each round of the survey. It lives in the memory of the first shard's leader:
 * another leader makes a new plan from what it finds. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_JOB_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_JOB_H

#include "cmd/lockstepd/control/balancer/goal.h"
#include "cmd/lockstepd/control/balancer/survey.h"

struct job;

/* The last move that was asked of one source. */
struct job_attempt {
    struct job *job;
    bool is_open;   /* its outcome is not known yet */
    bool is_called; /* the call is outstanding */
    unsigned target, slot;
    uint64_t round;      /* only later rounds show what has become of it */
    uint64_t epoch;      /* 0: it is not known to have begun */
    unsigned failures;   /* in a row ... */
    uint64_t failing_ms; /* ... since then */
    uint64_t next_ms;    /* back-off after a failure */
    char why[MOVE_REASON_BYTES];
};

struct job {
    /* public, read only */
    struct job *next; /* of the next group, as shards_next */
    /* Of a merge group: the job of the first merge group, which plans and starts the moves of all. Otherwise NULL. */
    struct job *pilot;
    struct shards *shards;
    struct survey *survey;
    bool has_plan, is_paused;
    struct plan_rest whole, rest;
    uint64_t planned_ms;
    char message[GOAL_MESSAGE_BYTES]; /* what it waits for, or why it has failed; or "" */
    /* private */
    struct node *node;
    struct plan plan;
    uint64_t emptied_ms; /* when the leaving shards were found empty, and listed as draining; 0: not yet */
    struct job_attempt attempts[STORE_SHARDS_MAX];
};

enum job_state { JOB_WORKING, JOB_DONE, JOB_FAILED };

/* `job` is all zeros. */
void job_init(struct job *job, struct survey *survey, struct job *next, struct job *pilot);
/* The goal or the leader has changed. Moves that have begun end by themselves. */
void job_reset(struct job *job);
enum job_state job_step(struct job *job, const struct goal *goal, uint64_t now_ms);
/* For the job of the first group, when the steps of all are done: retire the shards that the goal removes. */
enum job_state job_retire(struct job *job, const struct goal *goal, uint64_t now_ms);

static inline bool job_follows(const struct job *job)
{
    return job->pilot != NULL && job->pilot != job;
}

/* For alignment.h. Takes note of the outcomes of moves. True: none is under way, by the last round. */
bool job_has_ended_moves(struct job *job, uint64_t now_ms);
/* How many moves from this shard have failed in a row, if the last one lacked memory. */
unsigned job_memory_failures(const struct job *job, unsigned source);
/* Starts moves towards the plan in this job's groups alone. It never gives up. */
void job_align(struct job *job, const struct plan *plan, uint64_t now_ms);

enum job_planning { JOB_PLANNED, JOB_UNSURE, JOB_IMPOSSIBLE };
/* Plan for a goal by the last round, and do nothing. Without a plan, `message` says why. */
enum job_planning job_plan(const struct job *job, const struct goal *goal, struct plan *plan,
                           char message[GOAL_MESSAGE_BYTES]);

#endif
