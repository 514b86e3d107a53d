#include "cmd/lockstepd/console/warnings.h"

#include "base/levels.h"
#include "base/text.h"
#include "cmd/lockstepd/console/finder.h"

/* The time without a leader that causes a warning. An election takes under a second, and commands wait for it. */
#define LEADERLESS_S 2u
#define UNREPORTED_S 5u
/* Fewer failures cause no warning, even if they are a large share of few requests. */
#define FAILURES_MIN 10u
#define CERTIFICATE_DAYS 14u
#define HOUR_S 3600u
#define CONSUMER_LAG_MS 600000u
#define MERGE_SKEW_MS 1000

const char *const warning_severities[WARNING_SEVERITIES] = {"critical", "warning"};

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* Adds the step that starts a new node. `flags` and `lines` name it, on a command line and in its file. The node
 * inherits the cluster's settings. */
static void join_step(const struct finder *f, struct warning *w, const char *text, const char *flags, const char *lines)
{
    const struct address_of seed = f->seed != NULL ? address_of(f->seed) : (struct address_of){"ANY-MEMBER"};
    char both[sizeof w->steps->text];

    (void)snprintf(both, sizeof both, "%s%s%s", text, text[0] != '\0' && f->facts->is_secured ? " " : "",
                   f->facts->is_secured ? "Add the options for TLS and the password that the other nodes have." : "");
    if (f->facts->launcher == LAUNCHER_SYSTEMD) {
        step(w, both, "the new host",
             "printf '%%s\\n' %s 'dir /var/lib/lockstep' 'bind HOST' 'join %s' >/etc/lockstep.conf && "
             "systemctl enable --now lockstepd",
             lines, seed.text);
    } else {
        step(w, both, "the new host", "lockstepd %s --dir node-%s --bind HOST --join %s", flags,
             cluster_state_name(f->facts->next_id, f->facts->shard).text, seed.text);
    }
}

/* Adds the steps that start a node and make it a voter. With a region, the node is promoted automatically. */
static void add_node(struct finder *f, struct warning *w, const char *text, unsigned port, const char *region)
{
    const struct state_name name = cluster_state_name(f->facts->next_id, f->facts->shard);
    char flags[48], lines[48];

    (void)snprintf(flags, sizeof flags, "--id %" PRIu64 " --port %u", f->facts->next_id, port);
    (void)snprintf(lines, sizeof lines, "'id %" PRIu64 "' 'port %u'", f->facts->next_id, port);
    join_step(f, w, text, flags, lines);
    step(w, "", NULL, "lockstep member %s add %s HOST:%u%s%s", f->addresses, name.text, port,
         region[0] != '\0' ? " " : "", region);
    if (region[0] == '\0') {
        step(w, "", NULL, "lockstep member %s promote %s", f->addresses, name.text);
    }
}

/* --- This node ---------------------------------------------------------------------------------------------------- */

