#include "cmd/lockstepd/session/dispatch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/session/checks.h"
#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/messages/monitor.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/fill.h"
#include "cmd/lockstepd/session/waiting/follow.h"
#include "cmd/lockstepd/session/waiting/bounded_decrement.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/groups/reload.h"
#include "cmd/lockstepd/session/sample.h"
#include "cmd/lockstepd/session/search/search.h"
#include "cmd/lockstepd/session/sent_scripts.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/shards/redirect.h"

#define ENDED_PENDING_MAX 16u

/* --- To the executor ---------------------------------------------------------------------------------------------- */

unsigned dispatch_ended_pending_max(const struct session *s)
{
    return unanswered_are_many(&s->owner->unanswered) ? 0 : ENDED_PENDING_MAX;
}

void dispatch_check_load(struct session *s)
{
    if ((unanswered_are_many(&s->owner->unanswered) || exec_session_must_pause(&s->at->exec, false)) &&
        s->replies.n_pending > (s->input_ended ? dispatch_ended_pending_max(s) : 0)) {
        session_pause(s, SESSION_PAUSE_BUDGET);
    }
}

/* Answers a read from the local replica, if a lease or a read grant allows it. Returns false if it must be
 * submitted. */
static bool read_at_once(struct session *s, const struct store_command *command, const struct iovec *argv,
                         unsigned argc)
{
    if (exec_is_write(command) || s->replies.n_pending > 0 || s->settings.reply_mode != SESSION_REPLY_ON) {
        return false;
    }
    struct resp_buffer *out = conn_output(s->conn);
    const size_t begin = out->len;
    render_init(&s->render, out, s->settings.proto);
    s->render.errors = &s->owner->errors;
    struct iovec value = {0};
    s->render.long_string = (command->flags & COMMAND_LENDS) != 0 ? &value : NULL;
    const bool is_read = executor_read_local(s->at->executor, &s->at->exec, command, argv, argc, &s->render.reply);
    s->render.long_string = NULL;
    if (!is_read) {
        out->len = begin; /* discard a partial reply */
    } else if (value.iov_len > 0) {
        conn_write_bulk(s->conn, value);
    }
    return is_read;
}

