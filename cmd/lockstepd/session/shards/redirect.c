#include "cmd/lockstepd/session/shards/redirect.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/fill.h"

/* --- Addresses ---------------------------------------------------------------------------------------------------- */

bool redirect_is_port_of(const struct sessions *sessions, const struct conn *conn)
{
    const unsigned port = sessions->redirects != NULL ? sessions->redirects->port : 0;
    const char *colon = port != 0 ? strrchr(conn_local_name(conn), ':') : NULL;

    return colon != NULL && strtoul(colon + 1, NULL, 10) == port;
}

/* Clients in cluster mode stay on redirect-port when the cluster shrinks to one shard. */
static bool stays_routed(const struct session *s)
{
    return s->is_routed && s->owner->redirects != NULL && s->owner->redirects->port_of != NULL;
}

bool redirect_names_shards(const struct session *s)
{
    return group_name(s->first.group)[0] == '\0' || (s->is_routed && s->owner->config->standalone);
}

bool redirect_is_cluster_mode(const struct session *s)
{
    return s->owner->config->redirect ||
           (((s->is_routed && s->owner->is_sharded) || stays_routed(s)) && redirect_names_shards(s));
}

const struct shard_member *redirect_contact(const struct shard *shard)
{
    const struct shard_member *leader = NULL, *linked = NULL;

    for (unsigned i = 0; i < shard->n_members; i++) {
        const struct shard_member *member = &shard->members[i];
        leader = member->id == shard->leader ? member : leader;
        linked = linked == NULL && member->is_linked ? member : linked;
    }
    if (leader != NULL && (leader->is_linked || linked == NULL)) {
        return leader;
    }
    return linked != NULL ? linked : shard->n_members > 0 ? &shard->members[0] : NULL;
}

unsigned redirect_port_at(const struct shard_member *member)
{
    return member->redirect_port != 0 ? member->redirect_port : member->port;
}

bool redirect_find_shard(const struct session *s, const struct group *group, unsigned slot,
                         char error[EXEC_MOVED_BYTES])
{
    const struct shards *shards = shards_of(s->owner->shards, group);

    if (!s->is_routed) { /* a non-cluster client, whose request is from before there were several shards */
        (void)snprintf(error, EXEC_MOVED_BYTES, "%s", ERROR_SLOT_MOVING);
        return true;
    }
    const unsigned owner = shards_owner(shards, slot, NULL);
    const struct shard *shard = owner != shards_own(shards) ? shards_get(shards, owner) : NULL;
    const struct shard_member *member = shard != NULL ? redirect_contact(shard) : NULL;

    if (member != NULL) {
        (void)snprintf(error, EXEC_MOVED_BYTES, ERROR_MOVED, slot, member->host, redirect_port_at(member));
    }
    return member != NULL;
}

unsigned redirect_port_here(const struct session *s, const struct member *member)
{
    const struct sessions *sessions = s->owner;
    const struct shards *shards = sessions->shards;
    const struct shard *own =
        sessions->is_sharded && redirect_names_shards(s) ? shards_get(shards, shards_own(shards)) : NULL;

    for (unsigned i = 0; own != NULL && i < own->n_members; i++) {
        if (own->members[i].id == member->id) {
            return redirect_port_at(&own->members[i]);
        }
    }
    const unsigned port =
        stays_routed(s) && redirect_names_shards(s) ? sessions->redirects->port_of(sessions, member->id) : 0;
    return port != 0 ? port : member->port;
}

/* --- Refusing ----------------------------------------------------------------------------------------------------- */

/* True if -MOVED may be sent before the executor has decided. Not to a remote session, nor to a non-cluster client. */
static bool accepts_early_redirects(const struct session *s)
{
    return s->is_routed && s->remote == NULL;
}

bool redirect_refuses_slot(const struct session *s, unsigned slot, struct resp_buffer *out)
{
    const struct store *store = group_store(s->at->group);
    const enum store_slot_state state = store_is_sharded(store) ? store_slot_state(store, slot) : STORE_SLOT_OPEN;
    char error[EXEC_MOVED_BYTES];

    if ((state != STORE_SLOT_AWAY && state != STORE_SLOT_ARRIVING) || !accepts_early_redirects(s) ||
        !redirect_find_shard(s, s->at->group, slot, error)) {
        return false;
    }
    resp_write_error(out, error, strlen(error));
    return true;
}

bool redirect_from_outside(const struct session *s, const struct store_request *request, char error[CALL_ERROR_MAX])
{
    const struct shard_member *member = &s->owner->redirects->first_shard_contact;
    const unsigned slot = store_request_slot(group_store(s->owner->first_group), request);

    if (!accepts_early_redirects(s) || member->port == 0 || slot >= KEY_SLOTS) {
        return false;
    }
    snprintf(error, CALL_ERROR_MAX, ERROR_MOVED, slot, member->host, redirect_port_at(member));
    return true;
}

/* Checks the slots of a command that MULTI queues. EXEC checks the whole transaction again. */
static bool refuses_to_queue(const struct session *s, const struct store_request *request, struct resp_buffer *out)
{
    const unsigned slot = store_request_slot(group_store(s->owner->first_group), request);

    if (slot == STORE_SEVERAL_SLOTS) {
        const char *error = s->is_routed ? ERROR_CROSS_SLOTS : ERROR_SLOTS_NOT_YET;
        resp_write_error(out, error, strlen(error));
        return true;
    }
    return slot != STORE_NO_SLOT && node_groups(s->owner->node) == 1 && redirect_refuses_slot(s, slot, out);
}

