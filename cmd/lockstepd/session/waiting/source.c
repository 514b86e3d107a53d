#include "cmd/lockstepd/session/waiting/source.h"

#include <string.h>

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "store/arg.h"
#include "store/merge.h"

/* No other node is AHEAD_MAX revisions ahead of a replica that was current at most AHEAD_AGE_US ago. */
#define AHEAD_MAX 10000000u
#define AHEAD_AGE_US 1000000u

struct part_search {
    struct iovec prefix;
    const char *group;
    bool found;
};

static void part_cb(void *ctx, const struct routing_row *row)
{
    struct part_search *search = ctx;
    const bool is_same = store_is_merge_group(search->group) ? store_merge_rules_of(arg_of(row->group)) != 0
                                                             : strcmp(row->group, search->group) == 0;

    search->found = search->found || (row->prefix.iov_len > search->prefix.iov_len &&
                                      arg_begins_with(row->prefix, search->prefix) && !is_same);
}

bool source_is_divided(struct node *node, const struct group *group, struct iovec prefix)
{
    struct part_search search = {.prefix = prefix, .group = group_name(group)};

    if (node_groups(node) > 1) {
        routing_each(node, part_cb, &search);
    }
    return search.found;
}

/* Finds the revision at which the prefix came to this group. A frozen row does not record it, so the row of a shorter
 * prefix is used. The empty prefix has always been here: its row only dates from the creation of the second group. */
uint64_t source_came_at(struct group *group, struct iovec prefix)
{
    struct store_prefix row;

    while (store_prefix_of_key(group_store(group), prefix, &row) && row.prefix.iov_len > 0) {
        if (row.state == STORE_PREFIX_OPEN) {
            return row.revision;
        }
        prefix.iov_len = row.prefix.iov_len - 1;
    }
    return 0;
}

bool source_is_loading(struct group *group)
{
    struct replica *replica = group_replica(group);
    struct feed_status figures;

    feed_status(group_feed(group), &figures);
    return replica_is_loading(replica) || replica_fresh_us(replica) == 0 || figures.is_behind;
}

bool source_is_older(struct group *group, uint64_t place, uint64_t end)
{
    return place > end && place - end > AHEAD_MAX &&
           replica_fresh_us(group_replica(group)) + AHEAD_AGE_US > group_now_us(group);
}
