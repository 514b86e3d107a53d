#include "cmd/lockstepd/session/messages/listen.h"

#include <assert.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"

/* The cost of one change for each listener, in the units of store_add_work. With many listeners the store pauses
 * between two changes, so that the event loop keeps running. */
#define LISTENER_WORK 1024u

/* Changes in another region's merge group recur in this region's, so they can be skipped. Messages don't recur. */
static bool is_wanted(const struct listening_group *g, enum store_event event)
{
    return g->listening->wants_all || !merge_group_is_foreign(g->listening->node, g->group) ||
           (g->listening->wants_messages &&
            (event == STORE_EVENT_PUBLISH || event == STORE_EVENT_SPUBLISH || event == STORE_EVENT_REPLACED));
}

static void changed_cb(void *ctx, const struct store_change *change)
{
    const struct listening_group *g = ctx;

    if (is_wanted(g, change->event)) {
        g->listening->changed(g->listening->ctx, g->group, change);
        store_add_work(change->store, (uint64_t)g->listening->n * LISTENER_WORK);
    }
}

static void command_ended_cb(void *ctx)
{
    const struct listening_group *g = ctx;

    if (!merge_group_is_foreign(g->listening->node, g->group)) {
        g->listening->settled(g->listening->ctx, g->group);
    }
}

void listen_begin(struct listening *l, struct node *node)
{
    if (l->n++ > 0) {
        return;
    }
    l->node = node;
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        l->groups[i] = (struct listening_group){.observer = {.changed = changed_cb,
                                                             .settled = l->settled != NULL ? command_ended_cb : NULL,
                                                             .ctx = &l->groups[i]},
                                                .listening = l,
                                                .group = group};
        store_observe(group_store(group), &l->groups[i].observer);
        executor_await_changes(group_executor(group), true);
        if (l->added != NULL) {
            executor_on_added(group_executor(group), l->added, l->ctx);
        }
    }
}

void listen_end(struct listening *l, struct node *node)
{
    assert(l->n > 0);
    if (--l->n > 0) {
        return;
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        store_unobserve(group_store(node_group(node, i)), &l->groups[i].observer);
        executor_await_changes(group_executor(node_group(node, i)), false);
        if (l->added != NULL) {
            executor_on_added(group_executor(node_group(node, i)), NULL, NULL);
        }
    }
}
