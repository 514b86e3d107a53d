#include "cmd/topology/planners/ending.h"

#include "cmd/files/merge_uuid.h"
#include "cmd/topology/planners/restart.h"

#define SHARED_DIGITS (2 * (size_t)MERGE_UUID_SHARED)

static const struct node_group *group_at(const struct cluster_node *node, const char *name)
{
    return node->up ? node_status_group(&node->status, name) : NULL;
}

static bool has_ended(const struct node_group *said)
{
    return said != NULL && merge_uuid_text_is_tombstone(said->successor.uuid);
}

const struct region *ending_living_region(const struct regions *regions, const char *name)
{
    for (unsigned i = 0; i < regions->n; i++) {
        if (regions->list[i].up > 0 && region_has_merge_group(regions->list[i].name, name)) {
            return &regions->list[i];
        }
    }
    return NULL;
}

bool ending_has_recipient(const struct cluster_view *view, const struct regions *regions, const char *name)
{
    for (unsigned g = 0; g < regions->n_groups; g++) {
        const char *other = regions->groups[g].state->name;
        if (store_is_merge_group(other) && strcmp(other, name) != 0 && regions->groups[g].is_served &&
            (regions->groups[g].outdated != 0 || !ending_has_begun(view, other, NULL))) {
            return true;
        }
    }
    return false;
}

/* The uuid is rebuilt from the tombstone's origin, since the node's copy may be of an earlier group of this name. */
bool ending_has_begun(const struct cluster_view *view, const char *name, char uuid[NODE_GROUP_UUID_BYTES])
{
    for (unsigned i = 0; i < view->n; i++) {
        const struct node_group *said = group_at(&view->nodes[i], name);
        if (has_ended(said) && uuid != NULL) {
            memcpy(uuid, said->successor.uuid, NODE_GROUP_UUID_BYTES);
            memcpy(uuid, said->cluster, SHARED_DIGITS);
        }
        if (has_ended(said)) {
            return true;
        }
    }
    return false;
}

enum answer_kind ending_ask(struct plan *p, const struct lost_group *e, const struct region_group *into, uint64_t node)
{
    const enum answer_kind kind =
        plan_query(p, node, PLAN_ARGS("RECOVER", "MERGED", e->name, "GROUP", into->state->name))->kind;

    if (kind == ANSWER_OTHER_SLOTS) {
        (void)plan_wait(p, JOB_AWAITS_STEP, "slots of %s move to where %s has them: see `lockstep shard status`",
                        e->name, into->state->name);
    } else {
        (void)plan_wait(p, JOB_AWAITS_CATCH_UP, "%s merges the last writes of %s", into->state->name, e->name);
    }
    return kind;
}

static enum plan_result record(struct plan *p, const struct lost_group *e, const struct region_group *heir)
{
    char tombstone[NODE_GROUP_UUID_BYTES], home[NODE_GROUP_NAME_MAX];

    (void)snprintf(tombstone, sizeof tombstone, MERGE_TOMBSTONE_TEXT "%.8s", e->uuid + SHARED_DIGITS);
    if (heir != NULL) {
        (void)snprintf(home, sizeof home, MERGE_TOMBSTONE_RECIPIENT "%.8s", heir->state->cluster + SHARED_DIGITS);
    } else {
        (void)snprintf(home, sizeof home, "%.*s", (int)strlen(e->name) - 1, e->name);
    }
    return plan_record(p, e->name, PLAN_ARGS("CLOSE", e->uuid, tombstone, home));
}

enum plan_result ending_close(struct plan *p, const struct lost_group *e, const struct region_group *heir)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, e->name);
        if (said != NULL && strcmp(said->cluster, e->uuid) == 0 && !has_ended(said)) {
            return record(p, e, heir);
        }
    }
    return DONE;
}

static bool serves_cb(const struct plan *p, const struct node_group *said)
{
    const struct region_group *group = regions_group(&p->regions, said->name);

    return said->successor.uuid[0] == '\0' && group != NULL && group->is_served;
}

enum plan_result ending_drop_copies(struct plan *p, const struct lost_group *e)
{
    unsigned i = 0;

    if (!restart_is_calm(p, serves_cb)) {
        return WAITS;
    }
    while (i < p->view->n && !has_ended(plan_group_report(p, i, e->name))) {
        i++;
    }
    if (i == p->view->n) {
        return DONE;
    }
    const uint64_t id = p->view->nodes[i].member.id;
    const struct answer *answer = restart_ask(p, id, PLAN_ARGS("RECOVER", "RENEW"));
    if (answer == NULL || p->job.restarting != 0) {
        return WAITS;
    }
    if (answer_is_refusal(answer)) {
        return plan_refuse(p, "node %s: %s", NAMED(p, id), answer->text);
    }
    /* A group that was lost at the same time lacks the record. If it is the first one, the node waits for that. */
    return plan_group_report(p, i, e->name)->successor.is_agreed
               ? plan_wait(p, JOB_AWAITS_STEP, "node %s prepares to drop %s", NAMED(p, id), e->name)
               : record(p, e, NULL);
}
