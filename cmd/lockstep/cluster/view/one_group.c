#include "cmd/lockstep/cluster/view/one_group.h"

#include <stdio.h>
#include <string.h>
#include <sys/uio.h>

#include "cmd/lockstep/client/ask.h"
#include "store/merge.h"

bool node_status_choose(struct node_status *status, const char *group)
{
    const struct node_group *found = node_status_group(status, group);

    if (found == NULL) {
        return status->n_groups <= 1 && group[0] == '\0';
    }
    memcpy(status->role, found->role, sizeof found->role);
    memcpy(status->cluster, found->cluster, sizeof found->cluster);
    status->history = found->history;
    status->damage.repair = found->repair;
    status->term = found->term;
    status->leader = found->leader;
    status->commit = found->commit;
    status->applied = found->applied;
    status->last = found->last;
    status->feature_level = found->feature_level;
    status->change_pending = found->change_pending;
    return true;
}

static bool is_named(char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX], unsigned n, const char *name)
{
    bool found = false;

    for (unsigned i = 0; i < n; i++) {
        found = found || strcmp(names[i], name) == 0;
    }
    return found;
}

/* A node that was down when a group was added may not have it yet. */
unsigned cluster_view_groups(const struct cluster_view *view, char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX])
{
    unsigned n = 0;

    for (unsigned i = 0; i < view->n; i++) {
        const struct node_status *status = &view->nodes[i].status;
        for (unsigned g = 0; view->nodes[i].up && g < status->n_groups; g++) {
            if (n < NODE_GROUPS_MAX && !is_named(names, n, status->groups[g].name)) {
                memcpy(names[n++], status->groups[g].name, sizeof names[0]);
            }
        }
    }
    if (n == 0) {
        names[0][0] = '\0';
    }
    return n > 0 ? n : 1;
}

static void explain(const char *group, char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX], unsigned n,
                    char error[CONNECTION_ERROR_MAX])
{
    const bool has_option = options_has("group");
    size_t len;

    if (names[0][0] == '\0') {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "this cluster has no groups%s",
                       has_option ? ": leave out --group" : "");
        return;
    }
    (void)snprintf(error, CONNECTION_ERROR_MAX, "%s. %s:",
                   group[0] == '\0' ? "this cluster has several groups, and each has keys of its own"
                                    : "there is no group of this name",
                   has_option ? "Choose one with --group" : "Its groups are");
    for (unsigned i = 0; i < n; i++) {
        len = strlen(error);
        (void)snprintf(error + len, CONNECTION_ERROR_MAX - len, " %s", names[i]);
    }
}

bool cluster_view_choose(struct cluster_view *view, const char *group, char error[CONNECTION_ERROR_MAX])
{
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    const unsigned n = cluster_view_groups(view, names);
    bool found = false, missing = false;

    view->leader = NULL;
    for (unsigned i = 0; i < view->n; i++) {
        struct cluster_node *node = &view->nodes[i];
        if (!node->up) {
            continue;
        }
        if (!node_status_choose(&node->status, group)) {
            (void)snprintf(node->error, sizeof node->error, "it does not have this group");
            node->up = false;
            missing = true;
            continue;
        }
        found = true;
        if (strcmp(node->status.role, "leader") == 0 &&
            (view->leader == NULL || node->status.term > view->leader->status.term)) {
            view->leader = node;
        }
    }
    if (!found && missing) {
        explain(group, names, n, error);
    }
    return found || !missing;
}

/* The rows of a reply to LOCKSTEP PREFIX LIST are prefix, group and state. The longest prefix decides. */
static void owner_read(struct reply_cursor cursor, const char *key, bool must_confirm, char group[NODE_GROUP_NAME_MAX])
{
    struct reply_item row, prefix, name, state;
    size_t longest = 0;

    (void)reply_read(&cursor, &row);
    while (reply_read(&cursor, &row) && reply_read(&cursor, &prefix) && reply_read(&cursor, &name) &&
           reply_read(&cursor, &state) && prefix.text != NULL && name.text != NULL) {
        if (prefix.len >= longest && prefix.len <= strlen(key) && memcmp(prefix.text, key, prefix.len) == 0) {
            longest = prefix.len;
            const bool is_unsure = must_confirm && reply_text_is(&state, "unknown");
            (void)snprintf(group, NODE_GROUP_NAME_MAX, "%.*s", is_unsure ? 0 : (int)name.len, name.text);
        }
    }
}

/* True if the node may not know the merge prefixes yet. After a restart without the first group, it learns them only
 * when its merge group has applied its log. */
static bool may_lack_merge_prefixes(const struct node_status *status)
{
    bool has_merge_groups = false, has_applied = false;

    for (const struct node_group *g = status->groups; g < status->groups + status->n_groups; g++) {
        has_merge_groups = has_merge_groups || group_merges(g->name);
        has_applied = has_applied || (group_merges(g->name) && g->age_ms != UINT64_MAX);
    }
    return has_merge_groups && !has_applied;
}

bool cluster_view_owner(const struct cluster_view *view, unsigned timeout_ms, const char *prefix,
                        char group[NODE_GROUP_NAME_MAX], char error[CONNECTION_ERROR_MAX])
{
    struct ask ask = {.argc = 3, .argv = (const char *[]){"LOCKSTEP", "PREFIX", "LIST"}, .timeout_ms = timeout_ms};
    bool has_groups = false;

    group[0] = '\0';
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n && group[0] == '\0'; node++) {
        if (!node->up || node->status.n_groups == 0) {
            continue;
        }
        has_groups = true;
        if (ask_once(&ask, &node->member.address)) {
            owner_read(ask.reply, prefix, may_lack_merge_prefixes(&node->status), group);
        }
    }
    ask_fini(&ask);
    (void)snprintf(error, CONNECTION_ERROR_MAX, "no node says which group owns the prefix");
    return !has_groups || group[0] != '\0';
}

bool group_merges(const char *owner)
{
    return strchr(owner, STORE_MERGE_MARK) != NULL;
}

int group_append_args(const char **argv, int argc, const char *group)
{
    if (group[0] != '\0') {
        argv[argc++] = "GROUP";
        argv[argc++] = group;
    }
    return argc;
}
