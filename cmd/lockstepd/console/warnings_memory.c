/* Warnings of writes that are refused for memory, of data that nears a limit, and of indexes and entries that don't
 * fit. */
#include <inttypes.h>

#include "cmd/lockstepd/console/finder.h"
#include "cmd/lockstepd/errors/error_counts.h"

static bool has_tiering(const struct cluster_state *facts)
{
    bool has = false;

    for (const struct state_node *node = facts->nodes; node < facts->nodes + facts->n_nodes; node++) {
        const uint64_t bytes = node->has_metrics ? node->readings[NODE_METRIC_TIER_CAPACITY] : 0;
        has = has || (bytes != 0 && bytes != NODE_METRIC_UNKNOWN);
    }
    return has;
}

static unsigned refusals_of(const struct cluster_state *facts)
{
    unsigned refusals = 0;

    for (const struct state_node *node = facts->nodes; node < facts->nodes + facts->n_nodes; node++) {
        const uint64_t troubles = node->has_metrics ? node->readings[NODE_METRIC_TROUBLES] : 0;
        refusals |= troubles != NODE_METRIC_UNKNOWN ? (unsigned)(troubles >> TROUBLE_REFUSALS_SHIFT) : 0;
    }
    return refusals;
}

void finder_raise_maxmemory(const struct finder *f, struct warning *w)
{
    if (f->facts->maxmemory == 0) {
        step(w, "Or give all nodes more memory: the limit follows the smallest one.", NULL, NULL);
        return;
    }
    step(w,
         f->facts->maxmemory < f->facts->maxmemory_safe
             ? "Or raise the limit to what is safe with the nodes' memory."
             : "Or give all nodes more memory first, and then let the limit follow it.",
         NULL, "lockstep cli %s CONFIG SET maxmemory 0", f->addresses);
}

static void advise_on_maxmemory(struct finder *f, struct warning *w)
{
    f->explained |= REFUSED_MAXMEMORY;
    step(w, "Delete keys. See where the data is:", NULL,
         is_sharded(f->facts) ? "lockstep shard status %s" : "lockstep cli %s INFO databases", f->addresses);
    finder_raise_maxmemory(f, w);
    if (has_tiering(f->facts)) {
        step(w,
             "If tier_cold_bytes is near tier_capacity_bytes, raise tier-size. Names, values below 256 bytes and large "
             "collections need memory instead.",
             NULL, "lockstep cli %s INFO tiering", f->addresses);
    }
    if (!f->facts->evicts_all_keys && f->facts->database_rules.protected_databases == 0) {
        step(w, "Or, if any key may be lost, let the cluster evict the least recently used ones.", NULL,
             "lockstep cli %s CONFIG SET maxmemory-policy allkeys-lru", f->addresses);
    }
}

static void advise_on_database(struct finder *f, struct warning *w, unsigned number)
{
    f->explained |= 1u << number;
    step(w, "Delete keys there, or raise its limit. The option lists the limits of all databases, so read it first.",
         NULL, "lockstep cli %s CONFIG GET database-limits", f->addresses);
    step(w, "", NULL, "lockstep cli %s CONFIG SET database-limits LIMITS", f->addresses);
}

static void check_maxmemory(struct finder *f, const struct state_group *group)
{
    const unsigned used = percent(group->evicts ? group->protected_bytes : group->memory, group->memory_max);

    if (used < FULL_PERCENT) {
        return;
    }
    struct warning *w = add(f, used >= 100 ? WARNING_CRITICAL : WARNING_NORMAL, "memory", 0);
    w->hurts = used >= 100;
    title(w,
          used >= 100                                        ? "The memory%s is full: writes that add data fail."
          : (refusals_of(f->facts) & REFUSED_MAXMEMORY) != 0 ? "The memory%s is nearly full, and writes were refused."
                                                             : "The memory%s is nearly full.",
          of_group(f->facts, group).text);
    explain(w,
            "The data%s takes %u %% of maxmemory. At 100 %%, clients get -OOM for writes that add data. Reads and "
            "deletions always work.",
            group->evicts ? " outside evict-databases" : "", used);
    advise_on_maxmemory(f, w);
}

/* Warns of a database near its limit, unless it has evictable keys: a cache is always at its limit. */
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
    advise_on_database(f, w, number);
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
                 "journalctl -t lockstepd | grep 'the index' | tail -n 3");
    step(w, "Delete keys, or drop an index.", NULL, NULL);
    finder_raise_maxmemory(f, w);
}

static void warn_of_small_node(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_NORMAL, "node-memory", node->id);

    title(w, "The data is too large for the memory of node %s.", node->name.text);
    explain(w, "Before its memory runs out, it stops applying the log, and forwards reads until a snapshot fits. Send "
               "its clients to other nodes. If no voter can hold the data, requests are refused.");
    step(w,
         "Give it as much memory as the other nodes have, or delete keys until the data fits. It tries again "
         "whenever the data has shrunk by a sixteenth.",
         NULL, NULL);
}

