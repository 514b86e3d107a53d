/* Warnings about invariants: one history id in each group, one owner of each slot, the same security settings on all
 * nodes. Also about nodes that serve no clients because they can't confirm the first two. */
#include "cmd/lockstepd/console/finder.h"
#include "cmd/lockstepd/console/protection.h"

const struct warning_kind warning_kinds[WARNING_KINDS] = {
    {"two-histories", true},      {"slots-unowned", true},      {"slots-shared", true},  {"shard-outdated", true},
    {"protection-differs", true}, {"tls-rollout", false},       {"open-port", false},    {"certificate", false},
    {"waiting-for-init", false},  {"shard-unconfirmed", false}, {"refused", false},      {"restore-point", false},
    {"job-waits", false},         {"repair-waits", false},      {"entries-lost", false}, {"rehearsal", false},
    {"database-limit", false},    {"busy-user", false},         {"hung-disk", false},    {"slow-disk", false},
    {"slow-cpu", false},          {"slow-links", false},        {"slow-link", false},    {"broken-link", false},
    {"scratch-disk", false},      {"search-index", false},      {"stalled", true},       {"log-conflict", false}};

const struct warning_kind *warning_kind_find(const char *code)
{
    for (const struct warning_kind *kind = warning_kinds; kind < warning_kinds + WARNING_KINDS; kind++) {
        if (strcmp(kind->code, code) == 0) {
            return kind;
        }
    }
    return NULL;
}

/* --- Histories ---------------------------------------------------------------------------------------------------- */

static void check_history_id(struct finder *f)
{
    if (!f->facts->has_met_other_history) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "two-histories", 0);
    title(w, "Two clusters%s were founded from the same configuration.", of_group(f->facts, NULL).text);
    explain(w, "A member has answered with another history. If both clusters run, each acknowledges writes that the "
               "other lacks. This warning ends when that member has rejoined or is removed.");
    step(w, "See which nodes have which history.", NULL, "lockstep status %s", f->addresses);
    step(w, "Stop the nodes of the wrong cluster, move their data directories aside, and let them rejoin as spares.",
         NULL, NULL);
}

static void check_founding(struct finder *f)
{
    const struct cluster_state *facts = f->facts;

    if (!facts->awaits_init) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "waiting-for-init", 0);
    w->hurts = true;
    title(w, "%s waits for lockstep init.", this_node(facts).text);
    explain(w, "It serves no clients: %.390s.", facts->founding_why);
    step(w, "Only if the cluster is new:", NULL, "lockstep init %s", f->addresses);
}

/* --- Slots -------------------------------------------------------------------------------------------------------- */

static void check_confirmation(struct finder *f)
{
    if (!f->facts->is_unconfirmed) {
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "shard-unconfirmed", 0);
    w->hurts = true;
    title(w, "%s serves no clients: no other shard has confirmed its shard.", this_node(f->facts).text);
    explain(w, "The shard may have been recovered elsewhere while its nodes were down.");
    step(w, "Start the first shard, or repair the network.", NULL, NULL);
    step(w, "Only if you are sure that this shard was not recovered elsewhere:", NULL, "lockstep shard confirm %s",
         f->addresses);
}

static struct warning *add_lost_data(struct finder *f, const char *code)
{
    struct warning *w = add(f, WARNING_CRITICAL, code, 0);

    w->hurts = true;
    step(w, "If its newest data directories still exist, stop its nodes, and start them with those.", NULL, NULL);
    step(w, "Otherwise stop its nodes, and rebuild the shard.", NULL, "lockstep shard recover --help");
    return w;
}

static void check_rollback(struct finder *f)
{
    if (!f->facts->is_outdated) {
        return;
    }
    struct warning *w = add_lost_data(f, "shard-outdated");
    title(w, "%s has outdated data, and serves no clients.", this_node(f->facts).text);
    explain(w,
            "Its shard was started with old or empty data directories. Or it was recovered on other nodes: then just "
            "stop these. The node's log says which.");
}

