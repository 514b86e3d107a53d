#include "cmd/lockstepd/node/limits/outgrown.h"

#include "base/number.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"

/* The buffers for loading a snapshot, and with some slack, those for receiving and loading one. */
#define READER_BYTES ((uint64_t)8 * 1024 * 1024)
#define TRANSFER_BYTES ((uint64_t)20 * 1024 * 1024)
/* What a load may add between two checks. */
#define LOAD_MARGIN_BYTES ((uint64_t)6 * 1024 * 1024)
/* With less than this left, a node warns that the system may end it. With less than the second, it gives up a load. */
#define WARNING_MARGIN_BYTES ((uint64_t)8 * 1024 * 1024)
#define LAST_MARGIN_BYTES ((uint64_t)4 * 1024 * 1024)
#define UNMEASURED_BYTES ((uint64_t)256 * 1024)

/* True if the limit of the data takes no account of this node's memory, and no option overrules that memory. */
static bool is_bound_learner(const struct node_memory *m)
{
    bool votes = false;

    for (unsigned i = 0; i < node_groups(m->node) && !votes; i++) {
        votes = replica_is_voter(group_replica(node_group(m->node, i)));
    }
    return !votes && m->account.fatal_bytes != 0;
}

/* Returns the size above which the data is more than this node allows as a voter, grace included. */
static uint64_t voter_bytes(const struct node_memory *m)
{
    return m->members.own.bytes * m->budget.n_groups / 8 * 9;
}

static uint64_t data_bytes(const struct node_memory *m)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        const struct store *store = group_store(node_group(m->node, i));
        bytes += saturating_sub(store_resident_memory(store, false), store_cold_memory(store));
    }
    return bytes;
}

/* Returns the memory up to which an outgrown learner applies entries. The rest is for fetching a snapshot, or for its
 * next start, which reads a whole segment of the log beside the data. */
static uint64_t ceiling(const struct node_memory *m)
{
    const struct config *c = node_config(m->node);
    const uint64_t segment = max_u64(c->wal_segment_bytes, c->entry_bytes_max);
    const uint64_t margin = max_u64(m->budget.bytes / 16, max_u64(TRANSFER_BYTES, segment + LOAD_MARGIN_BYTES));

    return m->budget.bytes - min_u64(margin, m->budget.bytes / 2);
}

/* True if the system ends this process before it has grown by `bytes`. */
static bool is_killed_within(struct node_memory *m, uint64_t bytes)
{
    return m->budget.kills && !account_reserve_below(&m->account, bytes, m->budget.bytes);
}

static void note(struct node_memory *m, bool is_outgrown)
{
    if (is_outgrown && !m->buffers.outgrown.is_outgrown) {
        node_log(m->node, 1, "the data is too large for the memory of this node (%llu MB from %s): give it more",
                 (unsigned long long)(m->budget.bytes >> 20), m->budget.from);
    }
    m->buffers.outgrown.is_outgrown = is_outgrown;
}

bool outgrown_can_apply(struct node_memory *m)
{
    struct outgrown *o = &m->buffers.outgrown;
    const uint64_t bytes = data_bytes(m);

    if (bytes <= max_u64(voter_bytes(m), o->measured_bytes + UNMEASURED_BYTES)) {
        return true;
    }
    if (is_bound_learner(m) && !account_reserve_below(&m->account, 0, ceiling(m))) {
        return false;
    }
    o->measured_bytes = bytes;
    note(m, o->is_outgrown || is_killed_within(m, WARNING_MARGIN_BYTES)); /* the next tick may come too late */
    return true;
}

/* A learner installs a snapshot if it can then go on, or if a voter of its size could hold the data. Otherwise any data
 * that fits is loaded. At a start, the node does not know yet whether it votes. */
bool outgrown_can_load(void *ctx, bool is_start)
{
    struct node_memory *m = ctx;

    if (is_start || !is_bound_learner(m)) {
        return !is_killed_within(m, LAST_MARGIN_BYTES);
    }
    return account_reserve_below(&m->account, 0, max_u64(ceiling(m) + READER_BYTES, voter_bytes(m) + TRANSFER_BYTES));
}

void outgrown_tick(struct node_memory *m)
{
    struct outgrown *o = &m->buffers.outgrown;
    bool is_outgrown =
        data_bytes(m) > voter_bytes(m) && (is_bound_learner(m) || is_killed_within(m, WARNING_MARGIN_BYTES));

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct replica *replica = group_replica(node_group(m->node, i));
        struct replica_info info;

        replica_info(replica, &info);
        is_outgrown = is_outgrown || info.snapshot_is_too_large || (o->is_outgrown && replica_lacks_dataset(replica));
    }
    o->measured_bytes = 0;
    note(m, is_outgrown);
}
