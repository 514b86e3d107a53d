/* The nodes leave the first group one after the other. The leaders of the other groups follow by themselves.
 *
 * The region's merge group moves to another region first, and so outlives the nodes. When they are gone, it
 * takes no more writes, and so ends (ending.h) without the loss of any write. Regions merge only slots that they have
 * in the same shard, and aligning them needs the group in every shard. So it ends nowhere before all are merged. */
#include "cmd/topology/planners/ending.h"
#include "cmd/topology/report/absence.h"
#include "consensus/members/region.h"
#include "store/merge.h"

/* The fewest regions with which a group survives the loss of one. */
#define REGIONS_MIN 3u

/* Returns the region's own merge group if `is_own`, or else another region's that has a leader. NULL if there is
 * none. */
static const struct region_group *find_merge_group(const struct plan *p, bool is_own)
{
    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        const struct region_group *group = &p->regions.groups[g];
        const char *name = group->state->name;
        if (store_is_merge_group(name) && region_has_merge_group(p->job.request.region, name) == is_own &&
            (is_own || group->leader != 0)) {
            return group;
        }
    }
    return NULL;
}

static bool has_ended(const struct plan *p, const struct region_group *group)
{
    return region_has_merge_group(p->job.request.region, group->state->name) &&
           ending_has_begun(p->view, group->state->name, NULL);
}

/* True if a node still has an earlier merge group of this name: a report that it has ended would be ambiguous. */
static bool is_outdated(struct plan *p, const struct region_group *own)
{
    if (own != NULL && own->outdated != 0) {
        regions_warn(&p->regions, own, p->job.text);
        p->job.reason = JOB_AWAITS_OPERATOR;
    }
    return own != NULL && own->outdated != 0;
}

/* Waits for a group that is just electing a leader, and for a node that an interrupted removal has restarted. */
static enum plan_result await_leaders(struct plan *p, bool is_resumed)
{
    for (unsigned i = 0; i < p->view->n && is_resumed; i++) {
        if (absence_is_restart(p->view, p->view->nodes[i].member.id)) {
            return plan_wait(p, JOB_AWAITS_RESTART, "node %s does not answer", NAMED(p, p->view->nodes[i].member.id));
        }
    }
    for (const struct region_group *g = p->regions.groups; g < p->regions.groups + p->regions.n_groups; g++) {
        const bool may_elect = g->is_served || node_group_is_loading(g->state);
        if (g->leader == 0 && (may_elect || is_resumed) && !has_ended(p, g)) {
            return plan_wait(p, JOB_AWAITS_LEADER, "the group %s has no leader yet%s", g->state->name,
                             may_elect ? "" : ". If its voters don't restart, run this first: lockstep region recover");
        }
    }
    return DONE;
}

/* Checks that the groups allow the removal. A refusal says what has to be done first. */
static enum plan_result check_groups(struct plan *p)
{
    if (is_outdated(p, find_merge_group(p, true))) {
        return REFUSED;
    }
    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        const struct region_group *group = &p->regions.groups[g];
        const char *name = group->state->name;
        if (has_ended(p, group)) {
            continue;
        }
        if (group->leader == 0) {
            return plan_refuse(
                p,
                "the group %s has no leader. If most of its voters are lost for good, run this first: lockstep region "
                "recover",
                name);
        }
        if (region_has_merge_group(p->job.request.region, name) && find_merge_group(p, false) == NULL) {
            return plan_refuse(
                p,
                "only %s has the keys of the merge prefixes. Give the other regions merge groups first: lockstep "
                "prefix merge PREFIX",
                name);
        }
        if (strcmp(group->state->home, p->job.request.region) == 0 &&
            !region_has_merge_group(p->job.request.region, name)) {
            return plan_refuse(p,
                               "%s is the home of the group %s. Move the group first: lockstep region move %s REGION",
                               p->job.request.region, name, name);
        }
        if (group->state->survives_region && p->regions.n <= REGIONS_MIN &&
            regions_find(&p->regions, p->job.request.region) < p->regions.n) {
            return plan_refuse(
                p,
                "the group %s survives the loss of a region, which takes three regions. Add nodes in another region "
                "first, or let it survive the loss of a node only: lockstep group set %s survives node",
                name, name);
        }
    }
    return DONE;
}

/* No shard is changed unless all of them allow it. Some may lack the region, after an interrupted removal. */
enum plan_result removal_check(struct plan *p)
{
    const struct region_group *own = find_merge_group(p, true);
    const bool is_there = own != NULL || regions_find(&p->regions, p->job.request.region) < p->regions.n;

    if (p->input.restart_blocked != NULL) {
        return plan_wait(p, JOB_AWAITS_JOB, "%s", p->input.restart_blocked);
    }
    if (await_leaders(p, own != NULL && has_ended(p, own)) != DONE) {
        return WAITS;
    }
    p->job.has_region = p->job.has_region || is_there;
    p->job.lacks_merge_group = (p->job.lacks_merge_group && p->job.shard > 0) || own == NULL || has_ended(p, own);
    if (!p->job.has_region && p->input.next_shard == 0) {
        return plan_refuse(p, "there is no region \"%.16s\": lockstep region status shows them", p->job.request.region);
    }
    return is_there ? check_groups(p) : DONE;
}

/* Returns a node of the region that is still a member of the group, or 0 if there is none. */
static uint64_t find_member(const struct plan *p, const struct region_group *group)
{
    for (unsigned i = 0; i < group->state->n_members; i++) {
        if (strcmp(group->state->members[i].region, p->job.request.region) == 0) {
            return group->state->members[i].id;
        }
    }
    return 0;
}