static void check_owners(struct finder *f, const struct state_group *group)
{
    struct warning *w;

    if (group->owners.unowned > 0) {
        w = add_lost_data(f, "slots-unowned");
        title(w, "The data%s is lost: %u of its slots have no owner.", of_group(f->facts, group).text,
              group->owners.unowned);
        explain(w, "These slots were moved to the shard, but its nodes don't have them: they were started with old or "
                   "empty data directories. Requests for their keys fail.");
    }
    if (group->owners.shared > 0) {
        w = add_lost_data(f, "slots-shared");
        title(w, "%u of the slots%s have a second owner.", group->owners.shared, of_group(f->facts, group).text);
        explain(w, "Another shard has these slots since a move that this one does not know of.");
    }
}

/* --- Protection --------------------------------------------------------------------------------------------------- */

static const struct {
    enum protection bit;
    const char *lack, *remedy;
} protections[] = {
    {PROTECTION_PASSWORD, "asks for no password",
     "Set the password for all nodes with CONFIG SET requirepass. Remove own-default-user from this node's options."},
    {PROTECTION_CLIENT_TLS, "serves clients without TLS", "Give it a tls-port and port 0, and restart it."},
    {PROTECTION_CLIENT_CERTIFICATES, "asks clients for no certificate", "Give it tls-auth-clients yes."},
    {PROTECTION_NODE_CERTIFICATES, "accepts nodes without a certificate",
     "Give it a certificate and peer-auth yes, and restart it."}};

/* Warns of a node with weaker security settings than others. The warning is not critical while TLS is being introduced,
 * since that rolling restart must be able to continue. */
static void check_protection(struct finder *f, const struct state_node *node)
{
    const uint64_t lacks = f->facts->protection_of_any & ~node->readings[NODE_METRIC_PROTECTION] & PROTECTIONS_COMPARED;
    const bool is_rollout =
        (lacks & PROTECTION_PASSWORD) == 0 && (f->facts->protection_of_any & PROTECTION_TLS_ROLLOUT) != 0;

    if (lacks == 0 || node->weaker_s < STATE_DOWN_S + f->facts->poll_round_s) {
        return;
    }
    struct warning *w = is_rollout ? add(f, WARNING_NORMAL, "tls-rollout", node->id)
                                   : add(f, WARNING_CRITICAL, "protection-differs", node->id);
    for (size_t i = 0; i < sizeof protections / sizeof protections[0]; i++) {
        if ((lacks & protections[i].bit) == 0) {
            continue;
        }
        if (w->n_steps == 0) {
            title(w, "Node %s %s, unlike other nodes.", node->name.text, protections[i].lack);
        }
        step(w, protections[i].remedy, NULL, NULL);
    }
    explain(w, "%sEvery node serves all data, so the cluster is only as safe as this one.",
            is_rollout ? "The introduction of TLS is not finished: a node has peer-auth optional. " : "");
}

static bool has_protection_metric(const struct state_node *node)
{
    return node->has_metrics && node->readings[NODE_METRIC_PROTECTION] != NODE_METRIC_UNKNOWN;
}

/* Nodes usually have the same configuration, so one warning covers all of them. */
void finder_check_exposure(struct finder *f)
{
    const struct state_node *first = NULL;
    unsigned n = 0;

    for (const struct state_node *node = f->facts->nodes; node < f->facts->nodes + f->facts->n_nodes; node++) {
        if (has_protection_metric(node) && (node->readings[NODE_METRIC_PROTECTION] & PROTECTION_OPEN) != 0 &&
            n++ == 0) {
            first = node;
        }
    }
    if (first == NULL) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "open-port", first->id);
    if (n == 1) {
        title(w, "Node %s is open to the network without a password.", first->name.text);
    } else {
        title(w, "Node %s and %u more are open to the network without a password.", first->name.text, n - 1);
    }
    explain(w, "The option bind names a public address, or all addresses. Whoever can connect is the user default.");
    step(w, "Set a password, or give bind a private address.", NULL, "lockstep cli %s CONFIG SET requirepass PASSWORD",
         f->addresses);
}

/* --- All ---------------------------------------------------------------------------------------------------------- */

void finder_check_invariants(struct finder *f)
{
    const struct cluster_state *facts = f->facts;

    check_history_id(f);
    check_founding(f);
    check_confirmation(f);
    check_rollback(f);
    for (unsigned i = 0; i < facts->n_groups; i++) {
        check_owners(f, &facts->groups[i]);
    }
    for (unsigned i = 0; i < facts->n_nodes; i++) {
        if (has_protection_metric(&facts->nodes[i])) {
            check_protection(f, &facts->nodes[i]);
        }
    }
}
