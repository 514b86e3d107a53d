#include "cmd/lockstepd/node/merge/autonomy.h"

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "store/prefixes.h"

#define GRACE_ELECTIONS 3u

struct group *autonomy_group(struct node *node)
{
    struct group *own = merge_group_own(node);

    return own != NULL && !group_is_retired(own) ? own : NULL;
}

uint64_t autonomy_grace_ms(struct group *group)
{
    const uint64_t grace_ms = (uint64_t)GRACE_ELECTIONS * replica_election_timeout_ms(group_replica(group));
    const uint64_t spent_ms = executor_leaderless_us(group_executor(group)) / 1000;

    return spent_ms < grace_ms ? grace_ms - spent_ms : 0;
}

bool autonomy_skips(struct node *node, struct group *group)
{
    const struct group *own = autonomy_group(node);

    return own != NULL && own != group && autonomy_grace_ms(group) == 0;
}

static bool merges(const struct store_prefix *row)
{
    return row->state == STORE_PREFIX_OPEN && store_merge_rules_of(row->group) != 0;
}

/* Longer prefixes are checked too, since one may have got a home region before `prefix` became a merge prefix. */
bool autonomy_covers(struct node *node, struct iovec prefix)
{
    struct group *own = autonomy_group(node);
    struct store_prefix row;
    bool covers = own != NULL && store_prefix_of_key(group_store(own), prefix, &row) && merges(&row);

    for (unsigned i = 0; covers && store_prefix_at(group_store(own), i, &row); i++) {
        covers = !arg_begins_with(row.prefix, prefix) || merges(&row);
    }
    return covers;
}
