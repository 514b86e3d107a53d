#include "cmd/lockstepd/session/dispatch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/session/busy.h"
#include "cmd/lockstepd/session/messages/monitor.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/fill.h"
#include "cmd/lockstepd/session/waiting/follow.h"
#include "cmd/lockstepd/session/waiting/spend.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/groups/keys.h"
#include "cmd/lockstepd/session/groups/reload.h"
#include "cmd/lockstepd/session/rights.h"
#include "cmd/lockstepd/session/sample.h"
#include "cmd/lockstepd/session/search/search.h"
#include "cmd/lockstepd/session/sent_scripts.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/gather/gather.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "cmd/lockstepd/session/shards/redirect.h"

/* --- To the executor ---------------------------------------------------------------------------------------------- */

void dispatch_check_load(struct session *s)
{
    if (executor_congested(s->at->executor)) {
        session_pause(s, SESSION_PAUSE_CONGESTED);
    }
}

/* Under a lease or a read grant a read is answered on the spot. */
static bool read_at_once(struct session *s, const struct store_command *command, const struct iovec *argv,
                         unsigned argc)
{
    if (exec_is_write(command) || s->replies.n_pending > 0 || s->reply_mode != SESSION_REPLY_ON) {
        return false;
    }
    struct resp_buffer *out = conn_output(s->conn);
    const size_t begin = out->len;
    render_init(&s->render, out, s->proto);
    s->render.errors = &s->owner->errors;
    struct iovec value = {0};
    s->render.long_string = (command->flags & COMMAND_LENDS) != 0 ? &value : NULL;
    const bool is_read = executor_read_local(s->at->executor, &s->at->exec, command, argv, argc, &s->render.reply);
    s->render.long_string = NULL;
    if (!is_read) {
        out->len = begin; /* it may have been given up half-way */
    } else if (value.iov_len > 0) {
        conn_write_bulk(s->conn, value);
    }
    return is_read;
}

static void submit(struct session *s, const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    struct pace *pace = &s->owner->observer.pace;

    command = store_command_as_read(command, argv, argc);
    session_sample(s, command, argv, argc);
    if (read_at_once(s, command, argv, argc)) {
        pace_routed(pace);
        return;
    }
    struct exec_request *request = replies_expect(s, NULL);
    if (request == NULL) {
        replies_error(s, ERROR_NO_MEMORY);
        return;
    }
    submit_command(s, request, command, argv, argc);
    dispatch_check_load(s);
}

static bool is_for_own_shard(const struct session *s, const struct client_request *r)
{
    return !r->is_forwarded || (r->slot == STORE_NO_SLOT && !gather_spans_shards(r->entry->row)) ||
           router_owns(s->owner->forwarding->router, s->at->group, r->slot);
}

/* As `execute`. */
static bool forward(struct session *s, const struct client_request *r, bool needs_session, struct resp_buffer *out)
{
    const struct store_command *command = store_command_as_read(r->entry->row, r->argv, r->argc);
    const bool is_simple = !needs_session && r->slot != STORE_NO_SLOT;
    struct pace *pace = &s->owner->observer.pace;

    router_stats(s->owner->forwarding->router)->requests++;
    if (!needs_session) {
        session_sample(s, command, r->argv, r->argc);
    }
    const bool adapted = is_simple && parts_adapt_read_mode(s, command, r->argv, r->argc);
    const bool is_read =
        is_simple && s->tracking == NULL && is_for_own_shard(s, r) && read_at_once(s, command, r->argv, r->argc);
    if (!is_read) {
        forward_command(s, r, needs_session, out);
    }
    if (adapted) {
        parts_update(s);
    }
    pace_routed(pace);
    return !is_read;
}

/* --- Everything else ---------------------------------------------------------------------------------------------- */