static void check_self(struct finder *f)
{
    const struct cluster_state *facts = f->facts;
    struct warning *w;

    if (facts->is_removed) {
        w = add(f, WARNING_CRITICAL, "removed", 0);
        w->hurts = true;
        title(w, "%s was removed from the cluster.", this_node(facts).text);
        explain(w, "It serves no clients. A removed node can only come back under a new id, with an empty data "
                   "directory.");
        service_step(f, w, "Stop it.", "its host", "systemctl disable --now lockstepd");
    } else if (facts->refused_by > 0 && facts->groups[0].leader == 0) {
        w = add(f, WARNING_CRITICAL, "refused", facts->self != NULL ? facts->self->id : 0);
        w->hurts = true;
        title(w, "%s is refused by the other nodes.", this_node(facts).text);
        explain(w, "They say: %s", facts->refused_why);
    } else if (facts->is_claimed) {
        w = add(f, WARNING_CRITICAL, "refused", facts->id);
        w->hurts = true;
        title(w, "%s has no data, and belongs to no cluster.", this_node(facts).text);
        explain(w, "It serves no clients: %.390s.", facts->founding_why);
    } else if (facts->n_nodes == 0 && !facts->awaits_init && facts->groups[0].repair.state == REPAIR_NONE) {
        w = add(f, WARNING_NORMAL, "not-a-member", 0);
        title(w, "This node waits to be added to a cluster.");
        step(w, "Add it, with its own id and address.", NULL, "lockstep member --addr ANY-MEMBER add ID HOST:PORT");
    }
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

bool finder_has_leaders(const struct cluster_state *facts)
{
    bool all = true;

    for (unsigned g = 0; g < facts->n_groups; g++) {
        all = all && (facts->groups[g].leader != 0 || facts->groups[g].is_copy);
    }
    return all;
}

/* True if the node runs, and only its link to this node is broken. That has a warning of its own. */
static bool is_cut_off(const struct cluster_state *facts, const struct state_node *node)
{
    return facts->self != NULL && node->links[facts->self - facts->nodes].health == LINK_BROKEN;
}

/* Adds one step for each voter that is down. */
static void start_voters(const struct finder *f, const struct state_group *group, struct warning *w)
{
    const struct cluster_state *facts = f->facts;

    for (unsigned i = 0; i < facts->n_nodes; i++) {
        const struct state_node *node = &facts->nodes[i];
        if (group->votes[i] && !node->is_up && node->lost_data == LOST_DATA_NONE && !is_cut_off(facts, node)) {
            char text[120];
            (void)snprintf(text, sizeof text, "Start node %s, or repair its network.", node->name.text);
            start_step(f, w, text, node);
        }
    }
}

static void check_leader(struct finder *f, const struct state_group *group)
{
    const struct survival_of s = cluster_state_survival(f->facts, group);

    if (group->leader != 0 || group->leaderless_s < LEADERLESS_S || f->facts->is_removed || s.voters == 0) {
        return;
    }
    if (f->facts->awaits_init || f->facts->is_claimed) {
        return; /* starting nodes does not help */
    }
    if (group->is_copy && (s.up == 0 || group->is_retired)) {
        return; /* a partitioned region keeps serving its merge prefixes */
    }
    struct warning *w = add(f, WARNING_CRITICAL, "no-leader", 0);
    w->hurts = true;
    title(w, "Writes%s fail: there is no leader.", of_group(f->facts, group).text);
    if (finder_awaits_repair(f->facts, group)) {
        explain(w, "A node with a damaged log votes only for a node that has all that it may have acknowledged. The "
                   "repair may need every node, so start those that are down.");
    } else if (s.up < s.needed) {
        explain(w,
                "%s reaches %u of %u voting nodes, and a leader needs %u. Nothing is lost. Writes resume as soon "
                "as enough nodes are back.",
                this_node(f->facts).text, s.up, s.voters, s.needed);
        start_voters(f, group, w);
        if (group->home[0] != '\0') {
            step(w,
                 "Only if the region is lost for good, and what it had not sent may be lost: give its keys a new home.",
                 NULL, "lockstep region recover %s", f->addresses);
        } else if (is_sharded(f->facts)) {
            recover_shard_step(w);
        }
    } else {
        explain(w, "%s reaches %u of %u voting nodes, which is enough, but they elect no leader. Their logs say why.",
                this_node(f->facts).text, s.up, s.voters);
        service_step(f, w, "Read the log of each node.", "each host", "journalctl -t lockstepd -n 50");
    }
}

/* Warns if the group would lose its quorum with one failure, although all voters are up. Down nodes get their own
 * warning. */
static void check_fault_tolerance(struct finder *f, const struct state_group *group)
{
    const struct survival_of s = cluster_state_survival(f->facts, group);

    if (s.up < s.voters || s.next != SURVIVES_NOTHING || s.voters != 2 || f->facts->replaced_id != 0) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "no-spare", 0);
    title(w, "Writes%s stop when a node fails: only two nodes vote.", of_group(f->facts, group).text);
    if (f->facts->launcher == LAUNCHER_KUBERNETES) {
        step(w, "Add a third node, as docs/guides/kubernetes.md says.", NULL, NULL);
    } else {
        add_node(f, w, "Add a third node.", f->facts->nodes[0].port, group->home);
    }
}

static void check_dispute(struct finder *f, const struct state_group *group)
{
    if (!group->is_disputed) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "disputed", 0);
    w->hurts = true;
    title(w, "Reads%s fail: nodes hold different data, and no majority agrees.", of_group(f->facts, group).text);
    explain(w, "Start the nodes that are down, so that a majority can say which data is right.");
    step(w, "See which nodes differ.", NULL, "lockstep check %s", f->addresses);
}

static void check_recovery(struct finder *f, const struct state_group *group)
{
    if (!group->is_recovering) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "shard-recovering", 0);
    w->hurts = true;
    title(w, "The recovery%s is not finished.", of_group(f->facts, group).text);
    explain(w, "It serves no keys until it has reconciled its slots with the leaders of all other shards.");
    step(w, "See which shard is down, and start or recover that one.", NULL, "lockstep status %s", f->addresses);
}

static void check_locks(struct finder *f, const struct state_group *group)
{
    if (group->locked_slots == 0 || group->locked_s < STATE_DOWN_S || group->is_recovering) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "slots-locked", 0);
    w->hurts = true;
    title(w, "A transaction has locked %u slot%s%s for %s.", group->locked_slots, group->locked_slots > 1 ? "s" : "",
          of_group(f->facts, group).text, span_of(group->locked_s).text);
    explain(w, "Requests for their keys wait or fail until the leader of shard %s reports whether it has committed.",
            group->locked_by);
    step(w, "Start the nodes of that shard, or repair the network to them.", NULL, "lockstep status %s", f->addresses);
    recover_shard_step(w);
}

/* --- Merge prefixes ----------------------------------------------------------------------------------------------- */

