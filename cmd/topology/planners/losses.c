#include "cmd/topology/planners/losses.h"

#include "cmd/files/merge_uuid.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/topology/planners/ending.h"
#include "cmd/topology/report/absence.h"
#include "cmd/topology/report/copy.h"

/* True for a merge group in whose region no node answers. */
static bool is_deserted(const struct plan *p, const struct region_group *group)
{
    return store_is_merge_group(group->state->name) && ending_living_region(&p->regions, group->state->name) == NULL;
}

bool losses_is_awaited(const struct plan *p, const struct region_group *group)
{
    bool is_loading = group == NULL;

    for (unsigned i = 0; i < p->view->n && !is_loading; i++) {
        const struct node_group *said = plan_group_report(p, i, group->state->name);
        is_loading = said != NULL && node_group_is_loading(said);
    }
    return !is_loading && group->n_voters == 0 && !copy_any_is_retired(p->view, group) && !is_deserted(p, group);
}

static bool is_lost(const struct plan *p, const struct region_group *group)
{
    return copy_any_is_retired(p->view, group) ||
           (!regions_is_served(p->view, group->state) && !losses_is_awaited(p, group));
}

/* True if node `i` is in contact with a leader, although most of the voters don't answer this command. Either the group
 * was lost a moment ago, or it is only unreachable from here. */
static bool is_in_contact(struct plan *p, const struct region_group *group, unsigned i)
{
    const struct node_group *said = plan_group_report(p, i, group->state->name);

    if (said == NULL || said->leader == 0) {
        return false;
    }
    (void)plan_wait(
        p, JOB_AWAITS_OPERATOR,
        "%s is not lost: node %s hears from its leader, node %s. Run this command where that node can be reached",
        group->state->name, NAMED(p, p->view->nodes[i].member.id), NAMED(p, said->leader));
    return true;
}

/* True if node `i` is still loading its copy. The newest copy of a lost group is known only when all are loaded. */
static bool is_loading(struct plan *p, const struct region_group *group, unsigned i)
{
    const struct node_group *said = plan_group_report(p, i, group->state->name);
    const uint64_t id = p->view->nodes[i].member.id;

    if (said == NULL || !node_group_is_loading(said) || plan_is_without(p, id)) {
        return false;
    }
    (void)plan_wait(p, JOB_AWAITS_OPERATOR,
                    "node %s is still loading its copy of %s, which may be the newest one. Run this command again in a "
                    "moment, or with --without %s",
                    NAMED(p, id), group->state->name, NAMED(p, id));
    return true;
}

bool losses_are_unclear(struct plan *p)
{
    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        const struct region_group *group = &p->regions.groups[g];
        if (!is_lost(p, group) || copy_any_is_retired(p->view, group)) {
            continue;
        }
        if (group->n_voters == 0 && !is_deserted(p, group)) {
            (void)plan_wait(
                p, JOB_AWAITS_OPERATOR,
                "no node that answers knows the members of %s: it is still loading. Run this command again in a "
                "moment, or start more nodes",
                group->state->name);
            return true;
        }
        for (unsigned i = 0; i < p->view->n; i++) {
            if (is_in_contact(p, group, i) || is_loading(p, group, i)) {
                return true;
            }
        }
    }
    return false;
}

/* True if the repair of a voter's copy could continue if an absent node returned. */
static bool awaits_copy(const struct plan *p, const struct region_group *group)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, group->state->name);
        for (unsigned k = 0; said != NULL && said->repair == REPAIR_WAITING && k < group->state->n_members; k++) {
            if (group->state->members[k].voter && group->state->members[k].id == p->view->nodes[i].member.id) {
                return true;
            }
        }
    }
    return false;
}

