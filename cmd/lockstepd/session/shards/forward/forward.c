#include "cmd/lockstepd/session/shards/forward/forward.h"

#include <assert.h>
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/routing/seal.h"
#include "cmd/lockstepd/node/shards/list_check.h"
#include "cmd/lockstepd/router/upstream.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"
#include "cmd/lockstepd/session/shards/forward/block.h"
#include "cmd/lockstepd/session/shards/forward/misrouted.h"
#include "cmd/lockstepd/session/waiting/follow.h"
#include "cmd/lockstepd/session/waiting/bounded_decrement.h"

#define TICKS_PER_SECOND 10u

/* --- Which requests ----------------------------------------------------------------------------------------------- */

/* True if the command uses no executor and changes no remote session, so it need not wait for earlier requests. */
static bool needs_no_order(const struct session *s, const struct client_request *r)
{
    static const char *const names[] = {"multi", "discard", "unwatch", "select", "ping", "echo"};

    return (s->in_multi && (r->entry->row->flags & COMMAND_IN_MULTI) == 0) ||
           (r->entry->run != NULL && arg_is_one_of(r->argv[0], names, sizeof names / sizeof names[0])) ||
           (r->entry->row->id == COMMAND_ID_CLIENT && arg_is(r->argv[1], "caching"));
}

bool forward_spans(const struct session *s)
{
    return session_forwards(s) && router_spans(s->owner->forwarding->router, s->at->group);
}

unsigned forward_slot_of(const struct session *s, const struct store_request *in)
{
    const unsigned slot = store_request_slot(group_store(s->owner->first_group), in);

    return slot != STORE_NO_SLOT ? slot : seal_slot_for(s->at->executor, in);
}

/* Sets `slot`, `is_forwarded` and `refusal` for a command of the store outside a transaction. */
static void classify_store_command(const struct session *s, struct client_request *r)
{
    const struct store_request in = {.command = r->entry->row, .argv = r->argv, .argc = r->argc};
    const char *refusal = scatter_gather_shards_refusal(s, &in);

    r->slot = forward_slot_of(s, &in);
    r->is_forwarded = r->slot != STORE_NO_SLOT || scatter_gather_spans_shards(in.command) ||
                      scatter_gather_needs_coordinator(&in) || (router_script_of(&in).iov_len > 0 && forward_spans(s));
    if (r->slot == STORE_SEVERAL_SLOTS && !forward_spans(s)) {
        r->refusal = ERROR_SLOTS_NOT_YET;
    } else if (refusal != NULL) {
        r->refusal = refusal;
    } else if ((in.command->flags & COMMAND_BLOCKING) != 0 && follow_is_wanted(r->entry, r->argv, r->argc)) {
        r->refusal = ERROR_PER_SHARD;
    } else if (r->is_forwarded && executor_is_draining(s->owner->executor)) {
        r->refusal = ERROR_STOPPING;
    }
}

void forward_classify(const struct session *s, struct client_request *r)
{
    if (s->routing != NULL && s->routing->queue.is_broken) {
        r->refusal = ERROR_AFTER_LOST;
    } else if (session_forwards(s) && r->entry->stored && !needs_no_order(s, r)) {
        classify_store_command(s, r);
    }
}

/* The router can't order what bypasses it: requests from before the second shard, and the node's own commands. */
bool forward_must_wait(const struct session *s, const struct client_request *r)
{
    const unsigned n_routed = submit_count_routed(s);

    if (s->replies.n_pending > n_routed) {
        return true;
    }
    return n_routed > 0 && !r->entry->stored &&
           (!list_empty(&s->routing->link) || router_queue_waits(&s->routing->queue)) && !needs_no_order(s, r) &&
           !store_command_has(r->entry->row, TRAIT_EXEC | TRAIT_WATCH);
}

void forward_command(struct session *s, const struct client_request *r, bool needs_session, struct resp_buffer *out)
{
    struct store_request in = {
        .command = r->entry->row, .argv = r->argv, .argc = r->argc, .database = s->settings.database};

    assert(r->is_forwarded);
    if (r->slot == STORE_NO_SLOT && scatter_gather_spans_shards(in.command)) {
        scatter_gather_start(s, r, out);
        return;
    }
    if (forward_block_is_wanted(&in)) {
        forward_block_start(s, &in, out);
        return;
    }
    struct exec_request *request = replies_expect(s, NULL);
    if (request == NULL) {
        resp_write_error(out, ERROR_NO_MEMORY, sizeof ERROR_NO_MEMORY - 1);
        return;
    }
    in.command = store_command_as_read(in.command, in.argv, in.argc);
    struct router_input input = submit_input(s, FORWARD_COMMAND, &in, r->slot);
    input.flags |= needs_session || bounded_decrement_may_wait(s, r) ? ROUTER_NEEDS_SESSION : 0u;
    submit_routed(s, request, &input);
}

/* --- One client --------------------------------------------------------------------------------------------------- */

void forward_tracking_changed(struct session *s)
{
    if (s->routing != NULL && router_close_tunnels(&s->routing->queue) && s->tracking != NULL) {
        tracking_invalidate_all(s);
    }
}

/* Remote sessions that stay open remember what the client has read, so it can keep its cache. With BCAST, one that was
 * lost is opened here, so that it invalidates what was missed. */
void forward_tracking_on(struct session *s, bool was_on)
{
    struct router_queue *queue = was_on && s->routing != NULL && session_forwards(s) ? &s->routing->queue : NULL;

    if (queue == NULL || !upstreams_update_tracking(queue) ||
        (tracking_is_bcast(s) && !router_open_tunnels(queue, false))) {
        forward_tracking_changed(s);
    }
}