static void check_merge_peer(struct finder *f, const struct state_merge_peer *peer)
{
    const char *own = f->facts->merge.name;
    struct warning *w;

    if (peer->state.missing_bytes > 0) {
        w = add(f, WARNING_NORMAL, "merge-memory", 0);
        title(w, "%s lacks the memory to merge the writes of %s.", own, peer->name);
        explain(w, "No write is lost, and the regions converge when there is room. Delete keys of merge prefixes in "
                   "each region, or raise maxmemory if the nodes have the memory.");
        step(w, "See the lag of all regions.", NULL, "lockstep region status %s", f->addresses);
    } else if (peer->state.lag_ms >= STATE_MERGE_LAG_MS) {
        w = add(f, WARNING_NORMAL, "merge-lag", 0);
        title(w, "%s lacks the writes of %s of the last %s.", own, peer->name, span_of(peer->state.lag_ms / 1000).text);
        if (peer->state.is_compared) {
            explain(w, "It is catching up: the resync is at %u %%.", peer->state.percent);
        } else {
            explain(w, "Clients go on writing merge prefixes. The regions converge when they reach each other again.");
        }
        step(w, "See the lag of all regions.", NULL, "lockstep region status %s", f->addresses);
    }
    if (imaxabs(peer->state.skew_ms) > MERGE_SKEW_MS) {
        w = add(f, WARNING_NORMAL, "merge-clock", 0);
        title(w, "The clock of %s is at least %s %s that of %s.", peer->name,
              span_of((uint64_t)imaxabs(peer->state.skew_ms) / 1000).text,
              peer->state.skew_ms > 0 ? "ahead of" : "behind", own);
        explain(w, "The regions still converge. But the one that is ahead wins conflicts, and sees keys expire early.");
        step(w, "Check on each host that the clock is synchronised.", "each host", "timedatectl timesync-status");
    }
}

static void check_merge(struct finder *f)
{
    const struct state_merge *merge = &f->facts->merge;

    for (unsigned i = 0; i < merge->n_peers; i++) {
        check_merge_peer(f, &merge->peers[i]);
    }
    if (merge->frozen_units > 0) {
        struct warning *w = add(f, WARNING_NORMAL, "frozen-shares", 0);
        title(w, "%" PRIu64 " units of bounded counters are frozen.", merge->frozen_units);
        explain(w, "They are the shares of a lost region, which may have spent some of them. Nobody can spend them.");
        step(w, "List them, then give them to another region or write them off.", NULL, "lockstep region thaw %s",
             f->addresses);
    }
}

/* --- Nodes -------------------------------------------------------------------------------------------------------- */

/* Explains what the loss of node `i` means for the group that is affected most. */
static void explain_loss(const struct cluster_state *facts, unsigned i, struct warning *w)
{
    const uint64_t silent_s = facts->nodes[i].silent_s;
    const struct state_group *worst = NULL;

    for (unsigned g = 0; g < facts->n_groups; g++) {
        const struct state_group *group = &facts->groups[g];
        if (group->votes[i] && cluster_state_survival(facts, group).next == SURVIVES_NOTHING) {
            worst = group;
        }
    }
    if (worst != NULL) {
        explain(w, "No answer for %s. If another node fails, writes%s stop.", span_of(silent_s).text,
                of_group(facts, worst).text);
    } else {
        explain(w, "No answer for %s. Any one of the others may fail, too.", span_of(silent_s).text);
    }
}

/* True if the warning about a missing leader has named this node. Without a leader, it can't be replaced anyway. */
static bool is_named(const struct cluster_state *facts, unsigned i)
{
    bool named = false;

    for (unsigned g = 0; g < facts->n_groups; g++) {
        const struct state_group *group = &facts->groups[g];
        named =
            named || (!group->is_copy && group->votes[i] && group->leader == 0 && group->leaderless_s >= LEADERLESS_S);
    }
    return named;
}

static bool has_spare(const struct cluster_state *facts, const char *region)
{
    for (unsigned i = 0; i < facts->n_spares; i++) {
        if (strcmp(facts->spares[i].region, region) == 0) {
            return true;
        }
    }
    return false;
}

void finder_replace_node(struct finder *f, const struct state_node *node, struct warning *w, const char *text)
{
    if (finder_needs_all_nodes(f->facts)) {
        step(w, "Don't replace it now: the repair of a damaged log may need its files.", NULL, NULL);
    } else if (f->facts->replaced_id == node->id) {
        step(w, "A new node is replacing it.", NULL, NULL);
    } else if (has_spare(f->facts, node->region)) {
        step(w, "A spare is waiting, and replaces a voter that stays down. To replace the node now:", NULL,
             "lockstep member %s replace %s", f->addresses, node->name.text);
    } else if (f->facts->launcher == LAUNCHER_KUBERNETES) {
        step(w, "If its volume is lost, replace the node, as docs/guides/kubernetes.md says.", NULL, NULL);
    } else if (node->place.pool_nodes != 0) {
        step(w,
             "A free node of the pool replaces a member that stays down. If no other host has one, add a host:", NULL,
             "lockstep host add HOST");
    } else if (f->facts->groups[0].level >= LEVEL_REPLACEMENT) {
        const char *blank = node->region[0] != '\0' ? " " : "";
        char flags[48], lines[48];
        (void)snprintf(flags, sizeof flags, "--spare 'HOST:%u%s%s'", node->port, blank, node->region);
        (void)snprintf(lines, sizeof lines, "'spare HOST:%u%s%s'", node->port, blank, node->region);
        join_step(f, w, text, flags, lines);
        step(w, "", NULL, "lockstep member %s replace %s", f->addresses, node->name.text);
    } else {
        step(w, text, NULL, "lockstep member %s remove %s", f->addresses, node->name.text);
        add_node(f, w, "", node->port, node->region);
    }
}