static void submit(struct session *s, const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    struct latency_sampler *sampler = &s->owner->observer.sampler;

    command = store_command_as_read(command, argv, argc);
    session_sample(s, command, argv, argc);
    if (read_at_once(s, command, argv, argc)) {
        sampler_routed(sampler);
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

bool dispatch_is_for_own_shard(const struct session *s, const struct client_request *r)
{
    return !r->is_forwarded || (r->slot == STORE_NO_SLOT && !scatter_gather_spans_shards(r->entry->row)) ||
           router_owns(s->owner->forwarding->router, s->at->group, r->slot);
}

/* Forwards the request to its shard, unless it is a read that can be answered at once. */
static bool forward(struct session *s, const struct client_request *r, bool needs_session, struct resp_buffer *out)
{
    const struct store_command *command = store_command_as_read(r->entry->row, r->argv, r->argc);
    const bool is_simple = !needs_session && r->slot != STORE_NO_SLOT;
    struct latency_sampler *sampler = &s->owner->observer.sampler;

    router_stats(s->owner->forwarding->router)->requests++;
    if (!needs_session) {
        session_sample(s, command, r->argv, r->argc);
    }
    const bool adapted = is_simple && parts_adapt_read_mode(s, command, r->argv, r->argc);
    const bool is_read = is_simple && s->tracking == NULL && dispatch_is_for_own_shard(s, r) &&
                         read_at_once(s, command, r->argv, r->argc);
    if (!is_read) {
        forward_command(s, r, needs_session, out);
    }
    if (adapted) {
        parts_update(s);
    }
    sampler_routed(sampler);
    return !is_read;
}

/* --- Everything else ---------------------------------------------------------------------------------------------- */

void dispatch_run(const struct command_entry *entry, struct call *call)
{
    struct meter *meter = &call->session->owner->observer.meter;
    const struct command_entry *leaf = command_leaf(entry, call->argv, call->argc);
    const size_t begin = call->out->len;

    /* Don't count commands that the executor counts, nor HELP and unknown subcommands. */
    const uint32_t executed = entry->stored ? COMMAND_READ | COMMAND_WRITE | COMMAND_LOGGED | COMMAND_BLOCKING : 0;
    if ((leaf->row->flags & executed) != 0 || leaf->is_container) {
        command_run(entry, call);
        return;
    }
    if (!store_command_arity_ok(leaf->row, call->argc)) {
        meter->rows[leaf->number].rejected++;
        command_run(entry, call); /* replies the arity error */
        return;
    }
    const struct meter_pause pause = meter_pause(meter); /* pause the timing of an enclosing EXEC */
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
    struct call call = {.session = s, .out = out, .proto = s->settings.proto, .argv = argv, .argc = argc};
    const size_t max = out->max;

    s->last = command_leaf(entry, argv, argc);
    out->max = s->owner->config->client_output_bytes; /* above it the connection closes */
    dispatch_run(entry, &call);
    out->max = max;
    if (call.is_invalid) {
        client_state_excuse(s);
    }
}

/* True if a command that can block, such as XREAD, won't this time. GETFILL may always wait for a lease. */
static bool is_plain(const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    return entry->stored && (entry->row->flags & COMMAND_BLOCKING) != 0 && entry->run != run_getfill &&
           !block_is_wanted(entry->row, argv, argc) && !follow_is_wanted(entry, argv, argc);
}

/* Executes or submits a request. Returns true if the reply has been written. */
static bool execute(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const struct command_entry *entry = r->entry;

    if (s->owner->has_merge_groups && (entry->row->flags & COMMAND_SCRIPT) != 0 &&
        reload_answer_if_redundant(s, r, out)) {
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
    } else if (scatter_gather_spans_groups(s, entry->row)) {
        session_sample(s, entry->row, r->argv, r->argc);
        scatter_gather_start(s, r, out);
        sampler_routed(&s->owner->observer.sampler);
    } else if (!redirect_refuses(s, entry->row, r->argv, r->argc, out) && !bounded_decrement_takes_over(s, r)) {
        const bool adapted = parts_adapt_read_mode(s, entry->row, r->argv, r->argc);
        submit(s, entry->row, r->argv, r->argc);
        if (adapted) {
            parts_update(s);
        }
        return false;
    }
    return true;
}

/* Queues the request in a transaction, or executes it. Returns true if the reply has been written. */
static bool queue_or_execute(struct session *s, struct client_request r, struct resp_buffer *out)
{
    if (search_may_concern(r.entry->row) && search_takes_over(s, &r, out)) {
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

/* --- After the checks ----------------------------------------------------------------------------------------------
 */

static void refuse(struct session *s, const struct client_request *r, const struct check_refusal *refusal,
                   struct resp_buffer *out)
{
    const bool is_exec = r->entry != NULL && (r->entry->row->traits & TRAIT_EXEC) != 0;
    const bool would_queue = s->in_multi && r->entry != NULL && (r->entry->row->flags & COMMAND_IN_MULTI) == 0;

    if (would_queue && (r->conditions & WHEN_OWN_COMMAND) != 0 && refusal->error != NULL) {
        client_state_end_queued(s, r, arg_of(refusal->error));
    }
    if (is_exec && refusal->aborts_exec) {
        multi_refuse_exec(s, refusal->error, out);
    } else if (refusal->error != NULL) {
        resp_write_error(out, refusal->error, strlen(refusal->error));
    }
    if (r->entry != NULL) {
        s->owner->observer.meter.rows[command_leaf(r->entry, r->argv, r->argc)->number].rejected++;
    }
    multi_reject(s, r->argv[0]);
}

/* A subscriber's PING gets an array in RESP2. */
static bool answer_subscriber(const struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const bool is_ping =
        (r->conditions & WHEN_SUBSCRIBED) != 0 && s->settings.proto == 2 && (r->entry->row->traits & TRAIT_PING) != 0;

    if (is_ping) {
        resp_write_array(out, 2);
        resp_write_text(out, "pong");
        resp_write_bulk(out, r->argc > 1 ? r->argv[1].iov_base : "", r->argc > 1 ? r->argv[1].iov_len : 0);
    }
    return is_ping;
}

/* Runs the request, or replies with `refusal`, which is NULL if the request has passed its checks. */
static void answer(struct session *s, const struct client_request *r, const struct check_refusal *refusal,
                   struct resp_buffer *out)
{
    struct error_counts *errors = &s->owner->errors;
    const uint64_t errors_before = errors->total;
    const size_t begin = out->len;

    if (refusal != NULL) {
        refuse(s, r, refusal, out);
    } else if (!answer_subscriber(s, r, out) && !queue_or_execute(s, *r, out)) {
        return;
    }
    if (out->len > begin) { /* this node has answered the command, or refused it */
        error_counts_reply(errors, errors_before, out->data + begin, out->len - begin);
        client_state_end(s, replies_error_text((struct iovec){out->data + begin, out->len - begin}));
    } else if (s->wait == NULL) { /* CLIENT REPLY OFF has no reply */
        client_state_end(s, (struct iovec){0});
    }
}

/* Answer a request while replies are off (CLIENT REPLY OFF or SKIP). */
static void answer_muted(struct session *s, const struct client_request *r, const struct check_refusal *refusal)
{
    const struct reply_position position = replies_reserve(s);
    struct resp_buffer *scratch = &s->owner->scratch;

    if (s->settings.reply_mode == SESSION_REPLY_SKIP) {
        s->settings.reply_mode = SESSION_REPLY_SKIPPED; /* the request may be another CLIENT REPLY SKIP */
    }
    answer(s, r, refusal, scratch);
    if (s->settings.reply_mode == SESSION_REPLY_ON) { /* the command that turns replies on is answered */
        resp_buffer_append(position.out, scratch->data, scratch->len);
        replies_written(s, &position);
    } else if (s->settings.reply_mode == SESSION_REPLY_SKIPPED) {
        s->settings.reply_mode = SESSION_REPLY_ON;
        session_update_conditions(s);
    }
    resp_buffer_clear(scratch);
}

static void check_and_answer(struct session *s, const struct command_entry *entry, const struct iovec *argv,
                             unsigned argc, bool is_retry)
{
    struct client_request r = {.entry = entry,
                               .argv = argv,
                               .argc = argc,
                               .conditions = checks_conditions(s, entry, argv, argc),
                               .is_retry = is_retry};
    struct check_refusal why;

    if ((r.conditions & WHEN_OWN_COMMAND) != 0) {
        client_state_begin(s, &r);
    }
    const enum check_result result = checks_run(s, &r, &why);
    const struct check_refusal *refusal = result == CHECK_REFUSE ? &why : NULL;
    if (result == CHECK_DEFER) {
        return;
    }
    if (s->settings.reply_mode != SESSION_REPLY_ON) {
        answer_muted(s, &r, refusal);
    } else {
        const struct reply_position position = replies_reserve(s);
        answer(s, &r, refusal, position.out);
        replies_written(s, &position);
    }
    tracking_routed(s, entry);
    if (refusal != NULL && refusal->closes) {
        session_finish(s);
    }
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
    check_and_answer(s, command_table_find(s->owner->commands, argv[0].iov_base, argv[0].iov_len), argv, argc, true);
    free(argv);
    session_unpause(s, SESSION_PAUSE_ORDER);
}

void dispatch_again_if_deferred(struct wait *wait)
{
    if (wait->run == dispatch_again && wait->is_ready == NULL && !wait_has_begun(wait)) {
        dispatch_again(wait);
    }
}

bool dispatch_request(void *data, struct conn *conn, const struct iovec *argv, unsigned argc)
{
    struct session *s = data;
    struct sessions *owner = s->owner;

    (void)conn;
    if (argc == 0) {
        return s->paused == 0;
    }
    client_memory_check(owner);
    const struct command_entry *entry = command_table_find(owner->commands, argv[0].iov_base, argv[0].iov_len);
    s->last_ms = uv_now(owner->loop);
    s->last = entry;
    owner->commands_processed += s->remote == NULL;
    s->usage->requests++;
    if (!list_empty(&owner->monitors) && s->remote == NULL && checks_would_permit(s, entry, argv, argc)) {
        monitor_show(s, entry, argv, argc);
    }
    if (checks_conditions(s, entry, argv, argc) == 0) {
        if (sent_scripts_concern(entry->row)) {
            sent_scripts_note(s, &(struct client_request){.entry = entry, .argv = argv, .argc = argc});
        }
        submit(s, entry->row, argv, argc); /* the fast path */
    } else {
        check_and_answer(s, entry, argv, argc, false);
    }
    return s->paused == 0;
}

/* Assume that the first argument is a key, as in most commands. Checking would cost more than a wasted prefetch. */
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
    executor_prefetch(s->at->executor, s->settings.database, keys, n_keys);
}