void forward_input_ended(struct session *s)
{
    if (s->routing != NULL) {
        s->routing->queue.input_ended = s->input_ended;
        router_signal(&s->routing->queue, FORWARD_INPUT_ENDED, 0);
        if (s->input_ended) {
            router_input_ended(&s->routing->queue);
            staging_input_ended(&s->routing->staging);
        }
    }
}

/* With BCAST a client needs a remote session in every shard that has keys. With one shard again, it needs none. */
static void client_tick(const struct forwarding *all, struct session *s)
{
    struct router_queue *queue = &s->routing->queue;
    bool misses_changes = false;

    if (session_forwards(s)) {
        misses_changes =
            tracking_is_bcast(s) && !router_open_tunnels(queue, false) && all->ticks % TICKS_PER_SECOND == 0;
    } else if (submit_count_routed(s) == 0 && s->paused == 0 && !queue->is_broken) {
        list_remove(&s->routing->link);
        router_queue_close(queue);
        session_update_conditions(s);
        misses_changes = s->tracking != NULL;
    }
    if (misses_changes) {
        tracking_invalidate_all(s);
    }
}

/* --- The module --------------------------------------------------------------------------------------------------- */

/* When slots leave this shard, invalidates all tracked keys: they leave without events, and change elsewhere later. */
static void follow_own_slots(struct forwarding *all, const struct store *store, struct slot_set *away)
{
    const bool has_table = store_is_sharded(store);
    bool has_lost = false;

    for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
        const enum store_slot_state state = has_table ? store_slot_state(store, slot) : STORE_SLOT_OPEN;
        const bool is_away = state != STORE_SLOT_OPEN && state != STORE_SLOT_FROZEN;
        end = store_slot_run_end(store, slot);
        has_lost = (slot_set_put(away, slot, end, is_away) && is_away) || has_lost;
    }
    if (has_lost) {
        trackings_invalidate_all(all->sessions->trackings);
    }
}

/* A group without slots needs a lease, since only a group with slots can be sure that its shard has not been
 * retired. */
static void renew_leases(struct forwarding *all)
{
    struct shards *shards = all->sessions->shards;

    for (unsigned i = 0; i < node_groups(all->sessions->node); i++) {
        const bool needs_lease =
            all->sessions->is_sharded && shards_own(shards) != 0 && slot_set_count(&all->away[i]) == KEY_SLOTS;
        seal_set_lease(group_executor(node_group(all->sessions->node, i)), needs_lease ? list_check_lease(shards) : 0);
    }
}

static void follow_maps(struct forwarding *all)
{
    struct node *node = all->sessions->node;
    const struct shard *own = shards_get(all->sessions->shards, shards_own(all->sessions->shards));
    const bool is_leaving = all->sessions->is_outside || (own != NULL && own->is_draining);

    all->lacks_owners = !router_follow_owners(all->router, all->sessions->is_sharded);
    for (unsigned i = 0; i < node_groups(node); i++) {
        follow_own_slots(all, group_store(node_group(node, i)), &all->away[i]);
        seal_set_leaving(group_executor(node_group(node, i)), is_leaving);
    }
    renew_leases(all);
}

static void changed_cb(void *ctx)
{
    struct forwarding *all = ctx;
    struct sessions *sessions = all->sessions;
    const bool was_on = sessions->is_sharded, is_outside = shards_is_outside(sessions->shards);
    bool is_on = false;

    for (const struct shards *at = sessions->shards; at != NULL && !is_outside; at = shards_next(at)) {
        is_on = is_on || shards_are_on(at);
    }
    sessions_follow_shards(sessions, is_on, is_outside);
    if (is_on || was_on) {
        follow_maps(all);
    }
    for (struct session *s = is_on != was_on ? sessions_first(sessions) : NULL; s != NULL; s = sessions_next(s)) {
        if (s->tracking != NULL && !s->is_routed) { /* its invalidations have another source from now on */
            tracking_invalidate_all(s);
        }
        if (is_on && tracking_is_bcast(s) && !s->is_routed && submit_queue(s) == NULL) {
            conn_close(s->conn, "out of memory");
        }
    }
}

static void tick_cb(void *ctx)
{
    struct forwarding *all = ctx;

    if (all->lacks_owners) {
        follow_maps(all);
    }
    all->ticks++;
    if (all->sessions->is_sharded) {
        renew_leases(all);
    }
    misrouted_reroute(all->sessions);
    remotes_tick(&all->remotes);
    for (struct list *l = all->clients.next, *next; l != &all->clients; l = next) {
        next = l->next;
        client_tick(all, LIST_OWNER(l, struct session_routing, link)->session);
    }
}

static void free_cb(void *ctx)
{
    struct forwarding *all = ctx;

    assert(list_empty(&all->clients));
    remotes_fini(&all->remotes);
    free(all);
}

bool forward_attach(struct sessions *sessions)
{
    struct forwarding *all = calloc(1, sizeof *all + node_groups(sessions->node) * sizeof all->away[0]);

    if (all == NULL) {
        return false;
    }
    all->router =
        router_attach(&(struct router_config){sessions->node, sessions->loop, &sessions->steps, &sessions->timeouts,
                                              remotes_accept, remotes_are_fit, &all->remotes});
    if (all->router == NULL) {
        free(all);
        return false;
    }
    all->sessions = sessions;
    remotes_init(&all->remotes, sessions);
    list_init(&all->clients);
    all->modules[0] = (struct shards_module){.ctx = all, .changed = changed_cb, .tick = tick_cb, .free = free_cb};
    shards_attach_all(sessions->shards, all->modules);
    sessions->forwarding = all;
    changed_cb(all);
    return true;
}