static void check_spares(struct finder *f)
{
    for (unsigned i = 0; i < f->facts->n_refused_spares; i++) {
        const struct refused_spare *spare = &f->facts->refused_spares[i];
        struct warning *w = add(f, WARNING_NORMAL, "spare-refused", 0);
        title(w, "The spare at %.100s:%u is not admitted.", spare->node.host, spare->node.port);
        explain(w, "It can't replace a node, because %s.", spare->why);
        step(w, "Correct that, or stop the spare. The cluster checks it again every second.", NULL, NULL);
    }
}

static void check_replacement(struct finder *f)
{
    const struct cluster_state *facts = f->facts;
    const struct state_name name = cluster_state_name(facts->replaced_id, facts->shard);

    if (facts->replaced_id == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "replacing", facts->replaced_id);
    title(w, "Node %s is being replaced.", name.text);
    if (facts->replacement_waits[0] != '\0') {
        explain(w, "Waiting: %s.", facts->replacement_waits);
    }
    step(w, "The leader finishes this by itself. To see the progress:", NULL, "lockstep status %s", f->addresses);
}

/* One of two nodes has come back without its data, and the other one refuses it. This node knows only its own links: if
 * there is no leader, or this node is the one without data, the other one may have the last copy. */
static void check_lost_data(struct finder *f, const struct state_node *node)
{
    const struct state_node *self = f->facts->self;
    const bool is_here = node->lost_data == LOST_DATA_HERE;

    if (node->lost_data == LOST_DATA_NONE || self == NULL) {
        return;
    }
    const struct state_node *lost = is_here ? self : node, *has = is_here ? node : self;
    const bool is_served = !is_here && f->facts->groups[0].leader != 0;
    struct warning *w = add(f, is_served ? WARNING_NORMAL : WARNING_CRITICAL, "data-lost", lost->id);
    title(w, "Node %s has come back without its data. Node %s refuses it.", lost->name.text, has->name.text);
    if (is_served) {
        explain(w, "It has forgotten its votes, and what it had acknowledged. So it can't come back under its old id.");
        finder_replace_node(f, lost, w, "Stop it, delete its data directory, and let it join under a new id.");
        return;
    }
    explain(w, "If most nodes have lost their data, node %s may have the last copy: don't remove it. %s",
            has->name.text,
            f->facts->groups[0].leader != 0 ? "The others have begun a new, empty cluster without it."
                                            : "Nodes without data begin no new cluster while it refuses them.");
    step(w, "If most voting nodes still have their data, start those, and then replace this node.", NULL,
         "lockstep member %s remove %s", flags_for(f->facts, has).text, lost->name.text);
    if (is_sharded(f->facts)) {
        recover_shard_step(w);
        return;
    }
    step(w,
         "Otherwise stop all nodes, and make a new cluster from the last copy. Its dry run says if that is only one of "
         "several shards.",
         has->host, "lockstep recover %s --to NEWDIR --id %" PRIu64 " --nodes %" PRIu64 "=%s%s%s",
         f->facts->launcher == LAUNCHER_SYSTEMD ? "/var/lib/lockstep" : "OLDDIR", has->id, has->id,
         address_of(has).text, has->region[0] != '\0' ? "/" : "", has->region);
}

static void check_down(struct finder *f, unsigned i)
{
    const struct state_node *node = &f->facts->nodes[i];

    if (node->is_up || node->silent_s < STATE_DOWN_S || node->lost_data != LOST_DATA_NONE || is_named(f->facts, i) ||
        is_cut_off(f->facts, node)) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "node-down", node->id);
    title(w, "Node %s does not answer.", node->name.text);
    explain_loss(f->facts, i, w);
    start_step(f, w, "If its host is there, start the node, or repair its network. It catches up by itself.", node);
    finder_replace_node(f, node, w, "If the host or its disk is lost, replace the node.");
}

static void check_data(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if (!node->differs && (troubles & TROUBLE_QUARANTINED) == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "quarantine", node->id);
    title(w, "The data of node %s differs from that of the majority.", node->name.text);
    explain(
        w, "The node answers no reads until it has copied the leader's data, which it does by itself. The cause may be "
           "faulty memory: test the machine.");
    step(w, "See its progress in the field rebuild.", NULL, "lockstep cli %s INFO lockstep",
         flags_for(f->facts, node).text);
}

static void check_mismatches(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if ((troubles & TROUBLE_MISMATCH) == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "effect-mismatch", node->id);
    title(w, "On node %s, a script or transaction gave other results than on its first run.", node->name.text);
    explain(w, "Some of its writes may have had no effect. This is a bug: report it, and check the keys.");
    service_step(f, w, "Its log names the entry.", node->host, "journalctl -t lockstepd | grep 'mismatch in'");
    step(w, "Then clear this warning.", NULL, "lockstep cli %s CONFIG RESETSTAT", flags_for(f->facts, node).text);
}

