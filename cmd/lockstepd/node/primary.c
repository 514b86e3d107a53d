#include "cmd/lockstepd/node/primary.h"

#include <string.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"

enum primary_state primary_state_of(struct group *group)
{
    const struct executor *executor = group_executor(group);

    if (executor_has_leader(executor)) {
        return PRIMARY_UP;
    }
    return executor_awaits_leader(executor) ? PRIMARY_ELECTING : PRIMARY_LOST;
}

struct group *primary_group(struct node *node)
{
    struct group *own = merge_group_own(node);

    return own != NULL && !group_is_retired(own) ? own : node_first_group(node);
}

static bool is_regional(struct node *node)
{
    return primary_group(node) != node_first_group(node);
}

static struct group *home_group(struct node *node, const char *region)
{
    struct replica_info info;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        replica_info(group_replica(group), &info);
        if (!group_is_retired(group) && strcmp(info.placement.home, region) == 0) {
            return group;
        }
    }
    return node_first_group(node);
}

void primary_view_take(struct node *node, struct primary_view *view)
{
    struct member self = {0}, all[REPLICA_SERVERS_MAX];
    struct replica_info info;

    const bool is_member = member_find(node, node_config(node)->id, &self);
    view->group = is_regional(node) ? primary_group(node) : home_group(node, self.region);
    view->state = primary_state_of(view->group);
    view->n = 0;
    const unsigned n = members_get_in(node, view->group, &info, all);
    view->term = info.term;
    for (unsigned i = 0; i < n; i++) {
        if (!is_member || strcmp(all[i].region, self.region) == 0) {
            view->members[view->n++] = all[i];
        }
    }
    for (unsigned i = 0; i < view->n && primary_of(view) == NULL; i++) {
        view->members[i].primary = view->members[i].connected;
    }
}

unsigned primary_members(struct node *node, struct replica_info *info, struct member members[REPLICA_SERVERS_MAX])
{
    struct primary_view view;

    if (!is_regional(node)) {
        return members_get(node, info, members);
    }
    primary_view_take(node, &view);
    replica_info(group_replica(view.group), info);
    memcpy(members, view.members, view.n * sizeof *members);
    return view.n;
}

struct member primary_member(struct node *node)
{
    struct primary_view view;
    struct replica_info info;

    view.n = primary_members(node, &info, view.members);
    const struct member *primary = primary_of(&view);
    return primary != NULL ? *primary : (struct member){0};
}

bool primary_is_known(struct node *node)
{
    return replica_leader(group_replica(primary_group(node))) != 0;
}

const struct member *primary_of(const struct primary_view *view)
{
    for (unsigned i = 0; i < view->n; i++) {
        if (view->members[i].primary) {
            return &view->members[i];
        }
    }
    return NULL;
}

bool primary_view_has_self(const struct primary_view *view)
{
    bool has_self = false;

    for (unsigned i = 0; i < view->n; i++) {
        has_self = has_self || view->members[i].self;
    }
    return has_self && primary_of(view) != NULL;
}

bool primary_is_self(struct node *node)
{
    const struct config *config = node_config(node);
    struct primary_view view;

    if (config->standalone || replica_leader(group_replica(primary_group(node))) == config->id) {
        return true;
    }
    if (config->sentinel_port == 0 && !is_regional(node)) {
        return false;
    }
    primary_view_take(node, &view);
    return view.state == PRIMARY_UP && primary_of(&view) != NULL && primary_of(&view)->self;
}
