#include "cmd/lockstepd/control/tenants.h"

#include "base/levels.h"
#include "cmd/lockstepd/control/fanout.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "store/settings.h"
#include "store/tenants.h"

static bool has_tenants(const struct acl_users *users)
{
    bool has = false;

    for (unsigned i = 0; i < users->n && !has; i++) {
        has = users->at[i]->has_database_rules;
    }
    return has;
}

/* True if all groups of all shards have LEVEL_TENANTS. A coordinator below that level would not say in which database a
 * retry's record is, and records move between groups. */
static bool all_have_level(const struct sessions *sessions)
{
    bool have = true;

    for (unsigned i = 0; i < node_groups(sessions->node); i++) {
        have = have && replica_feature_level(group_replica(node_group(sessions->node, i))) >= LEVEL_TENANTS;
    }
    for (struct shards *at = sessions->shards; at != NULL; at = shards_next(at)) {
        have = have && fanout_at_level(at, LEVEL_TENANTS) == fanout_listed(at);
    }
    return have;
}

void tenants_tick(struct sessions *sessions)
{
    if (permissions_may_be_old(sessions->permissions)) {
        return;
    }
    const bool is_wanted = has_tenants(&sessions->permissions->users);

    for (unsigned i = 0; i < node_groups(sessions->node); i++) {
        struct group *group = node_group(sessions->node, i);
        const bool is_set = store_setting_find(group_store(group), STORE_TENANTS_SETTING, &(struct store_setting){0});
        if (is_set != is_wanted && replica_is_leader(group_replica(group)) && all_have_level(sessions)) {
            /* Without memory, the next tick tries again. */
            (void)executor_set_number(group_executor(group), is_wanted ? "absent" : "remove", STORE_TENANTS_SETTING, 1,
                                      EXECUTOR_DROP);
        }
    }
}