void dispatch_run(const struct command_entry *entry, struct call *call)
{
    struct meter *meter = &call->session->owner->observer.meter;
    const struct command_entry *leaf = command_leaf(entry, call->argv, call->argc);
    const size_t begin = call->out->len;

    /* The executor counts what it executes. HELP, and what a container does not have, is not counted. */
    const uint32_t executed = entry->stored ? COMMAND_READ | COMMAND_WRITE | COMMAND_LOGGED | COMMAND_BLOCKING : 0;
    if ((leaf->row->flags & executed) != 0 || leaf->is_container) {
        command_run(entry, call);
        return;
    }
    if (!store_command_arity_ok(leaf->row, call->argc)) {
        meter->rows[leaf->number].rejected++;
        command_run(entry, call); /* says so */
        return;
    }
    const struct meter_pause pause = meter_pause(meter); /* of EXEC, which runs others */
    struct meter_call done = {
        .session = &call->session->first.exec, .command = leaf->row, .argv = call->argv, .argc = call->argc};
    meter->reply_begin = begin;
    if (meter_begin(meter, leaf->number)) {
        meter_start(meter);
    }
    audit_change_begin(call, leaf);
    command_run(entry, call);
    audit_change_end(call, begin);
    meter_weigh(meter, &done, meter_reply_bytes(meter, call->out->len));
    if (meter_end(meter, call->out->len > begin && call->out->data[begin] == '-')) {
        meter_stop(meter, &done);
    }
    meter_go_on(meter, &pause);
}

static void run_here(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc,
                     struct resp_buffer *out)
{
    struct call call = {.session = s, .out = out, .proto = s->proto, .argv = argv, .argc = argc};
    const size_t max = out->max;

    s->last = command_leaf(entry, argv, argc);
    out->max = s->owner->config->client_output_bytes; /* above it the connection closes */
    dispatch_run(entry, &call);
    out->max = max;
}

/* Words of a command that this node runs by itself: all its clients wait until the command ends. */
#define OWN_WORDS_MAX 65535u

static bool has_too_many(const struct command_entry *entry, unsigned argc)
{
    return entry->run != NULL && argc > OWN_WORDS_MAX;
}

/* Is there such a command, and does it take so many arguments? */
static bool is_valid(const struct command_entry *entry, unsigned argc)
{
    return entry != NULL && store_command_arity_ok(entry->row, argc) && !has_too_many(entry, argc);
}

/* The request is not valid. */
static void refuse(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc,
                   struct resp_buffer *out)
{
    if (entry != NULL && strcmp(entry->name, "exec") == 0) {
        multi_refuse_exec(s, MULTI_EXEC_ARITY, out);
    } else if (entry != NULL && has_too_many(entry, argc)) {
        buffer_printf(out, "-ERR '%s' takes at most %u arguments\r\n", entry->name, OWN_WORDS_MAX - 1);
    } else if (entry != NULL) {
        reply_wrong_arity(out, entry->name);
    } else if (arg_is_http(argv[0])) {
        node_log(s->owner->node, 1, "HTTP on the port for clients, from %s: the connection is closed",
                 conn_peer_name(s->conn));
        conn_close(s->conn, "HTTP");
    } else {
        reply_unknown_command(out, argv, argc);
    }
}

/* While the content is loaded, Redis answers the commands that don't need it. */
static bool is_loading(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                       unsigned argc)
{
    if (!replica_is_loading(group_replica(s->at->group)) ||
        (entry->run == NULL && gather_spans_groups(s, entry->row))) {
        return false; /* gather.c checks each group */
    }
    if (entry->is_container && argc > 1) {
        const struct command_entry *sub = command_find_sub(entry, argv[1]);
        return sub != NULL && (sub->row->flags & COMMAND_LOADING) == 0; /* an unknown one is told so, or it is HELP */
    }
    return entry->run == NULL || (entry->row->flags & COMMAND_LOADING) == 0;
}

/* The store checks subcommands when it executes; those that are queued must be refused before. */
static bool store_would_refuse(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                               unsigned argc, struct resp_buffer *out)
{
    struct render render;

    render_init(&render, out, s->proto);
    return entry->stored && !store_command_check(entry->row, argv, argc, &render.reply);
}

/* Is this XREAD without BLOCK, or its like? GETFILL may wait for the lease also without. */
static bool is_plain(const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    return entry->stored && (entry->row->flags & COMMAND_BLOCKING) != 0 && entry->run != run_getfill &&
           !block_is_wanted(entry->row, argv, argc) && !follow_is_wanted(entry, argv, argc);
}

/* May a client give this command before the node knows the users of the cluster? Operators see how far the node is.
 * If MULTI were refused, the rest of its pipeline could run outside a transaction once the users are known. */