bool losses_await_node(struct plan *p)
{
    for (const struct region_group *g = p->regions.groups; g < p->regions.groups + p->regions.n_groups; g++) {
        for (unsigned i = 0; i < p->view->n && is_lost(p, g); i++) {
            const uint64_t id = p->view->nodes[i].member.id;
            const bool was_up = node_set_has(&p->job.visit.up, id) && !p->view->nodes[i].up;
            const char *why =
                was_up ? "does not answer, but did when the recovery began"
                : !p->view->nodes[i].up && awaits_copy(p, g)
                    ? "may have the only intact copy of some writes: start it"
                    : absence_explain(p->view, id, g->is_served || copy_any_is_retired(p->view, g) ? NULL : g->state);
            if (why != NULL && !plan_is_without(p, id)) {
                (void)plan_wait(p, JOB_AWAITS_OPERATOR,
                                "node %s %s. If it is lost for good, run this command with --without %s", NAMED(p, id),
                                why, NAMED(p, id));
                return true;
            }
        }
    }
    return false;
}

bool losses_lack_leader(const struct plan *p)
{
    bool lost = false, led = false;

    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        lost = lost || is_lost(p, &p->regions.groups[g]);
        led = led || p->regions.groups[g].leader != 0;
    }
    return lost && !led;
}

const struct lost_group *losses_find(const struct plan *p, const char *name)
{
    for (unsigned i = 0; i < p->job.visit.n_lost; i++) {
        if (strcmp(p->job.visit.lost[i].name, name) == 0) {
            return &p->job.visit.lost[i];
        }
    }
    return NULL;
}

unsigned losses_newest_copy(const struct plan *p, const char *name)
{
    const struct node_group *best = NULL;
    unsigned at = p->view->n;

    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, name);
        if (said != NULL && said->last > 0 && !plan_is_without(p, p->view->nodes[i].member.id) &&
            (best == NULL || copy_is_newer(said, best))) {
            best = said;
            at = i;
        }
    }
    return at;
}

void losses_adopt_successor(const struct plan *p, struct lost_group *lost)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, lost->name);
        if (said != NULL && said->successor.uuid[0] != '\0' &&
            !(lost->is_given_up && strcmp(said->successor.uuid, lost->uuid) == 0)) {
            memcpy(lost->successor, said->successor.uuid, sizeof lost->successor);
            memcpy(lost->home, said->successor.home, sizeof lost->home);
        }
    }
}

bool losses_await_addition(struct plan *p)
{
    static const char added[] =
        "%s was added, and the node on which it began is lost. First run `lockstep group add %s "
        "REGION`",
                      empty[] = "all copies of %s that answer are empty. Start a node that has its data. If there is "
                                "none any more, put back an older copy of %s: docs/guides/regions.md says how";

    if (losses_find(p, p->regions.groups[0].state->name) != NULL) {
        return false;
    }
    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        const char *name = p->regions.groups[g].state->name;
        if (losses_is_awaited(p, &p->regions.groups[g]) && losses_find(p, name) == NULL) {
            const bool is_first = regions_find(&p->regions, name) < p->regions.n;
            (void)plan_wait(p, JOB_AWAITS_OPERATOR, is_first ? empty : added, name, name);
            return true;
        }
    }
    return false;
}

static void choose_home(const struct plan *p, char home[NODE_GROUP_NAME_MAX])
{
    unsigned best = 0;

    for (unsigned i = 1; i < p->regions.n; i++) {
        best = p->regions.list[i].up > p->regions.list[best].up ? i : best;
    }
    (void)snprintf(home, NODE_GROUP_NAME_MAX, "%.16s",
                   p->job.request.region[0] != '\0' ? p->job.request.region : p->regions.list[best].name);
}

/* Gives up the successor if an earlier run has based it on a copy that is now lost too, or can't be read. */
static void give_up(const struct plan *p, struct lost_group *lost)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, lost->name);
        if (copy_is_retired(said) && plan_is_without(p, said->successor.source) &&
            !regions_is_served_as(p->view, lost->name, said->successor.uuid)) {
            lost->is_given_up = true;
            memcpy(lost->uuid, said->successor.uuid, sizeof lost->uuid);
        }
    }
}

/* The new group of a lost merge group is at home in its own region. If no node answers there, the group ends, unless it
 * is the only one that has the keys. */
