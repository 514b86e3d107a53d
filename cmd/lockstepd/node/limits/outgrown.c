#include "cmd/lockstepd/node/limits/outgrown.h"

#include "base/number.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"

/* The buffers for loading a snapshot, and with some slack, those for receiving and loading one. */
#define READER_BYTES ((uint64_t)8 * 1024 * 1024)
#define TRANSFER_BYTES ((uint64_t)20 * 1024 * 1024)
/* What a load may add between two checks. */
#define START_MARGIN_BYTES ((uint64_t)6 * 1024 * 1024)

/* True if the limit of the data takes no account of this node's memory. */
static bool votes_nowhere(const struct node_memory *m)
{
    bool votes = false;

    for (unsigned i = 0; i < node_groups(m->node) && !votes; i++) {
        votes = replica_is_voter(group_replica(node_group(m->node, i)));
    }
    return !votes;
}

/* Returns the size above which a learner's data is more than it would allow as a voter, grace included. */
static uint64_t voter_bytes(const struct node_memory *m)
{
    return m->members.own.bytes * m->budget.n_groups / 8 * 9;
}

static bool is_outgrown(const struct node_memory *m)
{
    uint64_t bytes = 0;

    if (m->account.fatal_bytes == 0 || !votes_nowhere(m)) {
        return false;
    }
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        const struct store *store = group_store(node_group(m->node, i));
        bytes += saturating_sub(store_resident_memory(store, false), store_cold_memory(store));
    }
    return bytes > voter_bytes(m);
}

/* Returns the memory up to which an outgrown learner applies entries. The rest is for fetching a snapshot, or for its
 * next start, which reads a whole segment of the log beside the data. */
static uint64_t ceiling(const struct node_memory *m)
{
    const struct config *c = node_config(m->node);
    const uint64_t segment = max_u64(c->wal_segment_bytes, c->entry_bytes_max);
    const uint64_t margin = max_u64(m->budget.bytes / 16, max_u64(TRANSFER_BYTES, segment + START_MARGIN_BYTES));

    return m->budget.bytes - min_u64(margin, m->budget.bytes / 2);
}

bool outgrown_can_apply(struct node_memory *m)
{
    return !is_outgrown(m) || account_reserve_below(&m->account, 0, ceiling(m));
}

/* A snapshot is installed if the learner can then go on, or if a voter of its size could hold the data. At a start,
 * any data that fits is loaded. */
bool outgrown_can_load(void *ctx, bool is_start)
{
    struct node_memory *m = ctx;
    const uint64_t most = is_start ? saturating_sub(m->budget.bytes, START_MARGIN_BYTES)
                                   : max_u64(ceiling(m) + READER_BYTES, voter_bytes(m) + TRANSFER_BYTES);
    const bool can = m->account.fatal_bytes == 0 || !votes_nowhere(m) || account_reserve_below(&m->account, 0, most);

    m->buffers.outgrown.has_refused_load |= !can;
    return can;
}

void outgrown_tick(struct node_memory *m)
{
    struct outgrown *o = &m->buffers.outgrown;
    const bool was_outgrown = o->is_outgrown;
    bool lacks_dataset = false;

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        lacks_dataset = lacks_dataset || replica_lacks_dataset(group_replica(node_group(m->node, i)));
    }
    o->has_refused_load = o->has_refused_load && lacks_dataset;
    o->is_outgrown = o->has_refused_load || (lacks_dataset && was_outgrown) || is_outgrown(m);
    if (o->is_outgrown && !was_outgrown) {
        node_log(m->node, 1,
                 "the data is too large for the memory of this learner: give it as much as the voters have");
    }
}
