/* Warnings of damaged files: repairs in progress, repairs that can't go on, and disks that fail again and again. */
#include "cmd/lockstepd/console/finder.h"

#define REPAIRS_OF_BAD_DISK 2u

/* Returns what a node reports of the group whose repair is the most serious. */
static struct state_repair repair_of(const struct state_node *node)
{
    if (!node->has_metrics || node->readings[NODE_METRIC_REPAIR] > REPAIR_CONFLICT) {
        return (struct state_repair){.state = REPAIR_NONE};
    }
    return (struct state_repair){.state = (enum replica_repair_state)node->readings[NODE_METRIC_REPAIR],
                                 .missing_first = node->readings[NODE_METRIC_MISSING_FIRST],
                                 .missing_last = node->readings[NODE_METRIC_MISSING_LAST]};
}

static struct state_repair repair_in(const struct state_group *group, const struct state_node *node)
{
    if (node->is_self) {
        return group->repair;
    }
    return node->has_metrics && node->readings[NODE_METRIC_REPAIR_GROUP] == node_metrics_group_code(group->name)
               ? repair_of(node)
               : (struct state_repair){.state = REPAIR_NONE};
}

static bool awaits_entries(struct state_repair repair)
{
    return repair.state >= REPAIR_FETCHING && repair.state != REPAIR_CONFLICT;
}

/* Other nodes report only their worst group, so any vote floor there is assumed to be in this group. */
bool finder_awaits_repair(const struct cluster_state *facts, const struct state_group *group)
{
    bool has_floor = awaits_entries(group->repair);

    for (const struct state_node *node = facts->nodes; node < facts->nodes + facts->n_nodes; node++) {
        has_floor = has_floor || (!node->is_self && awaits_entries(repair_of(node)));
    }
    return has_floor && group->leader == 0 && !group->is_retired;
}

bool finder_needs_all_nodes(const struct cluster_state *facts)
{
    bool needs = false;

    for (unsigned i = 0; i < facts->n_groups; i++) {
        needs = needs || finder_awaits_repair(facts, &facts->groups[i]);
    }
    return needs;
}

/* A text such as "entries 5 to 9", "entry 5" or "the entries from 5 on" */
struct missing {
    char text[64];
};
static struct missing missing_of(struct state_repair repair)
{
    struct missing missing;

    if (repair.missing_last == 0) {
        (void)snprintf(missing.text, sizeof missing.text, "the entries from %" PRIu64 " on", repair.missing_first);
    } else if (repair.missing_last == repair.missing_first) {
        (void)snprintf(missing.text, sizeof missing.text, "entry %" PRIu64, repair.missing_first);
    } else {
        (void)snprintf(missing.text, sizeof missing.text, "entries %" PRIu64 " to %" PRIu64, repair.missing_first,
                       repair.missing_last);
    }
    return missing;
}

static const struct state_node *first_absent(const struct cluster_state *facts)
{
    for (const struct state_node *node = facts->nodes; node < facts->nodes + facts->n_nodes; node++) {
        if (!node->is_up && node->lost_data == LOST_DATA_NONE) {
            return node;
        }
    }
    return NULL;
}

static void warn_of_waiting(struct finder *f, const struct state_group *group, struct state_repair repair)
{
    const struct cluster_state *facts = f->facts;
    const struct state_node *absent = first_absent(facts);
    const struct missing missing = missing_of(repair);
    struct warning *w = add(f, WARNING_CRITICAL, "repair-waits", absent != NULL ? absent->id : 0);
    char text[sizeof w->steps->text];

    w->hurts = true;
    if (absent == NULL) {
        title(w, "The repair%s waits for an intact copy of %s.", of_group(facts, group).text, missing.text);
        explain(w, "Not all nodes have told the damaged node which entries they have. Don't replace or remove a node, "
                   "and keep all data directories.");
        step(w, "Start all nodes, and let them reach each other. Upgrade those with a version before 0.6.0.", NULL,
             NULL);
        step(w, "If all nodes have lost their logs and snapshots, restore a backup.", NULL, NULL);
        return;
    }
    title(w, "Start node %s: it may have the only intact copy of %s%s.", absent->name.text, missing.text,
          of_group(facts, group).text);
    explain(w, "A damaged node may have acknowledged writes that no running node has. The cluster waits, so that they "
               "are not lost. Don't replace or remove a node, and keep all data directories.");
    for (const struct state_node *node = absent; node < facts->nodes + facts->n_nodes; node++) {
        if (!node->is_up && node->lost_data == LOST_DATA_NONE) {
            (void)snprintf(text, sizeof text, "Start node %s, or repair its network.", node->name.text);
            start_step(f, w, text, node);
        }
    }
}

static bool has_led_group(const struct cluster_state *facts)
{
    bool is_led = false;

    for (unsigned i = 0; i < facts->n_groups; i++) {
        is_led = is_led || facts->groups[i].leader != 0;
    }
    return is_led;
}