static void check_disk(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    const uint64_t free_bytes = node->readings[NODE_METRIC_DISK_FREE], total = node->readings[NODE_METRIC_DISK_TOTAL];
    const bool is_full = (troubles & TROUBLE_DISK_FULL) != 0;
    /* A large disk may be rather full, as long as there is room for some snapshots. */
    const uint64_t needed = 4 * node->readings[NODE_METRIC_MEMORY] + (1u << 30);

    if (!is_full && (free_bytes >= needed || percent(free_bytes, total) >= 100 - FULL_PERCENT)) {
        return;
    }
    struct warning *w = add(f, is_full ? WARNING_CRITICAL : WARNING_NORMAL, "disk", node->id);
    title(w, is_full ? "The disk of node %s is full." : "The disk of node %s is nearly full.", node->name.text);
    explain(w,
            "%" PRIu64
            " MiB are free. A node without disk space can't lead. If most nodes have none, writes that add data get "
            "-NOSPACE.",
            free_bytes >> 20);
    step(w, "See what takes the space, and free some. No restart is needed.", node->host,
         "df -h; du -xh / 2>/dev/null | sort -h | tail");
}

static void check_clock(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if ((troubles & TROUBLE_CLOCK) == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "clock", node->id);
    title(w, "Node %s sees clocks that run too fast or too slow.", node->name.text);
    explain(w, "Reads there are slower, and still right, until the clocks have agreed for 20 seconds.");
    step(w, "Check on each host that the clock is synchronised.", "each host", "timedatectl timesync-status");
}

static void check_certificate(struct finder *f, const struct state_node *node)
{
    const uint64_t end_s = node->readings[NODE_METRIC_CERTIFICATE_END], now_s = f->facts->now_s;
    const bool is_over = end_s <= now_s;

    if (end_s == 0 || end_s == NODE_METRIC_UNKNOWN || end_s > now_s + CERTIFICATE_DAYS * (uint64_t)DAY_S) {
        return;
    }
    struct warning *w = add(f, is_over ? WARNING_CRITICAL : WARNING_NORMAL, "certificate", node->id);
    if (is_over) {
        title(w, "The certificate of node %s has expired.", node->name.text);
        explain(w, "Clients and other nodes refuse new connections with it.");
    } else {
        title(w, "The certificate of node %s expires in %s.", node->name.text, span_of(end_s - now_s).text);
        explain(w, "After that, clients and other nodes refuse new connections with it.");
    }
    step(w, "Make a new one on the host that has the CA key, and copy it to the node.", NULL,
         "lockstep cert add ca %s %s", node->name.text, node->host);
    service_step(f, w, "The node reads it without a restart.", node->host, "systemctl reload 'lockstepd*'");
}

static void check_snapshots(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if ((troubles & TROUBLE_SNAPSHOTS) == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "snapshots", node->id);
    title(w, "Node %s can't write snapshots.", node->name.text);
    explain(w, "Its log grows on the disk until a snapshot succeeds. The node tries again by itself.");
    service_step(f, w, "Its log says why.", node->host, "journalctl -t lockstepd | grep 'no snapshot' | tail -n 3");
}

static void check_audit(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if ((troubles & TROUBLE_AUDIT) == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "audit-log", node->id);
    title(w, "Node %s can't write its audit log.", node->name.text);
    explain(w, "The lines wait in memory. When there are too many, or when the node stops, they are lost.");
    service_step(f, w, "Its log says why.", node->host, "journalctl -t lockstepd | grep 'audit log' | tail -n 3");
}

static void check_reporting(struct finder *f, const struct state_node *node)
{
    if (!node->is_up || node->unreported_s < UNREPORTED_S || is_cut_off(f->facts, node)) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "node-unknown", node->id);
    title(w, "The health of node %s is not known.", node->name.text);
    explain(w, "It is connected, but has sent no metrics for %s. It may hang.", span_of(node->unreported_s).text);
    step(w, "Ask it directly.", NULL, "lockstep cli %s INFO lockstep", flags_for(f->facts, node).text);
}

/* Warns of merge trouble that a node of another region reports, once for each kind. */
static void check_merging(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    const bool lacks_memory = (troubles & TROUBLE_MERGE_MEMORY) != 0;
    const char *code = lacks_memory ? "merge-memory" : "merge-lag";
    bool is_news = (lacks_memory || (troubles & TROUBLE_MERGE_LAG) != 0) && f->facts->self != NULL &&
                   strcmp(node->region, f->facts->self->region) != 0;

    for (unsigned i = 0; i < f->found->n && is_news; i++) {
        is_news = strcmp(f->found->at[i].code, code) != 0;
    }
    if (is_news) {
        struct warning *w = add(f, WARNING_NORMAL, code, 0);
        title(w, "Region %s lacks %s writes of another region.", node->region,
              lacks_memory ? "the memory to merge the" : "recent");
        step(w, "See the lag of all regions.", NULL, "lockstep region status %s", f->addresses);
    }
}

