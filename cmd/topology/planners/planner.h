/* Helpers for writing planners. A planner is a function of `struct plan`: it reads the reports, changes `job`, asks
 * nodes, and returns. plan.c runs it again from the start for each answer, and hands it the earlier answers in order.
 * So a planner must depend on nothing else. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_PLANNER_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_PLANNER_H

#include <stdio.h>

#include "cmd/topology/plan.h"

/* DONE means that the phase is complete in this shard. */
enum plan_result { WAITS, DONE, REFUSED };

#define PLAN_ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define NAMED(plan, id) NODE_NAME(id, (plan)->view->shard)
/* Formats a number. The string lives until the end of the full expression. */
#define DIGITS(number) NODE_NAME(number, NULL)

/* Both functions set the job's reason, and return WAITS or REFUSED respectively. */
enum plan_result plan_wait(struct plan *plan, enum job_reason reason, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
enum plan_result plan_refuse(struct plan *plan, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Sends a command that changes nothing. The answer is ANSWER_RETRY if `node` is 0 or down. */
const struct answer *plan_query(struct plan *plan, uint64_t node, const char *const *words);
/* Sends a command that changes the cluster. That is the job's commit point, unless it certainly had no effect. */
const struct answer *plan_ask(struct plan *plan, uint64_t node, const char *const *words);
/* Handles the answer to an action whose effect will show in the next status reports. Returns REFUSED or WAITS. */
enum plan_result plan_await(struct plan *plan, const struct answer *answer);
/* Sends RECOVER `words` GROUP name to the leader of every group but `about`. Returns WAITS or REFUSED. */
enum plan_result plan_record(struct plan *plan, const char *about, const char *const *words);

/* Returns the report of the view's node `i` on a group, or NULL if the node is down or lacks the group. */
const struct node_group *plan_group_report(const struct plan *plan, unsigned i, const char *group);
/* True if the operator has declared this node of the shard lost. */
bool plan_is_without(const struct plan *plan, uint64_t node);
/* Computes the uuid for a new group of this name in this shard. */
void plan_uuid(const struct plan *plan, const char *group, char uuid[NODE_GROUP_UUID_BYTES]);

/* Refuses new groups if a member's ulimit would leave no room for data with `n_groups` in all. A shard's leader
 * refuses them too, but by then the shards before it have them. */
enum plan_result addition_fit(struct plan *plan, unsigned n_groups);

/* Each of these planners is one phase of a job. plan.c defines their order. */
typedef enum plan_result planner(struct plan *plan);
planner addition_check, addition_plan;
planner repair_plan;
planner growth_check, growth_join, growth_merge;
planner removal_check, removal_leave, removal_end;
planner recovery_plan;
planner prefix_try_merge, prefix_merge, prefix_give, prefix_give_to_region;
planner rolling_check, rolling_restart;

#endif
