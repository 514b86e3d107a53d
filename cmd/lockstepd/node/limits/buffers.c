#include "cmd/lockstepd/node/limits/buffers.h"

#include "base/number.h"
#include "base/swappable.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/limits/swap.h"
#include "cmd/lockstepd/node/limits/traffic.h"
#include "cmd/lockstepd/node/node.h"
#include "store/parts.h"

#define CHECK_MS 1000u
/* A leader sends a declined entry again within this time, unless its election timeout is unusually long. */
#define DECLINED_MS 10000u

static uint64_t used_bytes(struct node_memory *m)
{
    return m->account.measure(m->account.ctx);
}

/* Returns why a file takes as much of this node's limit as the heap does, or NULL. */
static const char *why_files_count(const struct node_memory *m)
{
    /* A process maps more than it uses. */
    const uint64_t mapped = 2 * m->budget.bytes + traffic_bytes_max(m->budget.n_groups);

    if (m->budget.address_bytes != 0 && m->budget.address_bytes < mapped) {
        return "ulimit -v counts mapped files, and ulimit -d would not";
    }
    return !m->budget.counts_mappings && swap_stats().is_in_memory ? "its data directory is in memory" : NULL;
}

static const char *why_not_swapped(const struct node_memory *m, uint64_t bytes)
{
    const char *why = why_files_count(m);

    return why != NULL ? why : swap_why_blocked(bytes);
}

/* A block stays on the heap only if as much stays free for each group. Each may soon add that much to its data, or to a
 * buffer that it has not filled yet. */
static enum swap_need swap_need_cb(void *ctx, uint64_t bytes)
{
    struct node_memory *m = ctx;
    const uint64_t used = used_bytes(m);

    if (why_files_count(m) != NULL || used + (m->budget.n_groups + 1) * bytes <= m->account.limit_bytes) {
        return SWAP_NEEDLESS;
    }
    return used + 2 * bytes > m->budget.bytes ? SWAP_NEEDED : SWAP_WANTED;
}

/* Returns the memory that the data may still take, which committed entries do without asking. */
static uint64_t data_growth(const struct node_memory *m)
{
    return saturating_sub(m->members.own.bytes * m->budget.n_groups, m->held_bytes);
}

/* Replies leave a sixteenth of the memory to what can't be refused. A node whose data leaves less still answers.
 *
 * A queue may stay for long, and it counts as calm memory meanwhile. So a queue that is larger than that sixteenth
 * leaves another one, beside the most data. */
static bool has_capacity_cb(void *ctx, uint64_t queued, uint64_t bytes)
{
    struct node_memory *m = ctx;
    const uint64_t spare = m->budget.bytes / 16;

    bytes += m->members.own.lacks_swap ? replica_windows_due_bytes(&m->windows) : 0; /* their data can't wait */
    if (queued > spare) {
        return account_reserve_below(&m->account, bytes + data_growth(m), m->budget.bytes - 2 * spare);
    }
    return account_reserve_below(&m->account, bytes, max_u64(m->budget.bytes - spare, node_memory_calm(m) + spare / 2));
}

/* --- Entries that can't be swapped -------------------------------------------------------------------------------- */

/* Returns NULL if `needed` more bytes keep the process within `most`, or if the copies of the entry can be swapped.
 * Otherwise it returns why they can't. */
static const char *why_declined(struct node_memory *m, uint64_t bytes, uint64_t needed, uint64_t most)
{
    const bool fits = used_bytes(m) + needed <= most;
    const char *why = fits ? NULL : why_not_swapped(m, TRAFFIC_COPIES * bytes);

    return why == NULL || account_reserve_below(&m->account, needed, most) ? NULL : why;
}

/* Records the result of why_declined. Returns true if the entry is taken. */
static bool note_entry(struct node_memory *m, uint64_t bytes, const char *why, bool blocks_commit)
{
    struct node_buffers *b = &m->buffers;

    if (why == NULL) {
        b->declined_bytes = bytes < b->declined_bytes ? b->declined_bytes : 0;
        return true;
    }
    if (b->declined_bytes == 0) {
        node_log(m->node, 1, "an entry of %llu MB does not fit into memory, and this node can't swap it (%s)",
                 (unsigned long long)(bytes >> 20), why);
    }
    b->declined_bytes = bytes;
    b->declined_until_ms = b->now_ms + DECLINED_MS;
    b->blocks_commit = blocks_commit;
    return false;
}