static void take_first_key(void *ctx, struct iovec key, unsigned use)
{
    struct iovec *first = ctx;

    (void)use;
    if (first->iov_base == NULL) {
        *first = key;
    }
}

/* With `redirect yes`: writes -MOVED and returns true if the command should go to the leader. */
static bool sends_to_leader(const struct session *s, const struct store_request *request, struct resp_buffer *out)
{
    const struct store *store = group_store(s->owner->first_group);
    char text[EXEC_MOVED_BYTES];
    struct member member;
    struct iovec key = {.iov_base = NULL};

    (void)store_command_keys(request->command, request->argv, request->argc, take_first_key, &key);
    if (key.iov_base == NULL) {
        return false;
    }
    if ((s->settings.readonly || s->read_mode != EXEC_LINEARIZABLE) && !exec_is_write(request->command)) {
        return false; /* a read that this node may answer */
    }
    struct group *group = node_group_of_key(s->owner->node, key);
    if (primary_state_of(group) != PRIMARY_UP ||
        !member_find(s->owner->node, replica_leader(group_replica(group)), &member) || member.self) {
        return false; /* without a live leader the request waits for one, as any does */
    }
    const unsigned slot = store_key_slot(store, key);
    if (store_is_sharded(store) && (!accepts_early_redirects(s) || store_slot_state(store, slot) != STORE_SLOT_OPEN)) {
        return false;
    }
    const int n = snprintf(text, sizeof text, ERROR_MOVED, slot, member.host, redirect_port_here(s, &member));
    resp_write_error(out, text, (size_t)n);
    return true;
}

bool redirect_checks_together(const struct session *s)
{
    return accepts_early_redirects(s) && s->owner->redirects != NULL && s->owner->redirects->has_together;
}

struct together_search {
    const struct together *list;
    const struct together_prefix *found;
};

static void find_together(void *ctx, struct iovec key, unsigned use)
{
    struct together_search *search = ctx;

    (void)use;
    search->found = search->found != NULL ? search->found : together_find(search->list, key);
}

bool redirect_refuses_together(const struct session *s, const struct store_request *request, struct resp_buffer *out)
{
    struct together_search search = {.list = store_together(group_store(s->owner->first_group))};
    char error[sizeof ERROR_TOGETHER + TOGETHER_PREFIX_MAX];

    if (redirect_checks_together(s)) {
        (void)store_command_keys(request->command, request->argv, request->argc, find_together, &search);
    }
    if (search.found != NULL) {
        resp_write_error(out, error, (size_t)snprintf(error, sizeof error, ERROR_TOGETHER, search.found->text));
    }
    return search.found != NULL;
}

bool redirect_refuses(struct session *s, const struct store_command *command, const struct iovec *argv, unsigned argc,
                      struct resp_buffer *out)
{
    const struct store_request request = {.command = command, .argv = argv, .argc = argc};
    struct redirects *redirects = s->owner->redirects;

    if (redirect_checks_together(s) && redirect_refuses_together(s, &request, out)) {
        return true;
    }
    if (s->in_multi && s->owner->is_sharded && !forward_spans(s) && refuses_to_queue(s, &request, out)) {
        return true;
    }
    if ((command->flags & COMMAND_BLOCKING) != 0 && !s->in_multi && redirects != NULL && redirects->check.is_running) {
        shard_check_blocking(&redirects->check, &request);
    }
    return s->owner->config->redirect && !s->speaks_memcached && command->keys[0].use != 0 &&
           sends_to_leader(s, &request, out);
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static void changed_cb(void *ctx)
{
    struct redirects *r = ctx;
    struct sessions *sessions = r->sessions;
    uint64_t slots = 0;
    const struct shard *first = shards_are_on(sessions->shards) ? shards_get(sessions->shards, 0) : NULL;
    const struct shard_member *contact = first != NULL ? redirect_contact(first) : NULL;

    if (r->has_together != (store_together(group_store(sessions->first_group))->n > 0)) {
        r->has_together = !r->has_together;
        for (struct session *s = sessions_first(sessions); s != NULL; s = sessions_next(s)) {
            session_update_conditions(s);
        }
    }
    if (contact != NULL) {
        r->first_shard_contact = *contact;
    }
    for (struct shards *at = sessions->shards; at != NULL; at = shards_next(at)) {
        executor_follow_shards(group_executor(shards_group(at)), shards_load(at));
        slots = slots * 31 + store_slots_digest(group_store(shards_group(at)));
    }
    if (slots != r->slots) {
        r->slots = slots;
        blocks_slots_changed(sessions->blocks);
        fillers_wake_all(sessions->fillers); /* a shard that hands slots over ends all its fills */
    }
}

static void tick_cb(void *ctx)
{
    struct redirects *r = ctx;

    if (r->check.is_running && uv_now(r->sessions->loop) >= r->check.end_ms) {
        shard_check_stop(r->sessions);
    }
}

static void stop_cb(void *ctx)
{
    const struct redirects *r = ctx;

    shard_check_stop(r->sessions);
    for (struct shards *at = r->sessions->shards; at != NULL; at = shards_next(at)) {
        executor_follow_shards(group_executor(shards_group(at)), NULL);
    }
}

static void free_cb(void *ctx)
{
    free(ctx);
}

bool redirects_attach(struct sessions *sessions)
{
    struct redirects *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return false;
    }
    r->sessions = sessions;
    r->modules[0] =
        (struct shards_module){.ctx = r, .changed = changed_cb, .tick = tick_cb, .stop = stop_cb, .free = free_cb};
    sessions->redirects = r;
    shards_attach_all(sessions->shards, r->modules);
    changed_cb(r);
    return true;
}
