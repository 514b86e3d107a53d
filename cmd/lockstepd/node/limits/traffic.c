#include "cmd/lockstepd/node/limits/traffic.h"

#include "base/number.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/util/account.h"

/* The copies of an entry at a follower: in the link's buffer or the data, the log's tail, and the log's buffer. One
 * entry at a time has a fourth. */
#define FOLLOWER_COPIES 3u
/* A window has at least this part of the node's memory. */
#define WINDOW_PART 256u

static unsigned count_leaders(struct node *node)
{
    unsigned n = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        const uint64_t leader = replica_leader(group_replica(node_group(node, i)));
        unsigned first = 0;
        while (replica_leader(group_replica(node_group(node, first))) != leader) {
            first++;
        }
        n += leader != 0 && first == i;
    }
    return n;
}

void traffic_limit(struct node *node, uint64_t own_free, uint64_t smaller_free)
{
    const struct config *c = node_config(node);
    const uint64_t n_leaders = max_u64(count_leaders(node), 1), copies = FOLLOWER_COPIES * n_leaders + 1;
    struct replica_info info;

    replica_info(group_replica(node_first_group(node)), &info);
    c->account->n_links = (unsigned)saturating_sub(info.n_servers, 1);
    const uint64_t own_copies = max_u64(account_write_copies(c->account), n_leaders > 1 ? copies : 1);
    c->account->share_bytes = max_u64(min_u64(own_free / own_copies, smaller_free / copies), 1);
    c->windows->bytes = max_u64(c->account->share_bytes / 2, c->memory_bytes / WINDOW_PART);
}
