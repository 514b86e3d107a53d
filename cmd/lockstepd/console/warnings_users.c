/* The warning of a user whose writes keep those of others waiting. */
#include "cmd/lockstepd/console/finder.h"

void finder_check_users(struct finder *f)
{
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
