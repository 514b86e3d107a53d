/* Logs which limit for data is in force, and why. */
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"

static void log_own_limit(const struct node_memory *m, bool exceeds, unsigned long long limit_mb,
                          unsigned long long safe_mb)
{
    const unsigned long long memory_mb = m->budget.bytes >> 20;

    if (exceeds) {
        node_log(
            m->node, 1,
            "maxmemory is %llu MB, but only %llu MB are safe: this process may use %llu MB of memory (%s), and needs "
            "room beside its data. Large requests may be refused above that, and writes get -OOM before the memory "
            "runs out",
            limit_mb, safe_mb, memory_mb, m->budget.from);
    } else {
        node_log(m->node, 2,
                 "maxmemory is %llu MB: this process may use %llu MB of memory (%s), and writes that add data beyond "
                 "the limit get -OOM",
                 limit_mb, memory_mb, m->budget.from);
    }
}

static void log_member_limit(const struct node_memory *m, bool exceeds, unsigned long long limit_mb,
                             unsigned long long safe_mb)
{
    const unsigned long long id = m->least.bound.id;

    if (exceeds) {
        node_log(m->node, 1,
                 "maxmemory is %llu MB, but node %llu can only hold %llu MB safely. Above that it may stop applying "
                 "the log: lower maxmemory, or give node %llu more memory",
                 limit_mb, id, safe_mb, id);
    } else {
        node_log(m->node, 2,
                 "maxmemory is %llu MB, because node %llu may use less memory than the other nodes. Writes that add "
                 "data beyond the limit get -OOM",
                 limit_mb, id);
    }
}

/* With tiering the limit changes with the data, so only this node's own bounds are logged, once. */
static void log_tiered_limit(struct node_memory *m)
{
    const uint64_t bytes = m->members.own.bytes * m->budget.n_groups;

    if (m->told_limit != bytes && m->tiering.capacity_bytes != 0) {
        m->told_limit = bytes;
        node_log(
            m->node, 2,
            "this node holds %llu MB of data in memory, and %llu MB of cold values in tier-dir: this process may use "
            "%llu MB of memory (%s). Writes that add more than a voter can hold get -OOM",
            (unsigned long long)bytes >> 20, (unsigned long long)m->tiering.capacity_bytes >> 20,
            (unsigned long long)m->budget.bytes >> 20, m->budget.from);
    }
}

void node_memory_log_limit(struct node_memory *m)
{
    const struct config *config = node_config(m->node);
    const uint64_t safe = config->maxmemory_safe;
    const uint64_t given = config_group_maxmemory(config, safe);
    const uint64_t limit = given != 0 ? given : m->is_shared ? safe * m->budget.n_groups : safe;
    const bool exceeds = given > safe;

    if (m->least.bound.tier_bytes != 0 || config->tier != NULL) {
        log_tiered_limit(m);
        return;
    }
    if (limit == m->told_limit && (!exceeds || m->least.bound.id == m->told_least)) {
        return;
    }
    m->told_limit = limit;
    m->told_least = m->least.bound.id;
    const bool is_due_to_other = m->least.bound.id != config->id && (exceeds || given == 0);
    (is_due_to_other ? log_member_limit : log_own_limit)(m, exceeds, limit >> 20, safe >> 20);
}
