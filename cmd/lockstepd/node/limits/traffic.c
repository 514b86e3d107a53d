#include "cmd/lockstepd/node/limits/traffic.h"

#include <assert.h>

#include "base/number.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/util/account.h"
#include "store/parts.h"

/* Returns the copies that a follower has of one entry from each of `n` sources. */
static uint64_t follower_copies(unsigned n)
{
    return (TRAFFIC_COPIES - 1) * (uint64_t)n + 1;
}

uint64_t traffic_ceiling(const struct account *a)
{
    return a->fatal_bytes - a->fatal_bytes / 32;
}

uint64_t traffic_bytes_max(unsigned n_groups)
{
    return follower_copies(n_groups) * STORE_WHOLE_BYTES_MAX;
}

void traffic_limit(struct node *node, uint64_t own_free, uint64_t smaller_free, bool all_swap)
{
    const struct config *c = node_config(node);
    const unsigned n_groups = node_groups(node);
    const uint64_t least_free = min_u64(own_free, smaller_free);
    struct account *a = c->account;
    struct replica_info info;

    assert(n_groups > 0);
    replica_info(group_replica(node_first_group(node)), &info);
    a->n_links = (unsigned)saturating_sub(info.n_servers, 1);
    /* Entries stay in the logs, and may reach a follower that lags after the leaders have spread. */
    const unsigned n_leaders = (unsigned)min_u64(n_groups, a->n_links + 1);
    const uint64_t own_max = own_free / account_write_copies(a);
    a->flying_max = min_u64(own_max, least_free / follower_copies(n_leaders)) / 2;
    c->windows->bytes = a->flying_max;
    const uint64_t write_max = a->n_links > 0 ? min_u64(own_max, least_free / follower_copies(n_leaders)) : own_max;
    /* Each group collects the parts of effects that fill several entries, and all may do so at once. */
    const uint64_t effects_max = n_groups == 1 ? write_max
                                               : max_u64(min_u64(write_max, c->entry_bytes_max),
                                                         least_free / (follower_copies(n_leaders) + n_groups - 1));
    a->write_max = all_swap ? 0 : write_max;
    a->effects_max = all_swap ? 0 : effects_max;
    /* A quarter of what an entry leaves is for connections, and for the small requests that are never refused. */
    const uint64_t entry_copies = (TRAFFIC_COPIES - 1) * min_u64(write_max, c->entry_bytes_max);
    const uint64_t left = saturating_sub(own_free, entry_copies + a->fatal_bytes - traffic_ceiling(a));
    a->forwarded_max = all_swap || a->swaps ? 0 : max_u64(left / 4 * 3, ACCOUNT_LARGE_BYTES);
}
