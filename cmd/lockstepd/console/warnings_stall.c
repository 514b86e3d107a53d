/* The warning of a log entry that crashes the nodes that apply it, or would (consensus/integrity/stall.h). */
#include "cmd/lockstepd/console/finder.h"

static void explain_deaths(const struct finder *f, const struct state_group *group, struct warning *w)
{
    const struct stall_info *stall = &group->stall;

    if (stall->cause.request[0] != '\0') {
        explain(w, "The request is %s%s%s. ", stall->cause.request, group->stall_user[0] != '\0' ? ", of user " : "",
                group->stall_user);
    }
    for (unsigned i = 0; i < stall->n; i++) {
        const size_t len = strlen(w->text);
        const int signal = (int)stall->reports[i].signal;
        (void)snprintf(w->text + len, sizeof w->text - len, "%sNode %s: %s.", i > 0 ? " " : "",
                       cluster_state_name(stall->ids[i], f->facts->shard).text,
                       signal != 0 ? strsignal(signal) : "Killed, or out of memory");
    }
}

/* The leader declines an entry (consensus/entries/declined.h), or has no dataset. */
static void warn_of_small_leader(struct finder *f, const struct state_group *group)
{
    struct warning *w = add(f, WARNING_CRITICAL, "stalled", 0);

    w->hurts = true;
    title(w, "No voter%s has the memory to apply the log.", of_group(f->facts, group).text);
    explain(w, "Requests are refused, also those that delete keys. No data is lost.");
    step(w, "Start a voter that has enough memory, or restart the voters with more.", NULL, NULL);
}

void finder_check_stall(struct finder *f, const struct state_group *group)
{
    const struct stall_info *stall = &group->stall;

    if ((stall->n == 0 && !stall->is_stuck) || group->is_retired) {
        return;
    }
    if (stall->is_stuck && stall->cause.request[0] == '\0') {
        warn_of_small_leader(f, group);
        return;
    }
    struct warning *w = add(f, WARNING_CRITICAL, "stalled", 0);
    char text[sizeof w->steps->text];
    w->hurts = stall->is_stuck;
    title(w, "Entry %" PRIu64 "%s has ended %s twice, and is not applied there.", stall->index,
          of_group(f->facts, group).text, stall->n == 1 ? "a node" : "nodes");
    explain_deaths(f, group, w);
    if (!stall->is_stuck) {
        step(w, "If another voter applies it, stalled nodes take a snapshot from there. Ask again in a moment.", NULL,
             "lockstep status %s", f->addresses);
    }
    step(w, "Restart a stalled voter, with more memory or a newer version if it needs that. It tries the entry again.",
         NULL, NULL);
    if (stall->is_stuck && stall->refusal[0] != '\0') {
        (void)snprintf(text, sizeof text, "The request can't be dropped safely: %.160s.", stall->refusal);
        step(w, text, NULL, NULL);
    } else if (stall->is_stuck && !stall->cause.is_repeated) {
        step(w, "Or stop the client that sends it, and drop it with all later requests. None of them was acknowledged.",
             NULL, "lockstep cli %s LOCKSTEP DROP %" PRIu64 "%s%s", f->addresses, stall->index,
             group->name[0] != '\0' ? " GROUP " : "", group->name);
    }
}
