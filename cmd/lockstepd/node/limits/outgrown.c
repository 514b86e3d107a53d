#include "cmd/lockstepd/node/limits/outgrown.h"

#include "base/number.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"

/* The buffers for loading a snapshot, and with some slack, those for receiving and loading one. */
#define READER_BYTES ((uint64_t)8 * 1024 * 1024)
#define TRANSFER_BYTES ((uint64_t)20 * 1024 * 1024)
/* What a load may add between two checks. */
#define LOAD_MARGIN_BYTES ((uint64_t)6 * 1024 * 1024)
#define VOTER_MARGIN_BYTES ((uint64_t)12 * 1024 * 1024)
#define UNMEASURED_BYTES ((uint64_t)256 * 1024)

/* True if the limit of the data takes no account of this node's memory. */
static bool votes_nowhere(const struct node_memory *m)
{
    bool votes = false;

    for (unsigned i = 0; i < node_groups(m->node) && !votes; i++) {
        votes = replica_is_voter(group_replica(node_group(m->node, i)));
    }
    return !votes;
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

static bool is_bound(const struct node_memory *m, bool is_learner)
{
    return m->account.fatal_bytes != 0 && (is_learner || m->budget.kills);
}

/* Returns the memory up to which an outgrown node applies entries. The rest is for fetching a snapshot, and at a
 * learner for its next start, which reads a whole segment of the log beside the data. */
static uint64_t ceiling(const struct node_memory *m, bool is_learner)
{
    const struct config *c = node_config(m->node);
    const uint64_t segment = max_u64(c->wal_segment_bytes, c->entry_bytes_max);
    const uint64_t margin = max_u64(m->budget.bytes / 16, max_u64(TRANSFER_BYTES, segment + LOAD_MARGIN_BYTES));

    return m->budget.bytes - min_u64(is_learner ? margin : VOTER_MARGIN_BYTES, m->budget.bytes / 2);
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

    if (bytes <= max_u64(voter_bytes(m), o->fitting_bytes)) {
        return true;
    }
    const bool is_learner = votes_nowhere(m);
    if (is_bound(m, is_learner) && !account_reserve_below(&m->account, 0, ceiling(m, is_learner))) {
        note(m, true);
        return false;
    }
    o->fitting_bytes = bytes + UNMEASURED_BYTES;
    return true;
}

/* A learner installs a snapshot if it can then go on, or if a voter of its size could hold the data. Otherwise any data
 * that fits is loaded. At a start, the node does not know yet whether it votes. */
bool outgrown_can_load(void *ctx, bool is_start)
{
    struct node_memory *m = ctx;
    const bool is_learner = !is_start && votes_nowhere(m);
    const uint64_t most = is_learner ? max_u64(ceiling(m, true) + READER_BYTES, voter_bytes(m) + TRANSFER_BYTES)
                                     : saturating_sub(m->budget.bytes, LOAD_MARGIN_BYTES);

    return !is_bound(m, is_learner) || account_reserve_below(&m->account, 0, most);
}

void outgrown_tick(struct node_memory *m)
{
    struct outgrown *o = &m->buffers.outgrown;
    bool is_outgrown = votes_nowhere(m) && is_bound(m, true) && data_bytes(m) > voter_bytes(m);

    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct replica *replica = group_replica(node_group(m->node, i));
        struct replica_info info;

        replica_info(replica, &info);
        is_outgrown = is_outgrown || info.snapshot_is_too_large || (o->is_outgrown && replica_lacks_dataset(replica));
    }
    o->fitting_bytes = 0;
    note(m, is_outgrown || !outgrown_can_apply(m));
}