static enum plan_result remove_node(struct plan *p, const struct region_group *first, uint64_t id)
{
    const struct answer *answer =
        plan_ask(p, first->state->change_pending ? 0 : first->leader, PLAN_ARGS("MEMBER", "REMOVE", DIGITS(id)));

    if (!answer_is_refusal(answer) || answer->kind == ANSWER_LEADS || answer->kind == ANSWER_NO_MEMBER) {
        return plan_wait(p, JOB_AWAITS_STEP, "removing node %s", NAMED(p, id));
    }
    return plan_refuse(p, "node %s: %s", NAMED(p, id), answer->text);
}

/* Moves the region's merge group elsewhere. Returns DONE once the region has none of its voters. */
static enum plan_result move_out(struct plan *p, const struct region_group *own)
{
    const struct region_group *other = find_merge_group(p, false);
    const unsigned region = regions_find(&p->regions, p->job.request.region);
    const bool is_home = strcmp(own->state->home, p->job.request.region) == 0;

    if (region == p->regions.n || (!is_home && own->leader != 0 && own->voters[region] == 0)) {
        return DONE;
    }
    (void)plan_wait(p, JOB_AWAITS_STEP, "%s moves out of %s%s%s", own->state->name, p->job.request.region,
                    own->state->move_waits[0] != '\0' ? ": " : "", own->state->move_waits);
    return is_home && other != NULL
               ? plan_await(p,
                            plan_ask(p, own->leader, PLAN_ARGS("GROUP", own->state->name, "HOME", other->state->home)))
               : WAITS;
}

/* True if the other merge groups have all writes of the group, according to a leader that confirms its copy. Once the
 * group has ended in a shard, its slots stay behind those that move. The phase before has seen them merged. */
static bool is_merged(struct plan *p, const struct region_group *own, const struct lost_group *ending)
{
    const enum answer_kind confirmed =
        plan_query(p, own->leader, PLAN_ARGS("STATUS", "LINEARIZABLE", "GROUP", ending->name))->kind;

    if (confirmed != ANSWER_DATA && confirmed != ANSWER_TOO_OLD) {
        (void)plan_wait(p, JOB_AWAITS_LEADER, "the group %s has no leader yet", ending->name);
        return false;
    }
    for (const struct region_group *g = p->regions.groups; g < p->regions.groups + p->regions.n_groups; g++) {
        const enum answer_kind kind =
            g != own && store_is_merge_group(g->state->name) ? ending_ask(p, ending, g, own->leader) : ANSWER_OK;
        if (kind != ANSWER_OK && !(kind == ANSWER_OTHER_SLOTS && p->job.lacks_merge_group)) {
            return false;
        }
    }
    return true;
}

static struct lost_group ending_of(const struct region_group *own)
{
    struct lost_group ending = {.ends = true};

    memcpy(ending.name, own->state->name, sizeof ending.name);
    memcpy(ending.uuid, own->state->cluster, sizeof ending.uuid);
    return ending;
}

/* Repeats the checks, since groups may have moved or been lost while the job waited. */
static enum plan_result check_again(struct plan *p)
{
    return await_leaders(p, true) == DONE ? check_groups(p) : WAITS;
}

enum plan_result removal_leave(struct plan *p)
{
    const struct region_group *own = find_merge_group(p, true);
    const bool merges = own != NULL && !has_ended(p, own);

    if (p->view->leader == NULL || is_outdated(p, own)) {
        return WAITS;
    }
    const enum plan_result allowed =
        regions_find(&p->regions, p->job.request.region) < p->regions.n ? check_again(p) : DONE;
    const enum plan_result moved = allowed == DONE && merges ? move_out(p, own) : allowed;
    if (moved != DONE) {
        return moved;
    }
    for (const struct region_group *g = p->regions.groups; g < p->regions.groups + p->regions.n_groups; g++) {
        const uint64_t id = find_member(p, g);
        if (id != 0 && g == p->regions.groups) {
            return remove_node(p, g, id);
        }
        if ((id != 0 || g->state->change_pending) && !has_ended(p, g)) {
            return plan_wait(p, JOB_AWAITS_STEP, "the group %s follows", g->state->name);
        }
    }
    if (!merges) {
        return DONE;
    }
    const struct lost_group ending = ending_of(own);
    return is_merged(p, own, &ending) ? DONE : WAITS;
}

enum plan_result removal_end(struct plan *p)
{
    const struct region_group *own = find_merge_group(p, true);
    struct lost_group *ending = p->job.visit.lost;

    if (p->view->leader == NULL || is_outdated(p, own)) {
        return WAITS;
    }
    if (p->job.visit.n_lost == 0) {
        if (own == NULL) {
            return DONE;
        }
        *ending = ending_of(own);
        p->job.visit.n_lost = 1;
        node_set_note(&p->job.visit.up, p->view);
    }
    const bool has_begun = own == NULL || ending_has_begun(p->view, ending->name, ending->uuid);
    if (!has_begun && (check_again(p) != DONE || !is_merged(p, own, ending))) {
        return WAITS;
    }
    /* No decrement of a bounded counter is lost, so another region gets the shares. A recorded choice stands. */
    enum plan_result verdict = ending_close(p, ending, has_begun ? NULL : find_merge_group(p, false));
    verdict = verdict == DONE ? ending_drop_copies(p, ending) : verdict;
    p->job.lacks_merge_group = p->job.lacks_merge_group || verdict == DONE;
    return verdict;
}
