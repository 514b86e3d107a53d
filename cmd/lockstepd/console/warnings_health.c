/* The warnings of half-broken nodes and links. They only report the judgement of consensus/health/. */
#include "cmd/lockstepd/console/finder.h"
#include "consensus/health/classify.h"

#define BEHIND_MS 5000u

static void explain_leadership(struct warning *w, const char *finding)
{
    explain(w, "%s Unless hand-over-when-slow is off or an operator has chosen it, such a node does not keep leading.",
            finding);
}

static void warn_of_hung_disk(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_CRITICAL, "hung-disk", node->id);

    title(w, "The disk of node %s hangs.", node->name.text);
    explain(w,
            "It has finished no write for %s, and has stored the log up to entry %" PRIu64
            ". The node does not count for a majority, as if it were down.",
            span_of(node->health.metrics.stall_ms / 1000).text, node->health.metrics.durable);
    step(w, "See what the kernel reports. When the disk works again, the node catches up by itself.", node->host,
         "dmesg | tail -n 20");
    finder_replace_node(f, node, w, "If the disk is lost, stop the node and replace it.");
}

static void warn_of_slowness(struct finder *f, const struct state_node *node, enum health health)
{
    const struct health_metrics *metrics = &node->health.metrics;
    struct warning *w = add(f, WARNING_NORMAL, health_name(health), node->id);
    char finding[160];

    if (health == HEALTH_SLOW_DISK) {
        title(w, "The disk of node %s is slow.", node->name.text);
        (void)snprintf(finding, sizeof finding, "A write to its log takes %u ms.", metrics->write_us / 1000);
        step(w, "See what else uses the disk.", node->host, "iostat -x 1 3");
    } else if (health == HEALTH_SLOW_CPU) {
        title(w, "Node %s gets too little CPU time.", node->name.text);
        (void)snprintf(finding, sizeof finding, "With work to do, it waits %u ms for a CPU.",
                       metrics->cpu_wait_us / 1000);
        step(w, "See what keeps the host busy. Also check the node's CPU limit, and whether the host swaps.",
             node->host, "top -b -n 1 | head -n 15");
    } else {
        title(w, "The network of node %s is much slower than that of the others.", node->name.text);
        (void)snprintf(finding, sizeof finding, "Its links are slow or lose packets, or it is far away.");
        step(w, "Look at the round trips and retransmissions of its connections.", node->host, "ss -ti");
    }
    explain_leadership(w, finding);
}

static void warn_of_lag(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_NORMAL, "behind", node->id);

    title(w, "Node %s lags by %s.", node->name.text, span_of(node->health.metrics.age_ms / 1000).text);
    explain(w,
            "It forwards reads to the leader, which takes longer. Its CPU or disk may be busy, or its network slow.");
    step(w, "See what keeps the host busy.", node->host, "top -b -n 1 | head -n 15");
}

static void warn_of_link(struct finder *f, const struct state_node *a, const struct state_node *b,
                         struct link_report link)
{
    const bool is_broken = link.health == LINK_BROKEN;
    struct warning *w = add(f, WARNING_NORMAL, is_broken ? "broken-link" : "slow-link", 0);

    title(w, "The link between the nodes %s and %s is %s.", a->name.text, b->name.text, is_broken ? "broken" : "slow");
    if (is_broken) {
        explain(w, "Both nodes run, and reach other nodes. While one of them leads, the clients of the other fail.");
    } else {
        explain(w, "A round trip takes %u ms. While one of them leads, the clients of the other wait.",
                link.rtt_us / 1000);
    }
    step(w, "Check routes and firewalls between the two hosts, in both directions.", a->host, "ping -c 10 %s", b->host);
}

/* Health is classified once a second, so a node that has just started still counts as unreachable when its first
 * metrics arrive. */
static bool has_one_way_links(const struct state_node *node)
{
    return node->health.health == HEALTH_UNREACHABLE && node->has_metrics && node->unreported_s < 2 &&
           node->readings[NODE_METRIC_UPTIME] >= STATE_DOWN_S;
}

/* Warns of a node that sends but receives nothing. A node that sends nothing has another warning. */
static void warn_of_one_way_links(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_NORMAL, "broken-link", node->id);

    title(w, "Node %s runs, but receives nothing from the other nodes.", node->name.text);
    explain(w, "Its clients fail, and it does not count for a majority.");
    step(w, "Check the firewall and the routes to its host.", node->host, "ss -tn");
}