void finder_check_entries(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if ((troubles & TROUBLE_OUTGROWN) != 0) {
        warn_of_small_node(f, node);
    }
    if ((troubles & TROUBLE_DECLINES) == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "entry-memory", node->id);
    title(w, "A log entry does not fit into the memory of node %s.", node->name.text);
    explain(w, "The node can't swap the entry to its disk, and lags. It takes a snapshot instead once the entry is "
               "committed. Writes that need this node for their majority wait.");
    service_step(f, w, "Its log says why it can't swap.", node->host,
                 "journalctl -t lockstepd | grep swap | tail -n 3");
    step(w, "Remove that cause, or give the node more memory.", NULL, NULL);
}

void finder_check_memory(struct finder *f, const struct state_group *group)
{
    f->explained |= group->ledgers.is_full ? REFUSED_MAXMEMORY : 0u;
    check_maxmemory(f, group);
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        check_database(f, group, i);
    }
}

/* An explicit maxmemory limits each group, so a value that was safe no longer is once groups are added. */
void finder_check_overbooking(struct finder *f)
{
    const struct cluster_state *facts = f->facts;

    if (facts->n_groups < 2 || !facts->overcommits || facts->maxmemory <= facts->group_bytes_safe ||
        has_tiering(facts)) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "memory-overbooked", 0);
    title(w, "The groups may together take more memory than the nodes have.");
    explain(w,
            "maxmemory limits each of the %u groups to %" PRIu64 " MiB, and only %" PRIu64
            " MiB for each are safe. If they fill up, little memory is left for clients, and while regions are cut off "
            "from each other, they can take more data than fits, which can stop nodes.",
            facts->n_groups, facts->maxmemory >> 20, facts->group_bytes_safe >> 20);
    step(w, "Let the groups share the memory. Each can still grow towards maxmemory while the others leave it free.",
         NULL, "lockstep cli %s CONFIG SET maxmemory-overcommit no", f->addresses);
}

static void warn_of_scripts(struct finder *f)
{
    struct warning *w = add(f, WARNING_NORMAL, "script-cache", 0);

    title(w, "The script cache is full: scripts were refused.");
    explain(w, "Loaded scripts stay until they are flushed, and share 16 MiB with functions and index definitions. If "
               "a user that is limited to databases has filled them, the others can go on.");
    step(w, "Fix the client that loads ever new scripts. It should pass values as arguments, not in the text.", NULL,
         NULL);
    step(w, "Then empty the cache. Clients get -NOSCRIPT, and load their scripts again.", NULL,
         "lockstep cli %s SCRIPT FLUSH", f->addresses);
}

static void warn_of_buffers(struct finder *f)
{
    struct warning *w = add(f, WARNING_NORMAL, "memory", 0);

    title(w, "Requests were refused for lack of memory for buffers.");
    explain(w,
            "Clients got -TRYAGAIN in the last 10 seconds. The copies of a request or of its reply did not fit beside "
            "the data. A small voter that can't swap bounds the size of all writes, and logs why it can't.");
    step(w, "Send smaller requests, or fewer large ones at a time.", NULL, NULL);
    step(w, "Or give the smallest nodes more memory, and don't let the data grow into all of it.", NULL,
         "lockstep cli %s CONFIG SET maxmemory SIZE", f->addresses);
}

/* One oversized request is enough for these warnings, so they are not critical. The client's node counts a refusal,
 * and does not know which shard it came from. */
void finder_check_refusals(struct finder *f)
{
    const unsigned refusals = refusals_of(f->facts) & ~f->explained;

    if ((refusals & REFUSED_SCRIPTS) != 0) {
        warn_of_scripts(f);
    }
    if (((refusals | f->explained) & (REFUSED_BUFFERS | REFUSED_MAXMEMORY)) == REFUSED_BUFFERS) {
        warn_of_buffers(f); /* at most one warning has the code "memory" */
    }
    for (unsigned left = refusals & ~(unsigned)(REFUSED_SCRIPTS | REFUSED_BUFFERS); left != 0; left &= left - 1) {
        const unsigned bit = (unsigned)__builtin_ctz(left);
        struct warning *w = add(f, WARNING_NORMAL, bit < STORE_DATABASES ? "database-limit" : "memory", 0);
        explain(w,
                "Clients%s got -OOM in the last 10 seconds. A request was too large, or too little can be evicted. "
                "Eviction spares ledgers, locks, databases outside evict-databases, and under a volatile policy the "
                "keys without a TTL.",
                of_group(f->facts, NULL).text);
        if (bit < STORE_DATABASES) {
            title(w, "Writes were refused at the limit of database %u.", bit);
            advise_on_database(f, w, bit);
        } else if (1u << bit == REFUSED_IDMP) {
            title(w, "Writes with IDMP were refused for lack of memory.");
            explain(w, "The replies that IDMP keeps may take a quarter of maxmemory, and stay until they expire. If "
                       "some users are limited to databases, a database with few replies is not refused.");
            step(w, "Let clients give IDMP a shorter time (EX).", NULL, NULL);
            finder_raise_maxmemory(f, w);
        } else {
            title(w, "Writes were refused for lack of memory.");
            advise_on_maxmemory(f, w);
        }
    }
}
