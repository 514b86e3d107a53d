/* The nodes of the new region wait as spares. They become members, and catch up. Then the region gets what it would
 * have in a new cluster: a group, its prefix, and a merge group if the others have one. */
#include <inttypes.h>

#include "cmd/topology/planners/planner.h"
#include "consensus/members/region.h"
#include "store/merge.h"

/* The most lag with which a region counts as merged. Each merge group makes a step every second. */
#define MERGE_LAG_MS_MAX 3000u

/* Returns DONE if the shard has regions and a leader, and can add a group. */
static enum plan_result check_leader(struct plan *p)
{
    if (p->view->leader == NULL) {
        return plan_wait(p, JOB_AWAITS_LEADER, "no leader is known");
    }
    if (p->regions.n == 0 || p->regions.groups[0].state->home[0] == '\0') {
        return plan_refuse(p, "first name the region of the present nodes: lockstep region name REGION");
    }
    return addition_check(p);
}

static unsigned count_missing(const struct plan *p)
{
    const unsigned i = regions_find(&p->regions, p->job.request.region);
    const unsigned members = i < p->regions.n ? p->regions.list[i].nodes : 0;

    return members < p->job.request.number ? (unsigned)p->job.request.number - members : 0;
}

/* Returns the spare with the lowest address, so that ids follow addresses. If too few spares wait, returns NULL, and
 * the job's text says so. */
static const struct node_spare *choose_spare(struct plan *p)
{
    const struct node_spares *spares = &p->view->leader->status.spares;
    const struct node_spare *chosen = NULL;
    unsigned n = 0;

    for (const struct node_spare *spare = spares->at; spare < spares->at + spares->n; spare++) {
        if (strcmp(spare->region, p->job.request.region) == 0) {
            chosen = chosen == NULL || strcmp(spare->address, chosen->address) < 0 ? spare : chosen;
            n++;
        }
    }
    (void)plan_wait(p, JOB_AWAITS_OPERATOR,
                    "%u of %u new nodes wait%s%s: start each with the options `join` and `spare HOST:PORT %s`", n,
                    count_missing(p), p->view->shard[0] != '\0' ? " in shard " : "", p->view->shard,
                    p->job.request.region);
    if (spares->refused.address[0] != '\0' && strcmp(spares->refused.region, p->job.request.region) == 0) {
        (void)plan_wait(p, JOB_AWAITS_OPERATOR, "the spare at %.100s is not admitted: %s", spares->refused.address,
                        spares->refused_why);
    }
    return n >= count_missing(p) ? chosen : NULL;
}

enum plan_result growth_check(struct plan *p)
{
    const enum plan_result result = check_leader(p);
    char merge_group[REGION_NAME_MAX + 1];

    if (result != DONE) {
        return result;
    }
    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        p->job.has_merge_groups = p->job.has_merge_groups || store_is_merge_group(p->regions.groups[g].state->name);
    }
    region_merge_group(p->job.request.region, merge_group);
    const unsigned groups = p->regions.n_groups + (regions_group(&p->regions, p->job.request.region) == NULL) +
                            (p->job.has_merge_groups && regions_group(&p->regions, merge_group) == NULL);
    if (p->view->n + count_missing(p) > NODE_GROUP_MEMBERS_MAX || groups > NODE_GROUPS_MAX) {
        return plan_refuse(p, "a shard has at most %u nodes and %u groups, and would have %u and %u",
                           NODE_GROUP_MEMBERS_MAX, NODE_GROUPS_MAX, p->view->n + count_missing(p), groups);
    }
    if (addition_fit(p, groups) == REFUSED) {
        return REFUSED;
    }
    return count_missing(p) == 0 || choose_spare(p) != NULL ? DONE : WAITS;
}

/* Adds the spare as a member. Only the leader knows the ids of removed nodes; if the chosen id is one of them, its
 * reply names the next free id. */
static enum plan_result admit(struct plan *p, const struct node_spare *spare)
{
    uint64_t id = p->job.visit.next_id;

    for (unsigned i = 0; i < p->view->n; i++) {
        id = p->view->nodes[i].member.id >= id ? p->view->nodes[i].member.id + 1 : id;
    }
    (void)plan_wait(p, JOB_AWAITS_STEP, "%s becomes a member", spare->address);
    const struct answer *answer = plan_ask(
        p, p->view->leader->member.id, PLAN_ARGS("MEMBER", "ADD", DIGITS(id), spare->address, p->job.request.region));
    if (answer->kind == ANSWER_ID_USED) {
        p->job.visit.next_id = answer->node;
        return WAITS;
    }
    return plan_await(p, answer);
}

/* Admits the spares as members. The phase that adds the group waits for them to catch up. */
enum plan_result growth_join(struct plan *p)
{
    const enum plan_result result = check_leader(p);

    if (result != DONE) {
        return result;
    }
    if (count_missing(p) > 0) {
        const struct node_spare *spare = choose_spare(p);
        return spare != NULL ? admit(p, spare) : WAITS;
    }
    for (const struct cluster_node *node = p->view->nodes; node < p->view->nodes + p->view->n; node++) {
        if (node->up ? node->status.n_groups == 0 : !plan_is_without(p, node->member.id)) {
            return plan_wait(p, JOB_AWAITS_NODE, "node %s does not answer yet", NAMED(p, node->member.id));
        }
    }
    return DONE;
}

/* True if the node has merged all other regions. A region that was never merged shows the node's uptime as its lag. */
static bool has_merged(const struct node_status *status)
{
    bool has = status->merge.group[0] != '\0';

    for (const struct node_merge_peer *p = status->merge.peers; p < status->merge.peers + status->merge.n_peers; p++) {
        has = has && !p->is_compared && p->lag_ms < status->uptime_ms && p->lag_ms < MERGE_LAG_MS_MAX;
    }
    return has;
}

/* Waits until the new region has merged the others. Before that, its clients would miss keys of merge prefixes. */
enum plan_result growth_merge(struct plan *p)
{
    if (!p->job.has_merge_groups) {
        return DONE;
    }
    if (check_leader(p) != DONE) {
        return WAITS;
    }
    for (const struct cluster_node *node = p->view->nodes; node < p->view->nodes + p->view->n; node++) {
        if (strcmp(cluster_view_region(p->view, node->member.id), p->job.request.region) == 0 &&
            (node->up ? !has_merged(&node->status) : !plan_is_without(p, node->member.id))) {
            return plan_wait(
                p, JOB_AWAITS_CATCH_UP, "node %s merges the keys of the other regions: %" PRIu64 " MB of cells",
                NAMED(p, node->member.id), node->up ? node->status.merge.counts[NODE_MERGE_CELL_BYTES] / 1000000 : 0);
        }
    }
    return DONE;
}
