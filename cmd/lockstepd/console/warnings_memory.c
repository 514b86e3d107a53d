/* Warnings of data that nears maxmemory or `database-limits`, and can't be evicted, and of indexes that don't fit. */
#include "cmd/lockstepd/console/finder.h"

static bool has_tiering(const struct cluster_state *facts)
{
    bool has = false;

    for (const struct state_node *node = facts->nodes; node < facts->nodes + facts->n_nodes; node++) {
        const uint64_t bytes = node->has_metrics ? node->readings[NODE_METRIC_TIER_CAPACITY] : 0;
        has = has || (bytes != 0 && bytes != NODE_METRIC_UNKNOWN);
    }
    return has;
}

static void check_maxmemory(struct finder *f, const struct state_group *group)
{
    const unsigned used = percent(group->evicts ? group->protected_bytes : group->memory, group->memory_max);

    if (used < FULL_PERCENT) {
        return;
    }
    struct warning *w = add(f, used >= 100 ? WARNING_CRITICAL : WARNING_NORMAL, "memory", 0);
    w->hurts = used >= 100;
    title(w, used >= 100 ? "The memory%s is full: writes that add data fail." : "The memory%s is nearly full.",
          of_group(f->facts, group).text);
    explain(w,
            "The data%s takes %u %% of maxmemory. At 100 %%, clients get -OOM for writes that add data. Reads and "
            "deletions always work.",
            group->evicts ? " outside evict-databases" : "", used);
    step(w, "Delete keys, or raise the limit if the nodes have the memory.", NULL,
         "lockstep cli %s CONFIG SET maxmemory BYTES", f->addresses);
    if (has_tiering(f->facts)) {
        step(w, "Cold values count, too. If tier_cold_bytes is near tier_capacity_bytes, raise tier-size.", NULL,
             "lockstep cli %s INFO tiering", f->addresses);
    }
    if (!group->evicts) {
        step(w, "Or let the cluster evict the least recently used keys.", NULL,
             "lockstep cli %s CONFIG SET maxmemory-policy allkeys-lru", f->addresses);
    }
}

/* A cache is always at its limit, and that is no fault. */
static void check_database(struct finder *f, const struct state_group *group, unsigned number)
{
    const struct store_database *database = &group->databases[number];
    const uint64_t limit = f->facts->database_rules.limit_bytes[number];
    const unsigned used = percent(database->bytes, limit);

    if (used < FULL_PERCENT || database->evictable_keys > 0) {
        return;
    }
    const bool is_full = database->bytes > limit;
    struct warning *w = add(f, is_full ? WARNING_CRITICAL : WARNING_NORMAL, "database-limit", 0);
    w->hurts = is_full;
    title(w, is_full ? "Database %u%s is full: writes that add to it fail." : "Database %u%s is near its limit.",
          number, of_group(f->facts, group).text);
    explain(w,
            "It has %u %% of its limit, and none of its keys can be evicted. Above the limit, clients get -OOM for "
            "writes that add to it. Other databases are not affected.",
            used);
    step(w, "Delete keys there, or raise its limit. The option lists the limits of all databases, so read it first.",
         NULL, "lockstep cli %s CONFIG GET database-limits", f->addresses);
    step(w, "", NULL, "lockstep cli %s CONFIG SET database-limits LIMITS", f->addresses);
}

void finder_check_indexes(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if ((troubles & TROUBLE_INDEX) == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "search-index", node->id);
    w->hurts = true;
    title(w, "A search index does not fit into the memory of node %s.", node->name.text);
    explain(w, "Its queries get -OOM there. The node builds it again when there is room.");
    service_step(f, w, "Its log names the index.", node->host,
                 "journalctl -u lockstepd | grep 'the index' | tail -n 3");
    step(w, "Delete keys, drop an index, or raise the limit if the nodes have the memory.", NULL,
         "lockstep cli %s CONFIG SET maxmemory BYTES", f->addresses);
}

void finder_check_memory(struct finder *f, const struct state_group *group)
{
    check_maxmemory(f, group);
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        check_database(f, group, i);
    }
}