static void warn_of_loss(struct finder *f, const struct state_group *group, const struct state_node *longest)
{
    const struct cluster_state *facts = f->facts;
    const struct state_repair repair = repair_in(group, longest);
    struct warning *w = add(f, WARNING_CRITICAL, "entries-lost", longest->id);
    char text[sizeof w->steps->text];

    w->hurts = true;
    if (repair.missing_last == 0) {
        title(w, "Nobody can tell whether the log%s went on after entry %" PRIu64 ".", of_group(facts, group).text,
              repair.missing_first - 1);
        explain(w,
                "All nodes answer, but too many have lost the ends of their logs, so they elect no leader. Node %s has "
                "the longest intact log. A recovery from it can lose only writes that no node has any more.",
                longest->name.text);
    } else {
        title(w, "No node has an intact copy of %s%s.", missing_of(repair).text, of_group(facts, group).text);
        explain(w,
                "All nodes answer. Clients may have seen these writes, so the nodes elect no leader. Node %s has the "
                "longest intact log. A recovery from it loses these entries, and all later ones.",
                longest->name.text);
    }
    if (group->home[0] != '\0' && has_led_group(facts)) {
        step(w, "Begin this group again from its longest log. The other groups keep all their data.", NULL,
             "lockstep region recover --home %s %s", group->home, f->addresses);
        return;
    }
    if (is_sharded(facts)) {
        (void)snprintf(text, sizeof text, "Stop the shard's nodes, and rebuild it from the data directory of node %s.",
                       longest->name.text);
        step(w, text, NULL, "lockstep shard recover --help");
        return;
    }
    step(w, "Stop all nodes, and make a new cluster from that log. Or restore a backup.", longest->host,
         "lockstep recover %s --to NEWDIR --id %" PRIu64 " --nodes LIST --accept-data-loss",
         facts->launcher == LAUNCHER_SYSTEMD ? "/var/lib/lockstep" : "OLDDIR", longest->id);
}

/* Reports a loss only if all nodes are present and the one with the longest log is stuck. */
void finder_check_repair(struct finder *f, const struct state_group *group)
{
    const struct cluster_state *facts = f->facts;
    struct state_repair worst = group->repair;
    const struct state_node *longest = facts->self;

    if (!finder_awaits_repair(facts, group)) {
        return;
    }
    for (const struct state_node *node = facts->nodes; node < facts->nodes + facts->n_nodes; node++) {
        const struct state_repair repair = repair_in(group, node);
        if (repair.state == REPAIR_CONFLICT) {
            return;
        }
        if (repair.state != worst.state ? repair.state > worst.state : repair.missing_first > worst.missing_first) {
            worst = repair;
            longest = node;
        }
    }
    if (worst.state == REPAIR_STUCK && longest != NULL && first_absent(facts) == NULL) {
        warn_of_loss(f, group, longest);
    } else if (worst.state >= REPAIR_WAITING) {
        warn_of_waiting(f, group, worst);
    }
}

static void warn_of_conflict(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_CRITICAL, "log-conflict", node->id);

    w->hurts = true;
    title(w, "Node %s has acknowledged writes that the cluster has lost: keep its data directory.", node->name.text);
    explain(w, "Other nodes came back with older files, and have elected a leader without these writes. The node keeps "
               "them, and serves nothing. Only you can decide which history counts.");
    step(w, "Stop the node. Make a cluster of its data elsewhere, and copy what is missing, or go on with that one.",
         node->host, "lockstep recover %s --to NEWDIR --id %" PRIu64 " --nodes LIST --accept-data-loss",
         f->facts->launcher == LAUNCHER_SYSTEMD ? "/var/lib/lockstep" : "OLDDIR", node->id);
    finder_replace_node(f, node, w, "If this cluster goes on, replace the node.");
}

static void check_progress(struct finder *f, const struct state_node *node)
{
    const enum replica_repair_state state = repair_of(node).state;

    if (state == REPAIR_NONE) {
        return;
    }
    if (state == REPAIR_CONFLICT) {
        warn_of_conflict(f, node);
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "repairing", node->id);
    title(w, "Node %s repairs damaged files.", node->name.text);
    explain(w, state == REPAIR_HEALING
                   ? "It writes them anew from its memory, and serves clients meanwhile."
                   : "It fetches what it has lost from the other nodes. Until then it can't lead, and may refuse its "
                     "vote.");
    step(w, "Restart no node until this shows no repair.", NULL, "lockstep status %s", f->addresses);
}

static void check_disk(struct finder *f, const struct state_node *node)
{
    const uint64_t repairs = node->readings[NODE_METRIC_RECENT_REPAIRS];

    if (repairs == NODE_METRIC_UNKNOWN || repairs < REPAIRS_OF_BAD_DISK) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "disk-failing", node->id);
    title(w, "The disk of node %s damages files again and again: replace the disk.", node->name.text);
    explain(w, "The node has begun %" PRIu64 " repairs in a row, each within a day of the one before.", repairs);
    service_step(f, w, "Its log names the files.", node->host, "journalctl -t lockstepd | grep DAMAGE");
    finder_replace_node(f, node, w, "When all other nodes are healthy, replace the node.");
}

void finder_check_damage(struct finder *f, const struct state_node *node)
{
    check_progress(f, node);
    check_disk(f, node);
}