/* Leaders may have taken an entry while this node could swap, or before it joined, and they don't know what its clients
 * hold. The frame is one copy, and in memory already. The data usually takes its place, which the node counts on only
 * if a commit may depend on it. An entry that is stored can't be declined any more. So until the node has applied the
 * earlier ones, it takes only an entry that would fit beside the most data, and beside another copy of those. */
static bool can_store_cb(void *ctx, uint64_t bytes, enum replica_arrival arrival)
{
    struct node_memory *m = ctx;

    if (bytes < SWAPPABLE_BYTES_MIN) {
        return true;
    }
    const uint64_t needed = (TRAFFIC_COPIES - (arrival == REPLICA_UNCOMMITTED ? 2 : 1)) * bytes;
    const uint64_t most = traffic_ceiling(&m->account);
    if (arrival == REPLICA_COMMITTED_AHEAD) {
        return why_declined(m, bytes, needed + data_growth(m) + replica_windows_due_bytes(&m->windows), most) == NULL;
    }
    return note_entry(m, bytes, why_declined(m, bytes, needed, most), arrival == REPLICA_UNCOMMITTED);
}

/* The parts of an entry are small, but they are joined in memory. They stay there while a snapshot is fetched instead,
 * so they leave the account's margin to that. */
static bool can_apply_cb(void *ctx, const void *data, size_t len, enum replica_applier applier)
{
    struct node_memory *m = ctx;
    const uint64_t bytes = data != NULL ? store_join_bytes(data, len) : 0;

    if (!outgrown_can_apply(m, max_u64(len, bytes), data != NULL, applier == REPLICA_APPLIES_AS_LAST)) {
        return false;
    }
    return applier != REPLICA_APPLIES_AS_FOLLOWER || bytes < SWAPPABLE_BYTES_MIN ||
           note_entry(m, bytes, why_declined(m, bytes, bytes, m->account.limit_bytes), false);
}

uint64_t node_buffers_left_for_clients(const struct node_memory *m)
{
    const uint64_t copies = m->buffers.blocks_commit ? (TRAFFIC_COPIES - 1) * m->buffers.declined_bytes : 0;
    const uint64_t left = saturating_sub(traffic_ceiling(&m->account), node_memory_calm(m) + copies);

    return copies == 0 || left == 0 ? 0 : max_u64(saturating_sub(left, m->account.waiting_bytes), left / 8);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void node_buffers_start(struct node_memory *m)
{
    swap_start(&(struct swap_config){node_config(m->node)->dir, swap_need_cb, has_capacity_cb, m});
    m->windows.can_store = can_store_cb;
    m->windows.can_apply = can_apply_cb;
    m->windows.can_buffer = outgrown_can_buffer;
    m->windows.can_load = outgrown_can_load;
    m->windows.ctx = m;
    m->account.may_grow = m->budget.n_groups > 1 ? outgrown_may_grow : NULL;
}

/* A node whose memory holds the largest entries of all groups at once does not count on files. */
void node_buffers_tick(struct node_memory *m, uint64_t now_ms)
{
    struct node_buffers *b = &m->buffers;

    b->now_ms = now_ms;
    b->declined_bytes = now_ms < b->declined_until_ms ? b->declined_bytes : 0;
    if (now_ms < b->check_ms) {
        return;
    }
    b->check_ms = now_ms + CHECK_MS;
    outgrown_tick(m);
    const uint64_t most = traffic_bytes_max(m->budget.n_groups);
    const bool is_small = m->members.own.bytes * m->budget.n_groups / TRAFFIC_PART < most;
    const char *why = is_small ? why_not_swapped(m, most) : NULL;

    if (why != NULL && !m->members.own.lacks_swap) {
        node_log(m->node, 2, "this node can't swap large entries (%s), so writes that it could not hold are refused",
                 why);
    }
    m->account.swaps = is_small && why == NULL;
    m->members.own.lacks_swap = why != NULL;
}