static bool has_broken_link(const struct cluster_state *facts, const struct state_node *node)
{
    bool has = false;

    for (unsigned i = 0; i < facts->n_nodes; i++) {
        has = has || node->links[i].health == LINK_BROKEN;
    }
    return has;
}

/* Warns of a bad scratch disk. Returns true if that explains the node's health, which does not say which disk is
 * bad. */
static bool check_scratch_disk(struct finder *f, const struct state_node *node, bool is_slow)
{
    const uint64_t troubles = node->has_metrics ? node->readings[NODE_METRIC_TROUBLES] : NODE_METRIC_UNKNOWN;

    if (troubles == NODE_METRIC_UNKNOWN) {
        return false;
    }
    const uint64_t read_us = node->readings[NODE_METRIC_TIER_READ_US];
    const bool is_broken = (troubles & (TROUBLE_SCRATCH_FAILING | TROUBLE_SCRATCH_STALLED)) != 0;
    const bool is_cause = is_slow && read_us != NODE_METRIC_UNKNOWN && read_us > node->readings[NODE_METRIC_SYNC_US];
    const bool hangs = is_broken && node->health.health == HEALTH_HUNG_DISK;
    if (!is_broken && !is_cause && (troubles & TROUBLE_SCRATCH_FULL) == 0) {
        return false;
    }
    struct warning *w = add(f, hangs ? WARNING_CRITICAL : WARNING_NORMAL, "scratch-disk", node->id);
    step(w, "Find its directory.", NULL, "lockstep cli %s CONFIG GET tier-dir", flags_for(f->facts, node).text);
    if (is_broken) {
        title(w, "The scratch disk of node %s %s.", node->name.text,
              (troubles & TROUBLE_SCRATCH_FAILING) != 0 ? "fails writes" : "hangs");
        explain(w, "No data is lost: the log and the snapshots have all of it. After 5 seconds the node does not count "
                   "for a majority, until that disk works again.");
        step(w, "See what the kernel reports. If the disk is lost, restart the node with another tier-dir.", node->host,
             "dmesg | tail -n 20");
    } else if (is_cause) {
        title(w, "The scratch disk of node %s is slow.", node->name.text);
        explain(w, "A read of a cold value takes %" PRIu64 " ms. Tiering needs a local SSD.", read_us / 1000);
        step(w, "See what else uses that disk.", node->host, "iostat -x 1 3");
    } else {
        title(w, "The scratch disk of node %s is full.", node->name.text);
        explain(w, "It has no room for tier-size, so values stay in memory. When that is full, writes that add data "
                   "get -OOM, or keys are evicted.");
        step(w, "Free some space there. No restart is needed.", node->host, "df -h");
    }
    return hangs || is_cause;
}

void finder_check_health(struct finder *f, const struct state_node *node)
{
    const struct health_status *own = &node->health;
    const bool has_slow_disk = own->health == HEALTH_SLOW_DISK ||
                               (own->health == HEALTH_LAGGING && own->metrics.write_us / 1000 > HEALTH_LAG_MS);

    if (check_scratch_disk(f, node, has_slow_disk)) {
        /* the data disk is not to blame */
    } else if (own->health == HEALTH_HUNG_DISK) {
        warn_of_hung_disk(f, node);
    } else if (has_one_way_links(node)) {
        warn_of_one_way_links(f, node);
    } else if (health_is_slow(own->health)) {
        warn_of_slowness(f, node, own->health);
    } else if (has_slow_disk) {
        warn_of_slowness(f, node, HEALTH_SLOW_DISK);
    } else if (own->health == HEALTH_LAGGING && own->metrics.age_ms >= BEHIND_MS && own->metrics.age_ms != UINT32_MAX &&
               finder_has_leaders(f->facts) && !has_broken_link(f->facts, node)) {
        warn_of_lag(f, node);
    }
    for (unsigned i = (unsigned)(node - f->facts->nodes) + 1; i < f->facts->n_nodes; i++) {
        if (node->links[i].health > LINK_GOOD) {
            warn_of_link(f, node, &f->facts->nodes[i], node->links[i]);
        }
    }
}