static void check_node(struct finder *f, unsigned i)
{
    const struct state_node *node = &f->facts->nodes[i];

    check_lost_data(f, node);
    check_down(f, i);
    finder_check_health(f, node);
    if (!node->has_metrics) {
        check_reporting(f, node);
        return;
    }
    const uint64_t troubles =
        node->readings[NODE_METRIC_TROUBLES] != NODE_METRIC_UNKNOWN ? node->readings[NODE_METRIC_TROUBLES] : 0;
    check_data(f, node, troubles);
    check_mismatches(f, node, troubles);
    check_disk(f, node, troubles);
    finder_check_damage(f, node);
    check_certificate(f, node);
    check_clock(f, node, troubles);
    check_snapshots(f, node, troubles);
    check_audit(f, node, troubles);
    finder_check_indexes(f, node, troubles);
    finder_check_entries(f, node, troubles);
    check_merging(f, node, troubles);
    finder_check_unfinished(f, node, troubles);
}

/* --- Ledgers ------------------------------------------------------------------------------------------------------ */

/* Adds a step whose command has the key between the two `words`. A truncated command might mean something else, so a
 * long one omits the address. */
static void ledger_step(const struct finder *f, struct warning *w, const char *text, const struct ledger_name *ledger,
                        const char *const words[2])
{
    char database[16] = "", command[3 * LEDGERS_NAME_BYTES];

    if (ledger->database != 0) {
        (void)snprintf(database, sizeof database, "-n %u ", ledger->database);
    }
    (void)snprintf(command, sizeof command, "%s%s %s%s%s", database, words[0], ledger->key,
                   *words[1] != '\0' ? " " : "", words[1]);
    const bool fits = sizeof "lockstep cli  " + strlen(f->addresses) + strlen(command) <= sizeof w->steps->command;
    step(w, text, NULL, "lockstep cli %s %s", fits ? f->addresses : "--addr NODE", command);
}

#define START_ARCHIVER "Start an archiver: lockstep-sync with --ledger, or lockstep ledger archive."

static void ledger_cure_steps(const struct finder *f, struct warning *w, const struct ledgers_report *r)
{
    if (r->largest_keeps) {
        ledger_step(f, w, "If it has no consumer, or one lags, start its archiver. Memory is then freed automatically.",
                    &r->largest, (const char *[]){"LEDGER.INFO", ""});
    }
    ledger_step(f, w,
                r->largest_keeps ? "Otherwise keep entries for a shorter time. A lower DEDUP frees tombstones, but is "
                                   "safe only with TIMEDIDS."
                                 : "Let it trim archived entries after some time. This works when memory is full.",
                &r->largest, (const char *[]){"LEDGER.CONFIG", "KEEP SECONDS"});
    if (!r->largest_keeps) {
        step(w, START_ARCHIVER " To discard old entries instead, add NOARCHIVE above.", NULL, NULL);
    }
    finder_raise_maxmemory(f, w);
}

/* True if the group's ledgers will soon be full. A trimmed journal grows and shrinks with the load, so its growth
 * predicts only the near future. A burst in a small ledger predicts nothing. */
static bool ledgers_are_filling(const struct state_group *group)
{
    const struct ledgers_report *r = &group->ledgers;
    const bool is_trimmed = r->largest_keeps && r->n_unarchived == 0 && r->lag_ms < CONSUMER_LAG_MS;

    if (r->count == 0 || r->full_s == LEDGERS_NEVER || r->bytes < r->room_bytes / 10) {
        return false;
    }
    return r->full_s < (is_trimmed ? HOUR_S : DAY_S) || (!is_trimmed && group->evicts && r->bytes >= r->room_bytes);
}

static void check_ledger_memory(struct finder *f, const struct state_group *group)
{
    const struct ledgers_report *r = &group->ledgers;
    struct warning *w;

    if (r->is_full) {
        w = add(f, WARNING_CRITICAL, "ledger-full", 0);
        w->hurts = true;
        title(w, "Ledgers have filled the memory%s: transfers and other writes fail.", of_group(f->facts, group).text);
    } else if (ledgers_are_filling(group)) {
        w = add(f, r->full_s < HOUR_S ? WARNING_CRITICAL : WARNING_NORMAL, "ledger-memory", 0);
        title(w, "At their present growth, ledgers fill the memory%s in %s.", of_group(f->facts, group).text,
              span_of(r->full_s).text);
    } else {
        return;
    }
    explain(w, "They take %u %% of maxmemory, and are never evicted%s. The largest is %s, with %" PRIu64 " MiB%s.",
            percent(r->bytes, group->memory_max), group->evicts ? ": other keys are evicted to make room for them" : "",
            r->largest.key, r->largest_bytes >> 20, r->largest_keeps ? "" : " and no KEEP");
    ledger_cure_steps(f, w, r);
}

