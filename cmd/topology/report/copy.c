#include "cmd/topology/report/copy.h"

#include <string.h>

bool copy_is_retired(const struct node_group *group)
{
    return group != NULL && strcmp(group->role, "retired") == 0 && group->successor.uuid[0] != '\0';
}

bool copy_is_uninformed(const struct node_group *group)
{
    return group != NULL && strcmp(group->role, "retired") == 0 && group->successor.uuid[0] == '\0';
}

bool copy_is_newer(const struct node_group *a, const struct node_group *b)
{
    if (a->successor.generations != b->successor.generations) {
        return a->successor.generations < b->successor.generations;
    }
    return a->last_term > b->last_term || (a->last_term == b->last_term && a->last > b->last);
}

bool copy_any_is_retiring(const struct cluster_view *view)
{
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            const struct node_group *said = &node->status.groups[g];
            if (strcmp(said->role, "retiring") == 0 || copy_is_uninformed(said)) {
                return true;
            }
        }
    }
    return false;
}

bool copy_any_is_retired(const struct cluster_view *view, const struct region_group *group)
{
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        if (node->up && copy_is_retired(node_status_group(&node->status, group->state->name))) {
            return true;
        }
    }
    return false;
}