static bool needs_no_users(const struct command_entry *leaf)
{
    return strcmp(leaf->name, "lockstep|status") == 0 || strcmp(leaf->name, "multi") == 0 ||
           ((leaf->row->flags & COMMAND_NO_AUTH) != 0 && strcmp(leaf->name, "auth") != 0 &&
            strcmp(leaf->name, "hello") != 0);
}

/* NULL: the client may give this command, if there is a password. Otherwise the error. A node that joins has no
 * password; LOCKSTEP JOIN tells nothing that the port for nodes does not tell. */
static const char *distrust(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                            unsigned argc)
{
    const struct command_entry *leaf = entry->is_container ? command_leaf(entry, argv, argc) : entry;

    if (!s->is_trusted && s->in_multi) { /* it may leave its transaction, but not fill it */
        const bool leaves = strcmp(leaf->name, "discard") == 0 ||
                            ((leaf->row->flags & COMMAND_NO_AUTH) != 0 && (leaf->row->flags & COMMAND_IN_MULTI) != 0);
        return leaves ? NULL : s->owner->rights->is_ignorant ? ERROR_LOADING : ERROR_NOAUTH;
    }
    if (s->owner->rights->is_ignorant) {
        return needs_no_users(leaf) ? NULL : ERROR_LOADING;
    }
    return s->is_trusted || (leaf->row->flags & COMMAND_NO_AUTH) != 0 ? NULL : ERROR_NOAUTH;
}

/* Write the error, if there is one. An EXEC that gets it is discarded. */
static bool turn_down(struct session *s, const struct client_request *r, const char *error, struct resp_buffer *out)
{
    if (error != NULL && strcmp(r->entry->name, "exec") == 0) {
        multi_refuse_exec(s, error, out);
    } else if (error != NULL) {
        resp_write_error(out, error, strlen(error));
    }
    return error != NULL;
}

/* True: the node's shard is not part of the cluster, and the error is written. */
static bool refuses_outside(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const struct store_request request = {.command = r->entry->row, .argv = r->argv, .argc = r->argc};
    const char *error = outside_refusal(s, r);

    return error != NULL && (redirect_refuses_outside(s, &request, out) || turn_down(s, r, error, out));
}

/* Does the user lack the right? Then the error is written. Either way the audit log is told. */
static bool is_forbidden(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const char *error = rights_check(s, r->entry, r->argv, r->argc);

    if (error == NULL && s->remote == NULL && (s->is_audited || audit_is_always_told(r->entry->row))) {
        audit_command(s, r->entry, r->argv, r->argc);
    }
    return turn_down(s, r, error, out);
}

/* True: the reply is written. */
static bool execute(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const struct command_entry *entry = r->entry;

    if (s->owner->has_merge_groups && (entry->row->flags & COMMAND_SCRIPT) != 0 && reload_answers(s, r, out)) {
        return true;
    }
    if (s->owner->is_sharded && s->remote == NULL && s->owner->takes_shared != NULL &&
        s->owner->takes_shared(s, r, out)) {
        return true;
    }
    if (r->is_forwarded) {
        return forward(s, r, entry->run != NULL && !is_plain(entry, r->argv, r->argc), out);
    }
    if (entry->stored) {
        tracking_read(s, entry->row, r->argv, r->argc);
    }
    if (entry->run != NULL && !is_plain(entry, r->argv, r->argc)) {
        run_here(s, entry, r->argv, r->argc, out);
    } else if (gather_spans_groups(s, entry->row)) {
        session_sample(s, entry->row, r->argv, r->argc);
        gather_start(s, r, out);
        pace_routed(&s->owner->observer.pace);
    } else if (!redirect_refuses(s, entry->row, r->argv, r->argc, out) && !spend_takes(s, r)) {
        const bool adapted = parts_adapt_read_mode(s, entry->row, r->argv, r->argc);
        submit(s, entry->row, r->argv, r->argc);
        if (adapted) {
            parts_update(s);
        }
        return false;
    }
    return true;
}

