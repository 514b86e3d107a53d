#include "cmd/topology/report/absence.h"

#include "cmd/topology/report/copy.h"

bool absence_lacks_voters(const struct cluster_view *view, const struct regions *regions)
{
    for (unsigned g = 0; g < regions->n_groups; g++) {
        if (!regions->groups[g].is_served && !copy_any_is_retired(view, &regions->groups[g])) {
            return true;
        }
    }
    return false;
}

bool absence_is_restart(const struct cluster_view *view, uint64_t id)
{
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            const struct group_member *member = node_group_member(&node->status.groups[g], id);
            if (member != NULL && member->restarting) {
                return !cluster_view_is_up(view, id);
            }
        }
    }
    return false;
}

/* True if a recovery has chosen a source, which it does only after it has closed all lost groups. */
static bool has_chosen_source(const struct cluster_view *view)
{
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            if (node->status.groups[g].successor.source != 0) {
                return true;
            }
        }
    }
    return false;
}

const char *absence_explain(const struct cluster_view *view, uint64_t id, const struct node_group *closing)
{
    if (absence_is_restart(view, id)) {
        return "has begun a restart, and does not answer yet";
    }
    const struct group_member *member = node_group_member(closing, id);
    if (member == NULL || !member->voter || cluster_view_is_up(view, id)) {
        return NULL;
    }
    if (regions_leader_in_contact(view, id) != 0) {
        return "does not answer here, but another node hears from it";
    }
    return has_chosen_source(view) ? "does not answer, and an earlier run may have restarted it" : NULL;
}