static void check_ledger_consumers(struct finder *f, const struct ledgers_report *r)
{
    struct warning *w;

    if (r->n_suspended > 0) {
        w = add(f, WARNING_NORMAL, "ledger-suspended", 0);
        title(w, "The ledger %s is suspended: clients can't change it.", r->suspended.key);
        if (r->n_suspended > 1) {
            explain(w, "There are %" PRIu64 " such ledgers.", r->n_suspended);
        }
        step(w, "After a restore, replay its archive with lockstep ledger replay, which resumes it.", NULL, NULL);
        ledger_step(f, w, "Only if there is nothing to replay, resume it yourself.", &r->suspended,
                    (const char *[]){"LEDGER.CONFIG", "RESUME"});
    }
    if (r->lag_ms >= CONSUMER_LAG_MS) {
        w = add(f, WARNING_NORMAL, "ledger-lag", 0);
        title(w, "A consumer of the ledger %s lags by %s.", r->lagging.key, span_of(r->lag_ms / 1000).text);
        explain(w, "%s has not acknowledged %" PRIu64 " entries. They stay in memory until it does.", r->consumer,
                r->lag_entries);
        step(w, "Start its archiver. If that runs, its log says what is wrong.", NULL, NULL);
        ledger_step(f, w, "Only if it is gone for good, remove the consumer. Its archive will lack these entries.",
                    &r->lagging, (const char *[]){"LEDGER.CONSUMER DESTROY", r->consumer});
    }
    if (r->n_unarchived > 0) {
        w = add(f, WARNING_NORMAL, "ledger-unarchived", 0);
        title(w, "The ledger %s has KEEP but no consumer, so it is not trimmed.", r->unarchived.key);
        if (r->n_unarchived > 1) {
            explain(w, "There are %" PRIu64 " such ledgers.", r->n_unarchived);
        }
        step(w, START_ARCHIVER " If one runs, its log says what is wrong.", NULL, NULL);
        ledger_step(f, w, "Or let the ledger discard old entries for good.", &r->unarchived,
                    (const char *[]){"LEDGER.CONFIG", "NOARCHIVE"});
    }
}

/* Removes the ledger's name and the steps from a warning whose code begins with "ledger-". */
static void hide_ledger(struct warning *w)
{
    if (strcmp(w->code, "ledger-lag") == 0) {
        title(w, "A consumer of a ledger lags.");
    } else if (strcmp(w->code, "ledger-suspended") == 0) {
        title(w, "A ledger is suspended: clients can't change it.");
    } else if (strcmp(w->code, "ledger-unarchived") == 0) {
        title(w, "A ledger has KEEP but no consumer, so it is not trimmed.");
    } else if (strcmp(w->code, "ledger-full") != 0 && strcmp(w->code, "ledger-memory") != 0) {
        title(w, "A ledger needs attention."); /* from a shard with a later version */
    }
    explain(w, "Only a user who may read all keys sees the ledger's name, and what to do.");
    w->n_steps = 0;
}

void warnings_hide_keys(struct warnings *warnings)
{
    for (struct warning *w = warnings->at; w < warnings->at + warnings->n; w++) {
        if (text_starts_with(w->code, "ledger-")) {
            hide_ledger(w);
        } else if (strcmp(w->code, "stalled") == 0) {
            explain(w, "Only a user who may read all keys sees the request.");
        }
    }
}

/* --- Clients ------------------------------------------------------------------------------------------------------ */

/* Warns if many requests fail, unless a group has no leader, which has its own warning. */
static void check_failures(struct finder *f)
{
    const struct state_node *worst = NULL;
    uint64_t failed = 0, requests = 0;

    for (unsigned i = 0; i < f->facts->n_nodes; i++) {
        const struct state_node *node = &f->facts->nodes[i];
        failed += node->failed;
        requests += node->requests;
        worst = worst == NULL || node->failed > worst->failed ? node : worst;
    }
    if (failed < FAILURES_MIN || failed < requests / 100 || !finder_has_leaders(f->facts)) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "failures", 0);
    w->hurts = true;
    title(w, "%" PRIu64 " requests of clients have failed within 10 seconds.", failed);
    explain(w, "Most of them at node %s. The first word of an error says why.", worst->name.text);
    step(w, "See which errors clients get.", NULL, "lockstep cli %s INFO errorstats", flags_for(f->facts, worst).text);
}

/* --- Everything --------------------------------------------------------------------------------------------------- */

static void check_joining(struct finder *f)
{
    const char *name = f->facts->shard;

    if (!f->facts->is_outside || f->facts->is_outdated || f->seed == NULL) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "shard-outside", 0);
    w->hurts = true;
    title(w, "%s%s is not part of the cluster.", name[0] != '\0' ? "Shard " : "This shard", name);
    explain(w, "Its nodes serve no keys. Delete their data only if LOCKSTEP SHARD SELF replies that it was removed.");
    if (name[0] != '\0') {
        step(w, "It is still in the list of shards. Ask it why.", NULL, "lockstep cli %s LOCKSTEP SHARD SELF",
             f->addresses);
    } else {
        step(w, "To admit a new shard:", NULL, "lockstep shard --addr NODE-OF-THE-CLUSTER add NAME %s",
             address_of(f->seed).text);
    }
}

static bool is_checked(const struct cluster_state *facts)
{
    bool all = facts->self != NULL && finder_has_leaders(facts);

    for (unsigned i = 0; i < facts->n_nodes && all; i++) {
        all = facts->nodes[i].has_metrics && (facts->nodes[i].readings[NODE_METRIC_TROUBLES] & TROUBLE_LOADING) == 0;
    }
    return all;
}

