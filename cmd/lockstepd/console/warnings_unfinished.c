/* Warnings of nodes that answer, but are not in a finished state: they load, refuse keys, have no disk, or could not
 * rejoin. The texts name no prefix, because readers without a password may see them. */
#include "cmd/lockstepd/console/finder.h"

static void warn_of_loading(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_NORMAL, "loading", node->id);

    title(w, "Node %s loads its data.", node->name.text);
    explain(w, "Its clients get -LOADING. This ends by itself: restart no other node until then.");
    step(w, "See its progress.", NULL, "lockstep cli %s INFO persistence", flags_for(f->facts, node).text);
}

static void warn_of_refused_keys(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_CRITICAL, "keys-refused", node->id);

    w->hurts = true;
    title(w, "Node %s refuses the keys of a prefix.", node->name.text);
    explain(w, "It lacks their group, or their shard has no node in its region. A change of regions or groups is not "
               "finished, or the cluster was restored with other regions.");
    step(w, "If a job runs, wait for it. If the last one was cancelled or has failed, repeat its command.", NULL,
         "lockstep job list %s", f->addresses);
    step(w,
         "Otherwise find the prefix. Repeat `lockstep prefix merge` for a merge prefix. For another one, repeat "
         "`lockstep group add`, or give it a group with `lockstep prefix give`.",
         NULL, "lockstep prefix list %s", flags_for(f->facts, node).text);
}

static void warn_of_credential(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_NORMAL, "cannot-rejoin", node->id);

    title(w, "Node %s could not rejoin after a lost disk.", node->name.text);
    explain(w, "It has the option spare, but the cluster does not accept the credential in its configuration: the "
               "password was changed, or its join-token has ended.");
    if (f->facts->launcher == LAUNCHER_KUBERNETES) {
        step(w, "Put the current password into the secret. The warning ends when the pod restarts.", NULL, NULL);
        return;
    }
    step(w, "If the password was changed with CONFIG SET, save it in the node's configuration file.", NULL,
         "lockstep cli %s CONFIG REWRITE", flags_for(f->facts, node).text);
    step(w, "Otherwise, or if a flag or variable sets requirepass, give the node the current password, and restart it.",
         NULL, NULL);
}

static void warn_of_data_in_memory(struct finder *f, const struct state_node *node)
{
    struct warning *w = add(f, WARNING_NORMAL, "data-in-memory", node->id);

    title(w, "The data directory of node %s is in memory (tmpfs or ramfs).", node->name.text);
    explain(w, "The node loses its data when its host or container restarts, although it has acknowledged the writes.");
    step(w, "Stop the node, move the directory to a disk, change the option dir, and start the node.", NULL, NULL);
}

void finder_check_unfinished(struct finder *f, const struct state_node *node, uint64_t troubles)
{
    if ((troubles & TROUBLE_LOADING) != 0 && node->readings[NODE_METRIC_UPTIME] >= STATE_DOWN_S) {
        warn_of_loading(f, node);
    }
    if ((troubles & TROUBLE_REFUSES_KEYS) != 0) {
        warn_of_refused_keys(f, node);
    }
    if ((troubles & TROUBLE_DATA_IN_MEMORY) != 0) {
        warn_of_data_in_memory(f, node);
    }
    if ((troubles & TROUBLE_CREDENTIAL) != 0) {
        warn_of_credential(f, node);
    }
}
