/* The first group records the new one. A node at its home restarts, and leads the new group. Then the other nodes
 * restart, one after the other, and follow it.
 *
 * If that node is lost before any other has a copy, a repeated command asks for the group once more, and it begins on
 * another node, with another uuid.
 *
 * With shards, this happens in one after the other, and the first shard has all slots of the new group.
 *
 * Merge groups are added together. All are recorded and begun before any node follows one, so a node restarts at most
 * twice. */
#include "base/levels.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/topology/planners/restart.h"
#include "consensus/members/region.h"

struct wanted {
    struct added_group {
        char name[JOB_NAME_BYTES];
        const char *home;
    } at[1 + REGIONS_MAX];
    unsigned n;
};

static bool adds_merge_groups(const struct plan *p)
{
    return p->job.request.kind == JOB_PREFIX_MERGE || p->job.has_merge_groups;
}

static struct wanted wanted_by(const struct plan *p)
{
    const struct job_request *r = &p->job.request;
    struct wanted w = {.n = r->kind != JOB_PREFIX_MERGE, .at[0].home = r->region};

    memcpy(w.at[0].name, r->kind == JOB_GROUP_ADD ? r->group : r->region, JOB_NAME_BYTES);
    for (unsigned i = 0; i < p->regions.n && adds_merge_groups(p); i++, w.n++) {
        w.at[w.n].home = p->regions.list[i].name;
        region_merge_group(w.at[w.n].home, w.at[w.n].name);
    }
    return w;
}

/* Returns node `i`'s report on a new group, or NULL if the node lacks the group or has one that was replaced. */
static const struct node_group *find_group(const struct plan *p, unsigned i, const char *name)
{
    const struct node_group *group = plan_group_report(p, i, name);

    return group != NULL && group->successor.uuid[0] == '\0' ? group : NULL;
}

/* Returns the report of a node that knows the group's leader, or else of one that has a copy, or NULL if none has. */
static const struct node_group *newest_group(const struct plan *p, const char *name)
{
    const struct node_group *newest = NULL;

    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *group = find_group(p, i, name);
        if (group != NULL && group->n_members > 0 && (newest == NULL || group->leader != 0)) {
            newest = group;
        }
    }
    return newest;
}

static bool is_led(const struct plan *p, const char *name)
{
    const struct node_group *group = newest_group(p, name);

    return group != NULL && group->leader != 0;
}

/* True if restarts must wait for this group. They don't wait for a new group without a leader, nor for one that is
 * replaced or lost, since a recovery may wait for this job. While a new group begins again, the same goes for others
 * that have no copy anywhere. */
static bool is_awaited_cb(const struct plan *p, const struct node_group *said)
{
    const struct region_group *group = regions_group(&p->regions, said->name);
    const struct wanted w = wanted_by(p);
    bool begins_again = false;

    if (said->successor.uuid[0] != '\0' || group == NULL) {
        return false;
    }
    for (unsigned i = 0; i < w.n; i++) {
        const struct region_group *added = regions_group(&p->regions, w.at[i].name);
        if (added == group) {
            return is_led(p, said->name);
        }
        begins_again = begins_again || (added != NULL && added->n_voters == 0);
    }
    return group->n_voters == 0 ? !begins_again : group->is_served;
}

/* Asks the first group to record the new group, and which node in its home region bootstraps it. */
static enum plan_result record(struct plan *p, const struct added_group *added)
{
    const struct node_set *without = &p->job.without;
    const uint64_t lost = without->n > 0 ? without->ids[0] : 0;
    char uuid[NODE_GROUP_UUID_BYTES];

    plan_uuid(p, added->name, uuid);
    if (origins_find(&p->job.origins, added->name) != NULL) {
        origins_share(&p->job.origins, added->name, uuid);
    }
    for (const struct cluster_node *node = p->view->nodes; node < p->view->nodes + p->view->n; node++) {
        if (node->up && strcmp(node_group_region(p->regions.groups[0].state, node->member.id), added->home) == 0) {
            const struct node_name_text last = node_name_format(lost, NULL); /* older versions reject this argument */
            (void)plan_wait(p, JOB_AWAITS_STEP, "a node in %s begins the group", added->home);
            return plan_await(
                p, plan_ask(p, p->regions.groups[0].leader,
                            PLAN_ARGS("RECOVER", "ADD", added->name, uuid, added->home, DIGITS(node->member.id),
                                      plan_is_without(p, lost) ? last.text : NULL)));
        }
    }
    if (p->job.is_committed && regions_find(&p->regions, added->home) < p->regions.n) {
        return plan_wait(p, JOB_AWAITS_OPERATOR, "no node of %s answers", added->home);
    }
    p->job.is_committed = p->job.is_committed && p->view->leader == NULL; /* or the region has been removed */
    return plan_refuse(p, "no node of a region \"%.16s\" answers: lockstep region status shows them", added->home);
}

