/* Gives a prefix to a group, or to the merge groups. The leader of the group that has it does that, and copies the keys
 * (docs/internals/CONVERSION.md). An attempt that fails changes nothing, and the job begins the next one. */
#include "cmd/topology/planners/planner.h"

/* The most failed attempts. Each one copies all keys and freezes the prefix, so they must not go on for ever. */
#define SETBACKS_MAX 10u

/* Sends the command to any node, and follows its redirect to the node that decides. */
static const struct answer *ask_owner(struct plan *p, const char *const *words)
{
    const struct answer *answer = plan_ask(p, cluster_view_best_node(p->view)->member.id, words);

    for (unsigned i = 0; i < p->view->n && answer->kind == ANSWER_ELSEWHERE; i++) {
        const struct node_member *member = &p->view->nodes[i].member;
        if (address_equal(&member->address, &answer->address)) {
            return plan_ask(p, member->id, words);
        }
    }
    return answer;
}

/* Handles the answer to a prefix change. A refusal leaves the prefix where it is, and nothing half done. */
static enum plan_result check_answer(struct plan *p, const struct answer *answer)
{
    if (answer->kind == ANSWER_OK || answer->kind == ANSWER_UNOPENED) {
        (void)plan_wait(p, JOB_NO_REASON, "%s", answer->text);
        return DONE;
    }
    const bool is_setback = answer_is_setback(answer->kind) && strcmp(answer->text, p->at_begin.text) != 0;
    p->job.visit.attempts.n += is_setback;
    if (!answer_is_refusal(answer) && !(is_setback && p->job.visit.attempts.n > SETBACKS_MAX)) {
        return plan_wait(p, answer->kind == ANSWER_CONVERTING ? JOB_AWAITS_KEYS : JOB_AWAITS_LEADER, "%s",
                         answer->text);
    }
    p->job.is_committed = false;
    (void)plan_wait(p, answer->kind == ANSWER_NO_MEMORY ? JOB_NO_MEMORY : JOB_REFUSED, "%s", answer->text);
    return REFUSED;
}

static const struct answer *ask_to_merge(struct plan *p)
{
    const struct job_request *r = &p->job.request;

    return ask_owner(p, PLAN_ARGS("PREFIX", "MERGE", r->prefix, r->rules[0][0] != '\0' ? r->rules[0] : NULL,
                                  r->rules[1][0] != '\0' ? r->rules[1] : NULL));
}

/* Checks all preconditions before any node restarts. Even if they hold, other nodes may lack a merge group. */
enum plan_result prefix_try_merge(struct plan *p)
{
    if (p->job.shard != 0) {
        return addition_check(p);
    }
    const struct answer *answer = ask_to_merge(p);
    if (answer->kind == ANSWER_LACKS_MERGE_GROUP) {
        p->job.is_committed = false;
        (void)plan_wait(p, JOB_NO_REASON,
                        "adding a merge group for each region: the nodes restart, one after the other");
        return DONE;
    }
    const enum plan_result verdict = check_answer(p, answer);
    p->job.is_committed = p->job.is_committed && verdict != DONE;
    return verdict;
}

/* Merges the prefix. A missing merge group means waiting, since the first shard learns of the other shards' new groups
 * a moment after they have them. */
enum plan_result prefix_merge(struct plan *p)
{
    const struct answer *answer = ask_to_merge(p);

    if (answer->kind == ANSWER_LACKS_MERGE_GROUP || answer->kind == ANSWER_UNOPENED) {
        return plan_wait(p, JOB_AWAITS_LEADER, "%s", answer->text);
    }
    return check_answer(p, answer);
}

enum plan_result prefix_give(struct plan *p)
{
    return check_answer(
        p, ask_owner(p, PLAN_ARGS("PREFIX", "GIVE", p->job.request.prefix, p->job.request.group, "WITHKEYS")));
}

/* Gives the prefix "REGION:" to the region's group. If it already has keys, it stays where it is. */
enum plan_result prefix_give_to_region(struct plan *p)
{
    const char *region = p->job.request.region;
    char prefix[JOB_NAME_BYTES + 1];

    (void)snprintf(prefix, sizeof prefix, "%s:", region);
    const struct answer *answer = ask_owner(p, PLAN_ARGS("PREFIX", "GIVE", prefix, region));
    if (answer->kind == ANSWER_LACKS_GROUP) { /* the node has not learned of the new group yet */
        return plan_wait(p, JOB_AWAITS_STEP, "%s", answer->text);
    }
    if (!answer_is_refusal(answer)) {
        return check_answer(p, answer);
    }
    (void)plan_wait(p, JOB_NO_REASON,
                    "%s stays where it is: %s. To move its keys: lockstep prefix give %s %s --with-keys", prefix,
                    answer->text, prefix, region);
    return DONE;
}
