#include "cmd/lockstepd/node/limits/traffic.h"

#include "base/number.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/util/account.h"
#include "store/parts.h"

/* A follower has an entry in the link's buffer or the data, in the log's tail, and in the log's buffer. One entry at a
 * time has a fourth copy. Returns the copies of one entry from each of `n` sources. */
static uint64_t follower_copies(unsigned n)
{
    return 3 * (uint64_t)n + 1;
}

bool traffic_needs_swap(uint64_t free_bytes, unsigned n_groups)
{
    return free_bytes < follower_copies(n_groups) * STORE_WHOLE_BYTES_MAX;
}

void traffic_limit(struct node *node, uint64_t own_free, uint64_t smaller_free, bool all_swap)
{
    const struct config *c = node_config(node);
    const unsigned n_groups = node_groups(node);
    const uint64_t least_free = min_u64(own_free, smaller_free);
    struct account *a = c->account;
    struct replica_info info;

    replica_info(group_replica(node_first_group(node)), &info);
    a->n_links = (unsigned)saturating_sub(info.n_servers, 1);
    const uint64_t own_max = own_free / account_write_copies(a);
    const unsigned leaders_max = (unsigned)min_u64(n_groups, a->n_links + 1);

    a->flying_max = min_u64(own_max, least_free / follower_copies(leaders_max)) / 2;
    c->windows->bytes = a->flying_max;
    /* All groups may collect the parts of long effects at once, also under one leader. */
    const uint64_t follower_max = c->maxmemory_overcommit || n_groups == 1 ? smaller_free / follower_copies(1)
                                                                           : least_free / follower_copies(n_groups);
    a->write_max = all_swap ? 0 : min_u64(own_max, follower_max);
}