/* As `execute`. */
static bool queue_or_execute(struct session *s, struct client_request r, struct resp_buffer *out)
{
    if (search_may_concern(r.entry->row) && search_takes(s, &r, out)) {
        return true;
    }
    struct iovec *with_text = sent_scripts_concern(r.entry->row) ? sent_scripts_supply(s, &r) : NULL;
    bool is_answered = true;

    if (s->in_multi && (r.entry->row->flags & COMMAND_IN_MULTI) == 0) {
        multi_queue(s, r.entry, r.argv, r.argc, out);
    } else {
        is_answered = execute(s, &r, out);
    }
    free(with_text);
    return is_answered;
}

/* Redis calls a command rejected if it was not executed. */
static void reject(struct session *s, const struct client_request *r)
{
    if (r->entry != NULL) {
        s->owner->observer.meter.rows[command_leaf(r->entry, r->argv, r->argc)->number].rejected++;
    }
    multi_reject(s, r->argv[0]);
}

static inline bool misses_group(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                                unsigned argc)
{
    return (entry->row->flags & COMMAND_ALL_KEYS) != 0 &&
           gather_misses_group(s, &(struct store_request){.command = entry->row, .argv = argv, .argc = argc});
}

static void route(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const struct command_entry *entry = r->entry;
    struct error_counts *errors = &s->owner->errors;
    const uint64_t errors_before = errors->total;
    const size_t begin = out->len;
    const bool valid = is_valid(entry, r->argc);
    const char *distrusted = valid ? distrust(s, entry, r->argv, r->argc) : NULL;

    if (!valid) {
        refuse(s, entry, r->argv, r->argc, out);
        reject(s, r);
    } else if (distrusted != NULL) {
        resp_write_error(out, distrusted, strlen(distrusted));
        reject(s, r);
    } else if (is_forbidden(s, r, out)) {
        reject(s, r);
    } else if (subscribe_answers(s, entry, r->argv, r->argc, out)) {
        if (out->len > begin && out->data[begin] == '-') { /* else it is the reply to PING */
            reject(s, r);
        }
    } else if (is_loading(s, entry, r->argv, r->argc)) {
        resp_write_error(out, ERROR_LOADING, sizeof ERROR_LOADING - 1);
        reject(s, r);
    } else if (store_would_refuse(s, entry, r->argv, r->argc, out) || refuses_outside(s, r, out) ||
               turn_down(s, r, misses_group(s, entry, r->argv, r->argc) ? ERROR_NO_GROUP : NULL, out) ||
               (is_for_own_shard(s, r) && turn_down(s, r, busy_refusal(s, entry, r->argv, r->argc), out))) {
        reject(s, r);
    } else if (r->refusal != NULL) {
        resp_write_error(out, r->refusal, strlen(r->refusal));
        reject(s, r);
    } else if (s->in_multi && follow_is_wanted(entry, r->argv, r->argc)) {
        resp_write_error(out, ERROR_FEED_MULTI, sizeof ERROR_FEED_MULTI - 1);
        reject(s, r);
    } else if (!queue_or_execute(s, *r, out)) {
        return;
    }
    if (out->len > begin) { /* this node has answered the command, or refused it */
        error_counts_reply(errors, errors_before, out->data + begin, out->len - begin);
    }
}

/* Route a request while replies are off (CLIENT REPLY OFF or SKIP). */
static void route_muted(struct session *s, const struct client_request *request)
{
    const struct reply_place place = replies_place(s);
    struct resp_buffer *scratch = &s->owner->scratch;

    if (s->reply_mode == SESSION_REPLY_SKIP) {
        s->reply_mode = SESSION_REPLY_SKIPPED; /* the request may be another CLIENT REPLY SKIP */
    }
    route(s, request, scratch);
    if (s->reply_mode == SESSION_REPLY_ON) { /* the command that turns replies on is answered */
        resp_buffer_append(place.out, scratch->data, scratch->len);
        replies_written(s, &place);
    } else if (s->reply_mode == SESSION_REPLY_SKIPPED) {
        s->reply_mode = SESSION_REPLY_ON;
        session_update_slow(s);
    }
    resp_buffer_clear(scratch);
}

/* False: the request is kept, and comes again. */
static bool find_destination(struct session *s, struct client_request *r)
{
    if (session_forwards(s) || s->routing != NULL) {
        forward_classify(s, r);
        if (r->refusal == NULL && forward_must_wait(s, r) && dispatch_later(s, r, dispatch_again)) {
            return false;
        }
    }
    return r->refusal != NULL || node_groups(s->owner->node) == 1 || keys_select_group(s, r);
}

