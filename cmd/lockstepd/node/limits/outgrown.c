#include "cmd/lockstepd/node/limits/outgrown.h"

#include "base/number.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"
#include "consensus/snapshot/file/snapshot.h"

/* With less than this left, a node warns. With less than the second, it lets its data grow no further. */
#define WARNING_MARGIN_BYTES ((uint64_t)8 * 1024 * 1024)
#define LAST_MARGIN_BYTES ((uint64_t)4 * 1024 * 1024)
/* The margin of a node that has no better choice than to go on: a leader without a successor, or one that starts. */
#define LEAST_MARGIN_BYTES ((uint64_t)1024 * 1024)
/* A fetched snapshot must leave room for the log's tail, and for deletions, which take memory before they free any. */
#define INSTALL_MARGIN_BYTES ((uint64_t)10 * 1024 * 1024)
/* A learner stops earlier, since its data may grow as fast as a larger leader takes writes. */
#define LEARNER_MARGIN_BYTES ((uint64_t)20 * 1024 * 1024)
/* The data may grow by so much between two measurements, and reading an entry of the second size needs none. */
#define UNMEASURED_BYTES ((uint64_t)256 * 1024)
#define UNMEASURED_READ_BYTES (LAST_MARGIN_BYTES / 2)
/* An entry grows by less than this from one pause point to the next. It is measured at least at every STEPS_MAX-th. */
#define STEP_BYTES ((uint64_t)4 * 1024 * 1024)
#define STEPS_MAX 64u
/* An entry waits this long for memory. Then it goes on, since only an entry that has ended a node can be dropped. */
#define WAIT_MS 10000u

