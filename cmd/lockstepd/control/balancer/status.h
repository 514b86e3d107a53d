/* The replies to LOCKSTEP SHARD STATUS and REBALANCE DRY-RUN: one JSON object in a bulk string. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_STATUS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_STATUS_H

#include "cmd/lockstepd/control/balancer/job.h"

struct status_source {
    struct node *node;
    const struct goal *goal;
    /* The first group's job after a poll round, or NULL if only this node's directory is available. */
    const struct job *job;
    uint64_t now_ms;
    bool is_unconfirmed; /* the directory may be stale */
};

void status_write(const struct status_source *source, struct store_reply *reply);
/* `plans` has one plan for `job`, and one for each job after it in the list. */
void status_write_plan(const struct job *job, const struct plan *plans, struct store_reply *reply);
/* True if `job` or a later job in its list is paused. `job` may be NULL. */
bool status_is_paused(const struct job *job);
/* Copies a job's message for operators into `named`. With regions, the group's name is put in front. */
void status_name_group(const struct job *job, const char *message, char named[GOAL_MESSAGE_BYTES]);

#endif