static void find_address(struct finder *f)
{
    const struct state_node *node = f->facts->self;

    for (unsigned i = 0; i < f->facts->n_nodes && node == NULL; i++) {
        node = f->facts->nodes[i].is_up ? &f->facts->nodes[i] : NULL;
    }
    f->seed = node;
    if (node != NULL) {
        (void)snprintf(f->addresses, sizeof f->addresses, "%s", flags_for(f->facts, node).text);
    }
}

/* A stable sort by severity. */
static void sort(struct warnings *w)
{
    for (unsigned i = 1; i < w->n; i++) {
        for (unsigned k = i; k > 0 && w->at[k - 1].severity > w->at[k].severity; k--) {
            const struct warning moved = w->at[k];
            w->at[k] = w->at[k - 1];
            w->at[k - 1] = moved;
        }
    }
}

static void check_dormant_option(struct finder *f)
{
    if (f->facts->dormant_option == NULL || f->facts->self == NULL) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "dormant-option", f->facts->id);
    title(w, "The option %s of node %s is not in force.", f->facts->dormant_option, f->facts->self->name.text);
    explain(w, "Below feature level 11 the cluster can't store it, so other nodes ignore it, also when they lead.");
    step(w, "Upgrade all nodes, then raise the level.", NULL, "lockstep upgrade %s", f->addresses);
    step(w, "The leader then stores its own value, so set the option again.", NULL,
         "lockstep cli %s CONFIG SET %s VALUE", f->addresses, f->facts->dormant_option);
}

static void check_settings(struct finder *f)
{
    const struct config_difference *d = &f->facts->difference;

    if (d->option == NULL) {
        return;
    }
    const struct state_name name = cluster_state_name(d->node, f->facts->shard);
    struct warning *w = add(f, WARNING_NORMAL, "setting-differs", d->node);
    title(w, "%s is %s at node %s, but %s in the cluster.", d->option->name, d->value, name.text, d->wanted);
    explain(w, "Clients are served differently, depending on the node that they reach.%s",
            d->n_more > 0 ? " There are more such differences." : "");
    step(w,
         d->is_named ? "Remove the option from that node's configuration, or give a majority of the voters the same "
                       "value. Then restart the node."
                     : "Restart that node. If the difference stays, add the option to its configuration: its log tells "
                       "if it can't use the value.",
         NULL, NULL);
}

static void find(const struct cluster_state *facts, struct warnings *found, bool in_all_shards)
{
    struct finder f = {.facts = facts, .found = found};

    found->n = 0;
    found->is_checked = is_checked(facts);
    memset(found->counts, 0, sizeof found->counts);
    memset(found->kind_counts, 0, sizeof found->kind_counts);
    find_address(&f);
    finder_check_invariants(&f);
    check_self(&f);
    for (unsigned i = 0; i < facts->n_groups; i++) {
        finder_check_stall(&f, &facts->groups[i]);
        finder_check_repair(&f, &facts->groups[i]);
        check_leader(&f, &facts->groups[i]);
        check_dispute(&f, &facts->groups[i]);
        if (facts->groups[i].is_copy) {
            continue; /* this region's merge group has the same data */
        }
        check_recovery(&f, &facts->groups[i]);
        check_locks(&f, &facts->groups[i]);
        check_ledger_memory(&f, &facts->groups[i]);
        check_ledger_consumers(&f, &facts->groups[i].ledgers);
        finder_check_memory(&f, &facts->groups[i]);
        check_fault_tolerance(&f, &facts->groups[i]);
    }
    finder_check_refusals(&f);
    finder_check_overbooking(&f);
    check_merge(&f);
    check_joining(&f);
    if (in_all_shards) {
        finder_check_shards(&f);
    }
    check_failures(&f);
    check_replacement(&f);
    finder_check_jobs(&f);
    finder_check_users(&f);
    check_dormant_option(&f);
    check_settings(&f);
    check_spares(&f);
    for (unsigned i = 0; i < facts->n_nodes; i++) {
        check_node(&f, i);
    }
    for (unsigned i = 0; i < facts->n_groups; i++) {
        finder_check_domains(&f, &facts->groups[i]);
    }
    finder_check_exposure(&f);
    finder_check_backups(&f);
    if (in_all_shards) {
        finder_check_levels(&f);
    }
    sort(found);
}

void warnings_find(const struct cluster_state *facts, struct warnings *found)
{
    find(facts, found, true);
}

void warnings_find_in_shard(const struct cluster_state *facts, struct warnings *found)
{
    find(facts, found, false);
}

const char *warnings_health(const struct warnings *warnings)
{
    bool is_degraded = false;

    for (const struct warning *w = warnings->at; w < warnings->at + warnings->n; w++) {
        if (w->hurts) {
            return "fail";
        }
        is_degraded = is_degraded || (strcmp(w->code, "shard-unknown") != 0 && strcmp(w->code, "node-unknown") != 0);
    }
    return is_degraded ? "degraded" : warnings->is_checked ? "ok" : "unknown";
}
