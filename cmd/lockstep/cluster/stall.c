#include "cmd/lockstep/cluster/stall.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"

#define QUIET_MS 5000u
/* A node that is up to date applies within this time what others know to be committed. */
#define CATCH_UP_MS 1000u

void stall_end(struct stall *stall)
{
    stall->check_ms = 0;
    stall->told = false;
}

/* The entries that a node has applied, or knows to be committed. */
struct progress_of {
    uint64_t applied, commit;
};
static struct progress_of progress_of(const struct cluster_node *node, const char *group)
{
    const struct node_status *status = &node->status;
    struct progress_of progress = {0};

    if (!node->up) {
        return progress;
    }
    if (group[0] == '\0') {
        return (struct progress_of){status->applied, status->commit};
    }
    const struct node_group *said = node_status_group(status, group);
    return said != NULL ? (struct progress_of){said->applied, said->commit} : progress;
}

/* True if the node still lacks what was committed at the last poll. Records what is committed now. */
static bool is_behind(struct stall *stall, const struct cluster_view *view, const struct cluster_node *node, bool *lags)
{
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    const unsigned n = cluster_view_groups(view, names);
    bool behind = false;

    *lags = false;
    for (unsigned g = 0; g < n; g++) {
        const uint64_t applied = progress_of(node, names[g]).applied;
        if (applied == 0 || (stall->group[0] != '\0' && strcmp(names[g], stall->group) != 0)) {
            continue; /* the node does not have this group, or needs none of its entries */
        }
        behind = behind || applied < stall->committed[g];
        for (unsigned i = 0; i < view->n; i++) {
            const uint64_t commit = progress_of(&view->nodes[i], names[g]).commit;
            stall->committed[g] = commit > stall->committed[g] ? commit : stall->committed[g];
        }
        *lags = *lags || applied < stall->committed[g];
    }
    return behind;
}

static const char *detect_stall(struct stall *stall, const struct cluster_view *view, uint64_t id)
{
    const struct cluster_node *node = cluster_view_node(view, id);
    bool lags;

    if (node == NULL || strcmp(node->status.role, "removed") == 0) {
        return "it is no member of the cluster any more";
    }
    if (!node->up) {
        return NULL; /* the connection will report the failure */
    }
    const struct node_group *group = node_status_group(&node->status, stall->group);
    if ((group != NULL ? group->leader : node->status.leader) == 0) {
        return "it knows no leader";
    }
    const bool behind = is_behind(stall, view, node, &lags);
    stall->check_ms = now_ms() + (lags ? CATCH_UP_MS : QUIET_MS);
    return behind ? "it gets no new entries" : NULL;
}

bool stall_check(struct stall *stall, uint64_t id, const struct address *address)
{
    char error[CONNECTION_ERROR_MAX];
    struct cluster_view view;

    if (stall->check_ms == 0) {
        memset(stall->committed, 0, sizeof stall->committed);
        stall->check_ms = now_ms() + QUIET_MS;
    }
    if (now_ms() < stall->check_ms) {
        return false;
    }
    stall->check_ms = now_ms() + QUIET_MS;
    const char *why = cluster_view_get_for(&view, stall->seeds, stall->group, stall->timeout_ms, error)
                          ? detect_stall(stall, &view, id)
                          : NULL;
    cluster_view_free(&view);
    if (why == NULL) {
        return false;
    }
    if (!stall->told && stall->command != NULL) {
        fprintf(stderr, "lockstep %s: %s:%u: %s; going on with another node\n", stall->command, address->host,
                address->port, why);
    }
    stall->told = true;
    stall->node = id;
    stall->check_ms = 0;
    return true;
}