static bool lacks(const struct plan *p, unsigned i, const struct added_group *added)
{
    return p->view->nodes[i].up && find_group(p, i, added->name) == NULL;
}

/* Restarts the next node that lacks a new group. With `begins`, asks each node in turn, since only the node itself
 * knows whether it must bootstrap the group. */
static void renew(struct plan *p, const struct wanted *w, bool begins)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        bool is_due = false;
        for (const struct added_group *added = w->at; added < w->at + w->n; added++) {
            is_due = is_due || lacks(p, i, added);
        }
        const struct answer *answer =
            is_due ? restart_ask(p, p->view->nodes[i].member.id, PLAN_ARGS("RECOVER", "RENEW")) : NULL;
        if (answer != NULL && answer_is_refusal(answer)) {
            (void)plan_refuse(p, "node %s: %s", NAMED(p, p->view->nodes[i].member.id), answer->text);
            return;
        }
        if (is_due && (!begins || answer == NULL || p->job.restarting != 0)) {
            return;
        }
    }
}

/* Makes the remaining nodes follow the new groups, which must all have leaders. */
static enum plan_result follow(struct plan *p, const struct wanted *w)
{
    enum plan_result verdict = DONE;

    for (const struct added_group *added = w->at; added < w->at + w->n && verdict != REFUSED; added++) {
        unsigned i = 0;
        while (i < p->view->n && !lacks(p, i, added)) {
            i++;
        }
        if (i < p->view->n) {
            (void)plan_wait(p, JOB_AWAITS_STEP, "node %s learns of %s", NAMED(p, p->view->nodes[i].member.id),
                            added->name);
            verdict = plan_await(p, plan_ask(p, p->regions.groups[0].leader,
                                             PLAN_ARGS("RECOVER", "FOLLOW", newest_group(p, added->name)->cluster)));
        }
    }
    if (verdict == WAITS) {
        renew(p, w, false);
    }
    return verdict;
}

/* Bootstraps the new groups. Returns DONE once all of them have leaders. */
static enum plan_result begin(struct plan *p, const struct wanted *w)
{
    enum plan_result verdict = DONE;

    for (const struct added_group *added = w->at; added < w->at + w->n; added++) {
        if (newest_group(p, added->name) != NULL && !is_led(p, added->name)) {
            return plan_wait(
                p, JOB_AWAITS_LEADER,
                "%s has no leader. If most of its voters are lost for good, first run `lockstep region recover`",
                added->name);
        }
    }
    for (const struct added_group *added = w->at; added < w->at + w->n && verdict != REFUSED; added++) {
        verdict = is_led(p, added->name) ? verdict : record(p, added);
    }
    if (verdict == WAITS) {
        renew(p, w, true);
    }
    return verdict;
}

enum plan_result addition_fit(struct plan *p, unsigned n_groups)
{
    const struct node_status *status = &cluster_view_best_node(p->view)->status;

    if (status->groups_max_node != 0 && n_groups > p->regions.n_groups && n_groups > status->groups_max) {
        return plan_refuse(p, "with %u groups, ulimit -d or -v would leave node %s no room for data: raise it there",
                           n_groups, NAMED(p, status->groups_max_node));
    }
    return DONE;
}

/* Checks that a group can be added. With shards that needs feature level 9, since older nodes forward no request to a
 * node that has more groups than they have. */
enum plan_result addition_check(struct plan *p)
{
    const struct wanted w = wanted_by(p);
    unsigned n_groups = p->regions.n_groups;

    for (unsigned i = 0; i < w.n; i++) {
        n_groups += regions_group(&p->regions, w.at[i].name) == NULL;
    }
    if (p->view->leader == NULL) {
        return p->regions.n > 0 ? addition_fit(p, n_groups) : WAITS;
    }
    if (p->view->shard[0] != '\0' && p->view->leader->status.feature_level < LEVEL_SHARDED_GROUPS) {
        return plan_refuse(p, "shard %s: new groups need feature level 9: upgrade all nodes, then run lockstep upgrade",
                           p->view->shard);
    }
    return p->regions.n > 0 ? addition_fit(p, n_groups) : plan_refuse(p, "this cluster has no regions");
}

enum plan_result addition_plan(struct plan *p)
{
    const struct wanted w = wanted_by(p);

    if (p->regions.n == 0) {
        return plan_wait(p, JOB_AWAITS_CATCH_UP, "the nodes that answer are still loading");
    }
    if (!restart_is_calm(p, is_awaited_cb)) {
        return WAITS;
    }
    for (unsigned i = 0; i < p->regions.n && adds_merge_groups(p); i++) {
        if (p->regions.list[i].up == 0) {
            return plan_wait(p, JOB_AWAITS_NODE, "no node of %s answers", p->regions.list[i].name);
        }
    }
    enum plan_result verdict = begin(p, &w);
    verdict = verdict == DONE ? follow(p, &w) : verdict;
    if (verdict == DONE) {
        origins_note(&p->job.origins, &p->regions);
    }
    return verdict;
}
