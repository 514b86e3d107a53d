/* One round of a job: from the job and the reports of one shard's nodes to its actions, and to its next state.
 *
 *   plan_begin(plan, job, input);
 *   while (plan_continue(plan)) {
 *       store plan->job; send plan->action; plan_answer(plan, reply);
 *   }
 *   store plan->job;
 *
 * A round may be dropped at any point. Pure: the server, the command line and the simulator all run this. */
#ifndef LOCKSTEP_TOPOLOGY_PLAN_H
#define LOCKSTEP_TOPOLOGY_PLAN_H

#include "cmd/topology/answer.h"
#include "cmd/topology/job.h"

#define PLAN_ACTIONS_MAX 64u
#define PLAN_ARGS_MAX 8u

struct plan_input {
    const struct cluster_view *view; /* the view of the job's shard; borrowed for the round */
    uint64_t next_shard;             /* the next shard's number; 0: there is none */
    /* If not NULL, the job must change nothing now, or restart no node, for this reason. Borrowed. */
    const char *blocked, *restart_blocked;
    /* Nothing stores the job, so a later command could not declare a node lost. Those that are down at first count as
     * lost for the quorums. */
    bool is_unrecorded;
};

/* A LOCKSTEP command, without the leading "LOCKSTEP". */
struct plan_action {
    const struct cluster_node *node;
    char words[PLAN_ARGS_MAX][ANSWER_TEXT_BYTES];
    unsigned n_words;
    uint64_t timeout_ms;
};

/* Too large for the stack. */
struct plan {
    /* public, read only outside this folder */
    struct job job;
    struct plan_action action;
    struct plan_input input;
    const struct cluster_view *view;
    struct regions regions;
    struct job at_begin;
    /* private */
    struct job at_action;
    struct answer answers[PLAN_ACTIONS_MAX];
    unsigned n_answers, n_asked;
    enum { PLAN_RUNS, PLAN_HAS_ACTION, PLAN_IS_BLOCKED } stop;
};

void plan_begin(struct plan *plan, const struct job *job, const struct plan_input *input);
/* Returns true if plan->action is to be sent, or false if the round is over. */
bool plan_continue(struct plan *plan);
/* `reply` is as for answer_of. */
void plan_answer(struct plan *plan, const char *reply);
/* Returns the name of the job's phase, or NULL if the job's kind has no such phase. */
const char *plan_phase_name(const struct job *job);
/* True if the job adds groups in this shard, or is past that. */
bool plan_has_begun_adding(const struct job *job, uint64_t shard);

#endif
