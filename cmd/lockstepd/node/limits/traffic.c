#include "cmd/lockstepd/node/limits/traffic.h"

#include "base/number.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/util/account.h"

/* The copies of an entry at a follower: in the link's buffer or the data, the log's tail, and the log's buffer. One
 * entry at a time has a fourth. Of an entry that the follower declines, it has only the first. */
#define FOLLOWER_COPIES 3u
/* With several leaders, this part of the free memory is left for declined frames that are sent again. */
#define RESEND_PART 5u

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

static bool has_memory_cb(void *account, uint64_t bytes)
{
    return account_takes_entry(account, bytes);
}

void traffic_limit(struct node *node, uint64_t own_free, uint64_t smaller_free)
{
    const struct config *c = node_config(node);
    const unsigned n_leaders = count_leaders(node), n_groups = node_groups(node);
    struct account *a = c->account;
    struct replica_info info;

    replica_info(group_replica(node_first_group(node)), &info);
    a->n_links = (unsigned)saturating_sub(info.n_servers, 1);
    a->other_leaders = (unsigned)saturating_sub(n_leaders, 1);
    const uint64_t least_free = min_u64(own_free, smaller_free);
    const uint64_t follower_free = n_leaders > 1 ? least_free - least_free / RESEND_PART : smaller_free;
    a->write_max = min_u64(own_free / max_u64(account_write_copies(a), 1),
                           follower_free / (FOLLOWER_COPIES + 1 + a->other_leaders));
    a->flying_max = min_u64(a->write_max, least_free / (FOLLOWER_COPIES * (a->other_leaders + 1) + 1)) / 2;
    /* Each group collects the parts of effects that fill several entries, and all may do so at once. */
    a->effects_max =
        n_groups == 1 ? a->write_max
                      : max_u64(min_u64(a->write_max, c->entry_bytes_max), least_free / (FOLLOWER_COPIES + n_groups));
    c->windows->bytes = a->flying_max;
    c->windows->has_memory = has_memory_cb;
    c->windows->ctx = a;
}