/* True if the limit of the data takes no account of this node's memory, and no option overrules that memory. */
static bool is_bound_learner(const struct node_memory *m)
{
    bool votes = false;

    for (unsigned i = 0; i < node_groups(m->node) && !votes; i++) {
        votes = replica_is_voter(group_replica(node_group(m->node, i)));
    }
    return !votes && !node_memory_is_overcommitted(m);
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

/* Returns the memory up to which an outgrown learner applies entries. */
static uint64_t ceiling(const struct node_memory *m)
{
    return m->budget.bytes - min_u64(max_u64(m->budget.bytes / 16, LEARNER_MARGIN_BYTES), m->budget.bytes / 2);
}

/* True if the system would end this process before it has grown by `bytes`, even if it gives back all that it can. */
static bool is_killed_within(struct node_memory *m, uint64_t bytes)
{
    const uint64_t used = m->account.measure(m->account.ctx), left = machine_memory_left(&m->budget, used, "");

    return left < bytes && !account_reserve_below(&m->account, bytes, used + left);
}

static void note(struct node_memory *m, bool is_outgrown)
{
    if (is_outgrown && !m->buffers.outgrown.is_outgrown) {
        node_log(m->node, 1, "the data is too large for the memory of this node (%llu MB from %s): give it more",
                 (unsigned long long)(m->budget.bytes >> 20), m->budget.from);
    }
    m->buffers.outgrown.is_outgrown = is_outgrown;
}

/* A node that is short of memory goes on while its data does not grow, since the entries may be deletions. With
 * overcommit, no node may be able to apply a large entry. The last one tries, since only an entry that has ended it can
 * be dropped. */
bool outgrown_can_apply(struct node_memory *m, uint64_t entry_bytes, bool is_in_memory, bool is_last)
{
    struct outgrown *o = &m->buffers.outgrown;
    const uint64_t bytes = data_bytes(m);

    o->step_bytes = max_u64(o->step_bytes, o->last_bytes != 0 ? saturating_sub(bytes, o->last_bytes) : 0);
    o->last_bytes = bytes;
    const uint64_t margin =
        is_last ? min_u64(LEAST_MARGIN_BYTES + o->step_bytes, LAST_MARGIN_BYTES) : LAST_MARGIN_BYTES;
    entry_bytes = is_last && node_memory_is_overcommitted(m) ? 0 : entry_bytes;
    if (bytes <= voter_bytes(m) ||
        (bytes <= o->fitting_bytes + UNMEASURED_BYTES && (is_in_memory || entry_bytes <= UNMEASURED_READ_BYTES))) {
        return true;
    }
    if ((is_bound_learner(m) && !account_reserve_below(&m->account, 0, ceiling(m))) ||
        is_killed_within(m, margin + entry_bytes)) {
        note(m, true);
        return false;
    }
    o->fitting_bytes = bytes;
    return true;
}

bool outgrown_may_grow(void *ctx)
{
    struct node_memory *m = ctx;
    struct outgrown *o = &m->buffers.outgrown;

    if (o->steps > 0 && o->measured_ms == m->buffers.now_ms) {
        o->steps--;
        return true;
    }
    const uint64_t left = machine_memory_left(&m->budget, m->account.measure(m->account.ctx), "");
    if (m->buffers.now_ms > o->measured_ms + WAIT_MS / 10) {
        o->waits_since_ms = 0; /* that was another entry's wait */
    }
    o->measured_ms = m->buffers.now_ms;
    o->steps = 0;
    if (left >= LAST_MARGIN_BYTES || !is_killed_within(m, LAST_MARGIN_BYTES)) {
        o->steps = min_u64(saturating_sub(left, LAST_MARGIN_BYTES) / STEP_BYTES, STEPS_MAX);
        o->waits_since_ms = 0;
        return true;
    }
    o->waits_since_ms = o->waits_since_ms != 0 ? o->waits_since_ms : m->buffers.now_ms + 1;
    return m->buffers.now_ms >= o->waits_since_ms + WAIT_MS;
}

bool outgrown_can_buffer(void *ctx, uint64_t bytes, bool can_drop)
{
    struct node_memory *m = ctx;

    bytes = m->budget.counts_mappings ? SNAPSHOT_RECEIVER_BYTES : bytes; /* buffers count even if they stay empty */
    return (!can_drop && data_bytes(m) <= voter_bytes(m)) || !is_killed_within(m, LAST_MARGIN_BYTES + bytes);
}

/* A learner installs a snapshot if it can then go on, or if a voter of its size could hold the data. At a start, the
 * node does not know yet whether it votes, and has no other data to go on with. Under a ulimit it then loads until an
 * allocation fails. */
bool outgrown_can_load(void *ctx, bool is_start)
{
    struct node_memory *m = ctx;
    const uint64_t most = max_u64(ceiling(m) + LAST_MARGIN_BYTES, voter_bytes(m) + LEARNER_MARGIN_BYTES);
    /* Clients may leave only an eighth of a small node, which must not keep it from installing. */
    const uint64_t margin = m->budget.counts_mappings ? 0 : min_u64(INSTALL_MARGIN_BYTES, m->budget.bytes / 10);

    if (is_start) {
        return m->budget.counts_mappings || !is_killed_within(m, LEAST_MARGIN_BYTES);
    }
    return (!is_bound_learner(m) || account_reserve_below(&m->account, 0, most)) &&
           !is_killed_within(m, max_u64(margin, LAST_MARGIN_BYTES));
}

void outgrown_tick(struct node_memory *m)
{
    struct outgrown *o = &m->buffers.outgrown;
    const uint64_t bytes = data_bytes(m);
    bool is_outgrown = bytes > voter_bytes(m) && (is_bound_learner(m) || is_killed_within(m, WARNING_MARGIN_BYTES));

    if (o->waits_since_ms != 0 && m->buffers.now_ms - o->waits_since_ms + 1 < WAIT_MS / 5) {
        node_log(m->node, 2, "a write waits for memory that another group may be about to free");
    }
    o->fitting_bytes = is_outgrown ? min_u64(o->fitting_bytes, bytes) : bytes;
    for (unsigned i = 0; i < node_groups(m->node); i++) {
        struct replica *replica = group_replica(node_group(m->node, i));
        struct replica_info info;

        replica_info(replica, &info);
        is_outgrown = is_outgrown || info.snapshot_is_too_large ||
                      (o->is_outgrown && (replica_lacks_dataset(replica) || replica_declined_index(replica) != 0));
    }
    note(m, is_outgrown);
}
