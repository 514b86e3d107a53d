#include "cmd/lockstepd/session/scatter_gather/prefix_moves.h"

#include "base/levels.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/router/destination.h"
#include "store/conversion.h"

unsigned prefix_moves_version(struct node *node)
{
    unsigned version = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        version += store_count_unfrozen_prefixes(group_store(node_group(node, i)));
    }
    return version;
}

static bool has_state(struct group *group, struct iovec prefix, enum store_prefix_state state)
{
    struct store_prefix row;

    return store_prefix_of_key(group_store(group), prefix, &row) && row.state == state;
}

/* A frozen prefix does not count if its new owner is a merge group. That group opens the prefix without waiting for the
 * former group's replica, since its region may be partitioned. */
bool prefix_moves_are_in_transit(struct node *node)
{
    struct store_marker marker;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        for (unsigned cursor = 0; store_marker_next(group_store(group), &cursor, &marker);) {
            struct group *owner = node_group_of_key(node, marker.prefix);
            if (owner != group && (has_state(owner, marker.prefix, STORE_PREFIX_AWAY) ||
                                   (!group_merges(owner) && has_state(group, marker.prefix, STORE_PREFIX_FROZEN)))) {
                return true;
            }
        }
    }
    return false;
}

unsigned prefix_moves_count_backward(struct node *node)
{
    struct store_prefix row;
    unsigned n = 0;

    for (unsigned i = 1; i < node_groups(node); i++) {
        struct group *from = node_group(node, i);
        if (group_merges(from) || replica_feature_level(group_replica(from)) < LEVEL_CONVERSION) {
            continue;
        }
        const unsigned position = destination_position_of(node, from);
        for (unsigned r = 0; store_prefix_at(group_store(from), r, &row); r++) {
            const bool is_gift = row.state == STORE_PREFIX_AWAY && row.prefix.iov_len > 0;
            struct group *to = is_gift ? node_group_named(node, row.group) : NULL;
            n += to != NULL && destination_position_of(node, to) < position;
        }
    }
    return n;
}
