/* Warnings of a user whose writes keep those of others waiting, and of limits for a user who does not exist. */
#include "cmd/lockstepd/console/finder.h"

/* Users and their limits are the same in all shards, so only the first one warns. */
static void check_limited_users(struct finder *f)
{
    const char *shard = f->facts->shard;

    if (f->facts->unknown_user[0] == '\0' || (shard[0] != '\0' && strcmp(shard, SHARD_FIRST_NAME) != 0)) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "unknown-user", 0);
    title(w, "The option per-user-limits names the user %s, who does not exist.", f->facts->unknown_user);
    explain(w, "That entry limits nobody. Correct the name, create the user, or remove the entry.");
    step(w, "Compare the option with the users.", NULL, "lockstep cli %s CONFIG GET per-user-limits", f->addresses);
    step(w, "", NULL, "lockstep cli %s ACL USERS", f->addresses);
}

void finder_check_users(struct finder *f)
{
    check_limited_users(f);
    for (const struct state_node *node = f->facts->nodes; node < f->facts->nodes + f->facts->n_nodes; node++) {
        if (node->delaying_user[0] == '\0') {
            continue;
        }
        struct warning *w = add(f, WARNING_NORMAL, "busy-user", node->id);
        title(w, "User %s keeps others waiting at node %s.", node->delaying_user, node->name.text);
        explain(w,
                "In 3 of the last 10 seconds, a write of another user has waited 10 ms or more for its commands. The "
                "leader takes users in turn, but never interrupts a command, script or transaction.");
        step(w, "Find its long commands, and split them.", NULL, "lockstep trace %s", f->addresses);
        step(w, "See what each user takes. The option per-user-limits slows one down.", NULL, "lockstep top %s",
             f->addresses);
    }
}
