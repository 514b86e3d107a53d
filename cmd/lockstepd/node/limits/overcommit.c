#include "cmd/lockstepd/node/limits/overcommit.h"

#include "base/number.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"

/* The data leaves a sixteenth of the budget, but at least this, up to a quarter. That is well above the margin at which
 * a follower of the same size would stop applying (outgrown.c). */
#define MARGIN_BYTES ((uint64_t)16 * 1024 * 1024)
/* The part of the margin that writes above the limit may take. */
#define GRACE_PART 4u
/* A group that keeps its size needs this much for the node's own entries. */
#define IDLE_GROUP_BYTES ((uint64_t)64 * 1024)

/* Buffers that will be freed keep the data from growing, but no key is evicted for them. The memory of deleted values
 * counts as free: a large write takes it over, or waits for it. A snapshot that still keeps it gives way. */
struct overcommit overcommit_measure(const struct node_memory *m, struct overcommit_data data, uint64_t safe_bytes)
{
    const uint64_t margin = max_u64(m->budget.bytes / 16, min_u64(MARGIN_BYTES, m->budget.bytes / 4));
    const uint64_t used = m->account.measure(m->account.ctx);
    const uint64_t garbage = min_u64(data.garbage_bytes, saturating_sub(used, m->held_bytes + margin));
    const uint64_t left = min_u64(machine_memory_left(&m->budget, used, ""), INT64_MAX / 4) + garbage;
    const uint64_t lacking = saturating_sub(margin, left + m->account.used_bytes - node_memory_calm(m));
    const uint64_t held = m->held_bytes + data.cold_bytes;
    const uint64_t real = saturating_sub(held + saturating_sub(left, margin), lacking);
    /* Copies of a collection share their memory only until they change, or until a snapshot is loaded. */
    const uint64_t live = max_u64(saturating_sub(held, data.deleted_bytes), data.resident_bytes);
    const uint64_t overhead = saturating_sub(live, data.logical_bytes);
    const uint64_t fits = memory_budget_fitting(real, data.logical_bytes, overhead);
    const uint64_t most = max_u64(fits, safe_bytes), grace = margin / GRACE_PART;

    return (struct overcommit){.logical_bytes = data.logical_bytes,
                               .logical_max = most,
                               .grace_bytes = grace,
                               .resident_max = data.resident_bytes + saturating_sub(most + grace, data.logical_bytes),
                               .extra_bytes = saturating_sub(used + left - garbage, m->budget.bytes),
                               .includes_work = account_has_running_work(&m->account)};
}

/* A group may take all that is free: an equal part would refuse large writes that the operator's limit allows. Only
 * groups above an equal share of the default limit make up for what is lacking. */
uint64_t overcommit_group_most(const struct node_memory *m, unsigned i, uint64_t all_bytes)
{
    const struct group_memory *g = &m->groups[i];
    const uint64_t own = g->logical_bytes;
    const uint64_t share = node_config(m->node)->maxmemory_default / m->budget.n_groups;
    const uint64_t kept = min_u64(min_u64(own + IDLE_GROUP_BYTES, g->limit_bytes), share);

    return max_u64(memory_budget_fitting(m->overcommit.logical_max, own, all_bytes - own), max_u64(kept, 1));
}