static void route_slowly(struct session *s, const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    struct client_request request = {.entry = entry, .argv = argv, .argc = argc};
    const bool valid = is_valid(entry, argc);

    if (valid &&
        ((s->remote == NULL && client_pause_takes(s, &request)) ||
         (s->owner->is_outside && s->remote == NULL && request.refusal == NULL &&
          distrust(s, entry, argv, argc) == NULL && !is_loading(s, entry, argv, argc) && outside_takes(s, &request)) ||
         (s->remote == NULL && request.refusal == NULL && !find_destination(s, &request)) ||
         (request.refusal == NULL && catch_up_takes(s, &request)) || confirm_takes(s, &request))) {
        return; /* it comes again */
    }
    if (s->reply_mode != SESSION_REPLY_ON) {
        route_muted(s, &request);
    } else {
        const struct reply_place place = replies_place(s);
        route(s, &request, place.out);
        replies_written(s, &place);
    }
    tracking_routed(s, entry);
}

bool dispatch_later(struct session *s, struct client_request *request, void (*run)(struct wait *wait))
{
    struct wait *wait = wait_new(s, sizeof *wait, request->argv, request->argc);

    if (wait == NULL) {
        request->refusal = ERROR_NO_MEMORY;
        return false;
    }
    wait->run = run;
    session_wait(s, wait);
    return true;
}

void dispatch_again(struct wait *wait)
{
    struct session *s = wait->session;
    struct iovec *argv = wait->argv;
    const unsigned argc = wait->argc;

    session_pause(s, SESSION_PAUSE_ORDER); /* no other request comes before this one has been routed */
    wait->argv = NULL;
    wait_end(wait);
    route_slowly(s, command_table_find(s->owner->commands, argv[0].iov_base, argv[0].iov_len), argv, argc);
    free(argv);
    session_unpause(s, SESSION_PAUSE_ORDER);
}

bool dispatch_request(void *data, struct conn *conn, const struct iovec *argv, unsigned argc)
{
    struct session *s = data;
    struct sessions *owner = s->owner;

    (void)conn;
    if (argc == 0) {
        return s->paused == 0;
    }
    const struct command_entry *entry = command_table_find(owner->commands, argv[0].iov_base, argv[0].iov_len);
    s->last_ms = uv_now(owner->loop);
    s->last = entry;
    owner->commands_processed += s->remote == NULL;
    if (!list_empty(&owner->monitors) && s->remote == NULL && is_valid(entry, argc) &&
        distrust(s, entry, argv, argc) == NULL && rights_allow(s, entry, argv, argc)) {
        monitor_show(s, entry, argv, argc);
    }
    if (entry != NULL && entry->run == NULL && !s->slow && !owner->config->redirect &&
        (!owner->is_sharded || (entry->row->keys[0].use != 0 && (entry->row->flags & COMMAND_GUARD) == 0)) &&
        !replica_is_loading(group_replica(owner->first_group)) && store_command_arity_ok(entry->row, argc) &&
        (!s->first.exec.user.is_restricted || rights_allow(s, entry, argv, argc)) &&
        !audit_is_always_told(entry->row) && !misses_group(s, entry, argv, argc) &&
        (!busy_is_on(owner->config) || busy_refusal(s, entry, argv, argc) == NULL)) {
        if (sent_scripts_concern(entry->row)) {
            sent_scripts_note(s, &(struct client_request){.entry = entry, .argv = argv, .argc = argc});
        }
        submit(s, entry->row, argv, argc); /* the straight path */
    } else {
        route_slowly(s, entry, argv, argc);
    }
    return s->paused == 0;
}

/* The first argument of most commands is a key. To find out for sure would cost more than a fetch in vain. */
void dispatch_preview(void *sessions, const struct server_preview *previews, unsigned n)
{
    const struct session *s = previews[0].session;
    struct iovec keys[SERVER_PREVIEWS_MAX];
    unsigned n_keys = 0;

    (void)sessions;
    for (unsigned i = 0; i < n; i++) {
        __builtin_prefetch(previews[i].session);
        if (previews[i].argc > 1) {
            keys[n_keys++] = previews[i].argv[1];
        }
    }
    executor_prefetch(s->at->executor, s->database, keys, n_keys);
}