static void choose_fate(struct plan *p, const struct region_group *group, struct lost_group *lost)
{
    const struct region *own = ending_living_region(&p->regions, lost->name);
    const bool has_successor = copy_any_is_retired(p->view, group) && !lost->is_given_up;
    const bool has_others = ending_has_recipient(p->view, &p->regions, lost->name);

    if (ending_has_begun(p->view, lost->name, lost->uuid) || (own == NULL && !has_successor && has_others)) {
        lost->ends = true;
    } else if (own != NULL) {
        memcpy(lost->home, own->name, sizeof lost->home);
    }
}

/* True if this run of the command has given the merge group its origin. */
static bool has_new_origin(const struct losses_origins *o, const struct region_group *group)
{
    const struct origin *new = origins_find(o->successors, group->state->name);

    return new != NULL &&origin_is_of(new, group->state->cluster);
}

static bool needs_new_origin(const struct plan *p, const struct losses_origins *o, const struct region_group *group)
{
    const struct origin *found = o->living != NULL ? origins_find(o->living, group->state->name) : NULL;

    return found != NULL && found->differs && !is_deserted(p, group) && !has_new_origin(o, group);
}

static void add_lost(struct plan *p, const struct losses_origins *o, const struct region_group *group)
{
    struct lost_group *lost = &p->job.visit.lost[p->job.visit.n_lost++];

    *lost = (struct lost_group){.name = ""};
    memcpy(lost->name, group->state->name, sizeof lost->name);
    memcpy(lost->uuid, group->state->cluster, sizeof lost->uuid);
    give_up(p, lost);
    choose_home(p, lost->home);
    plan_uuid(p, lost->name, lost->successor);
    /* The groups of one name in all shards must still hash keys alike, and so must all merge groups. */
    const bool merges = store_is_merge_group(lost->name);
    if ((merges || cluster_view_is_sharded(p->view)) && strlen(lost->uuid) == strlen(lost->successor)) {
        memcpy(lost->successor, lost->uuid, 2 * (SHARD_CLUSTER_BYTES + sizeof(uint32_t)));
    }
    if (merges) {
        lost->is_outdated = group->outdated != 0;
        lost->is_alive = !is_lost(p, group);
        choose_fate(p, group, lost);
    }
    if (merges && o->successors != NULL && !has_new_origin(o, group)) {
        origins_share(o->successors, lost->name, lost->successor);
    }
    if (!lost->ends) {
        losses_adopt_successor(p, lost); /* the last old copy may be gone by the next check */
    }
}

static void add_silent(struct plan *p, uint64_t id)
{
    if (!cluster_view_is_up(p->view, id)) {
        node_set_add(&p->job.visit.silent, id);
    }
}

/* Notes the silent voters from every node's list of members, since any one node may have an outdated copy. */
static void note_silent(struct plan *p, const char *name)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, name);
        for (unsigned k = 0; said != NULL && k < said->n_members; k++) {
            if (said->members[k].voter) {
                add_silent(p, said->members[k].id);
            }
        }
    }
}

void losses_choose(struct plan *p, const struct losses_origins *o)
{
    memset(&p->job.visit, 0, sizeof p->job.visit);
    node_set_note(&p->job.visit.up, p->view);
    for (const struct region_group *g = p->regions.groups; g < p->regions.groups + p->regions.n_groups; g++) {
        if (is_lost(p, g)) {
            add_lost(p, o, g);
            note_silent(p, g->state->name);
        } else if (needs_new_origin(p, o, g)) {
            add_lost(p, o, g);
        }
    }
    /* A silent region may have no voters any more, since an earlier recovery has replaced its groups. */
    for (unsigned i = 0; i < p->view->n; i++) {
        const uint64_t id = p->view->nodes[i].member.id;
        const unsigned region = regions_find(&p->regions, node_group_region(p->regions.groups[0].state, id));
        if (region < p->regions.n && p->regions.list[region].up == 0) {
            add_silent(p, id);
        }
    }
}
