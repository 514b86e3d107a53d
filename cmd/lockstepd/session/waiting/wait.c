#include "cmd/lockstepd/session/waiting/wait.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/router/legacy.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/groups/keys.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/submit.h"
#include "store/blocking.h"

/* A request that was refused is sent again after this time. */
#define RETRY_MS 20u

static void set_state(struct wait *wait, enum wait_state state)
{
    static const unsigned successors[] = {
        [WAIT_QUEUED] = 1u << WAIT_READY | 1u << WAIT_BUSY,
        [WAIT_READY] = 1u << WAIT_BUSY,
        [WAIT_BUSY] = 1u << WAIT_READY | 1u << WAIT_PARKED,
        [WAIT_PARKED] = 1u << WAIT_DUE,
        [WAIT_DUE] = 1u << WAIT_BUSY,
    };

    assert(state == wait->state || (successors[wait->state] & 1u << state) != 0);
    wait->state = state;
    if (wait_is_scheduled(wait)) {
        wait->event = WAIT_NOTHING;
        deferred_schedule(&wait->sessions->steps, &wait->step);
    } else {
        deferred_cancel(&wait->step);
    }
}

static bool is_between_tries(const struct wait *wait)
{
    return wait->state == WAIT_PARKED || wait->state == WAIT_DUE;
}

/* --- Ends --------------------------------------------------------------------------------------------------------- */

static struct resp_buffer *output_of(const struct wait *wait)
{
    return wait->mute ? &wait->sessions->scratch : conn_output(wait->session->conn);
}

struct call wait_call(struct wait *wait)
{
    struct resp_buffer *out = output_of(wait);

    wait->reply_begin = out->len;
    return (struct call){.session = wait->session, .out = out, .proto = wait->session->settings.proto};
}

void wait_stop(struct wait *wait)
{
    deferred_cancel(&wait->step);
    timeout_clear(&wait->sessions->timeouts, &wait->timeout);
    list_remove(&wait->watcher.link);
}

static void release(struct wait *wait)
{
    assert(wait->session->wait == wait);
    wait_stop(wait);
    wait->session->wait = NULL;
    if (wait->release != NULL) {
        wait->release(wait);
    }
}

void wait_end(struct wait *wait)
{
    struct session *s = wait->session;
    const struct resp_buffer *out = output_of(wait);
    const struct iovec reply = out->len > wait->reply_begin
                                   ? (struct iovec){out->data + wait->reply_begin, out->len - wait->reply_begin}
                                   : AUDIT_NO_REPLY;

    error_counts_reply(&s->owner->errors, s->owner->errors.total, reply.iov_base, reply.iov_len);
    audit_change_answered(s, reply);
    if (out->len > wait->reply_begin) {
        client_state_end(s, replies_error_text(reply));
    }
    resp_buffer_clear(&s->owner->scratch);
    release(wait);
    session_unpause(s, SESSION_PAUSE_WAIT);
}

void wait_fail(struct wait *wait, const char *error)
{
    resp_write_error(wait_call(wait).out, error, strlen(error));
    wait_end(wait);
}

void wait_pass_on(struct wait *wait, struct reply_view *reply)
{
    replies_render(&reply->whole, wait_call(wait).out, wait->session->settings.proto);
    wait_end(wait);
}

void wait_run_again(struct wait *wait)
{
    struct call call = wait_call(wait);

    call.command = command_table_find(wait->sessions->commands, wait->argv[0].iov_base, wait->argv[0].iov_len);
    call.argv = wait->argv;
    call.argc = wait->argc;
    call.is_last_try = true;
    call.command->run(&call);
    if (call.is_invalid) {
        client_state_excuse(call.session);
    }
}

void wait_cancel(struct wait *wait)
{
    audit_change_answered(wait->session, (struct iovec){.iov_len = 0});
    release(wait);
}

void wait_input_ended(struct wait *wait)
{
    if (wait->endless && is_between_tries(wait)) {
        conn_close_after_write(wait->session->conn);
    }
}

/* True if a blocked client has hung up: nothing may be popped for it, and its connection closes after earlier replies.
 * The socket is polled, because one I/O thread may report a push before another reports an earlier hang-up. */
static bool close_if_left(struct wait *wait)
{
    const bool is_left = wait->endless && is_between_tries(wait) &&
                         (wait->session->input_ended || conn_has_hung_up(wait->session->conn));

    if (is_left) {
        wait_input_ended(wait);
    }
    return is_left;
}

/* --- Tries -------------------------------------------------------------------------------------------------------- */

void wait_go(struct wait *wait)
{
    set_state(wait, is_between_tries(wait) ? WAIT_DUE : WAIT_READY);
}

void wait_go_now(struct wait *wait)
{
    if (wait_is_scheduled(wait)) {
        wait->step.run(&wait->step);
    }
}

void wait_wake(struct wait *wait)
{
    if (wait->state == WAIT_PARKED) {
        wait_go(wait);
    } else {
        wait->event = WAIT_CHANGED;
    }
}

void wait_park_without_timer(struct wait *wait)
{
    set_state(wait, WAIT_PARKED);
    wait->event = WAIT_NOTHING;
}

static void park_until(struct wait *wait, uint64_t at_ms, bool again)
{
    set_state(wait, WAIT_PARKED);
    if (close_if_left(wait) || again) {
        wait_go(wait);
    } else if (at_ms != WAIT_NO_DEADLINE) {
        timeout_set(&wait->sessions->timeouts, &wait->timeout, at_ms);
    }
}

static void become_blocked(struct wait *wait)
{
    if (wait->is_not_yet_blocked && wait->session != NULL && wait->session->remote != NULL) {
        remote_blocked(wait->session->remote);
    }
    wait->is_not_yet_blocked = false;
}

void wait_park(struct wait *wait, bool again)
{
    become_blocked(wait);
    park_until(wait, wait->deadline_ms, again);
}

static void park_for(struct wait *wait, uint64_t ms, bool again)
{
    const uint64_t at_ms = uv_now(wait->sessions->loop) + ms;

    park_until(wait, at_ms < wait->deadline_ms ? at_ms : wait->deadline_ms, again);
}

void wait_park_for(struct wait *wait, uint64_t ms, bool again)
{
    become_blocked(wait);
    park_for(wait, ms, again);
}

void wait_retry(struct wait *wait, bool again)
{
    park_for(wait, RETRY_MS, again);
}

static void try_answer(struct wait *wait)
{
    const bool late = wait->late || uv_now(wait->sessions->loop) >= wait->deadline_ms;

    if (wait->error != NULL) {
        wait_fail(wait, wait->error);
    } else if (wait->answer(wait, late)) {
        wait_end(wait);
    } else if (wait->state == WAIT_BUSY) {
        assert(!late);
        watchers_add(&wait->sessions->watchers, &wait->watcher);
        park_until(wait, wait->deadline_ms, false);
    }
}

static void check_cb(struct watcher *watcher)
{
    struct wait *wait = LIST_OWNER(watcher, struct wait, watcher);

    if (wait->answer != NULL) {
        try_answer(wait);
    } else if (wait->is_ready(wait)) {
        wait_wake(wait);
    }
}

static bool has_moved(const struct wait *wait)
{
    return (wait->outcome == EXEC_OTHER_SHARD || wait->outcome == EXEC_SLOT_MOVES ||
            wait->outcome == EXEC_OTHER_PREFIXES) &&
           session_forwards(wait->session) && !wait->spans_shards;
}

/* The client began to wait while the cluster had one shard, and now its keys are in another. The command is forwarded
 * like a new one, and its timeout restarts. */
static void forward_again(struct wait *wait)
{
    struct iovec *old = wait->argv, *argv = args_copy(old, wait->argc); /* some arguments may be freed with the wait */

    if (argv == NULL) {
        wait_fail(wait, ERROR_NO_MEMORY);
        return;
    }
    wait->argv = argv;
    dispatch_again(wait);
    free(old); /* not earlier, since `release` needs the names of the keys */
}

static void step_cb(struct deferred_call *step)
{
    struct wait *wait = LIST_OWNER(step, struct wait, step);

    if (close_if_left(wait)) {
        wait_cancel(wait);
        return;
    }
    set_state(wait, WAIT_BUSY);
    if (has_moved(wait) && wait->is_blocking && !wait->late) {
        forward_again(wait);
    } else if (wait->is_ready != NULL && !wait->late && !wait->is_ready(wait)) {
        watchers_add(&wait->sessions->watchers, &wait->watcher);
        park_until(wait, wait->deadline_ms, false);
    } else {
        (wait->answer != NULL ? try_answer : wait->run)(wait);
    }
}

static void go_if_parked(struct wait *wait)
{
    if (wait->state == WAIT_PARKED) {
        wait_go(wait);
        wait->event = wait->late ? WAIT_EXPIRED : WAIT_NOTHING;
    }
}

static void timeout_cb(struct timeout *timeout)
{
    struct wait *wait = LIST_OWNER(timeout, struct wait, timeout);

    wait->late = wait->late || uv_now(wait->sessions->loop) >= wait->deadline_ms;
    go_if_parked(wait);
}

bool session_unblock(struct session *s, bool with_error)
{
    struct wait *wait = s->wait;

    if (wait == NULL || !wait_has_begun(wait) || !wait->is_blocking) {
        return false;
    }
    wait->late = true;
    wait->error = with_error ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : wait->error;
    go_if_parked(wait);
    return true;
}

bool session_is_blocked(const struct session *s)
{
    return s->wait != NULL ? !s->wait->is_not_yet_blocked : s->remote != NULL && remote_has_proxy_waiter(s->remote);
}

/* --- Questions ---------------------------------------------------------------------------------------------------- */

static void read_reply(struct session *s, struct reply_view *reply, void *request, struct resp_buffer *out)
{
    const enum exec_outcome outcome = (enum exec_outcome)((const struct exec_request *)request)->outcome;

    (void)out; /* after CLIENT REPLY SKIP only the wait knows where the reply goes */
    if (reply == NULL) {
        wait_fail(s->wait, s->wait->no_memory);
    } else {
        s->wait->outcome =
            reply->first.kind == REPLY_ERROR ? legacy_error_outcome(outcome, reply->first.text) : EXEC_EXECUTED;
        if (outcome == EXEC_OTHER_SHARD && (!s->is_routed || s->remote != NULL)) {
            s->wait->outcome = EXEC_SLOT_MOVES; /* this client can't follow -MOVED */
        }
        if (wait_refusal(s->wait->outcome) != NULL && s->wait->is_blocking &&
            uv_now(s->owner->loop) >= s->wait->deadline_ms) {
            s->wait->late = true; /* a last try could take as long again */
        }
        s->wait->reader(s->wait, reply);
    }
}

static void ask_shards(struct session *s, struct exec_request *request, const struct store_request *in)
{
    struct router_input input = submit_input(s, FORWARD_RECORD, in, forward_slot_of(s, in));
    struct group *group = node_groups(s->owner->node) > 1 ? keys_locate(s, in).group : NULL;
    const bool tracks = s->tracking != NULL && (in->command->flags & COMMAND_BLOCKING) != 0;

    input.to.group = group != NULL ? group : input.to.group;
    input.mode = EXEC_LINEARIZABLE;
    input.head.read_mode = EXEC_LINEARIZABLE;
    input.head.flags &= (uint8_t)~FORWARD_TRACKS;
    input.head.flags |=
        FORWARD_MODE_CHOSEN | (tracks ? FORWARD_TRACKS : 0) | (request->is_internal_read ? FORWARD_INTERNAL_READ : 0);
    input.head.options |= request->is_impatient ? FORWARD_IMPATIENT : 0;
    submit_routed(s, request, &input);
}

void wait_ask(struct wait *wait, const struct wait_request *q)
{
    struct exec_request *request = q->argv != NULL ? replies_expect(wait->session, read_reply) : NULL;
    struct exec_session *exec = &wait->session->at->exec;

    if (request == NULL && wait->session->replies.n_pending > 0) {
        conn_close(wait->session->conn, "out of memory"); /* an error would overtake earlier replies */
        return;
    }
    if (request == NULL) {
        wait_fail(wait, wait->no_memory);
        return;
    }
    const struct store_command *command =
        q->command != NULL ? q->command : store_command_find(q->argv[0].iov_base, q->argv[0].iov_len);
    set_state(wait, WAIT_BUSY);
    assert(command != NULL);
    wait->reader = q->reader;
    wait->no_memory = exec_may_change(command) ? ERROR_UNKNOWN : wait->no_memory;
    request->data = request;
    request->is_internal_read = q->is_internal_read;
    request->has_waited = q->has_waited;
    request->is_impatient = wait->is_blocking;
    const struct store_request in = {
        .command = command, .argv = q->argv, .argc = q->argc, .database = wait->session->settings.database};
    if (wait->spans_shards) {
        ask_shards(wait->session, request, &in);
    } else {
        submit_here(wait->session, request, q->user.id != 0 ? q->user : exec->user,
                    q->is_linearizable ? EXEC_LINEARIZABLE : exec->mode, &in);
    }
}

bool wait_reply_is(const struct reply_view *reply, const char *error)
{
    return reply->first.kind == REPLY_ERROR && arg_begins_with(reply->first.text, arg_of(error));
}

const char *wait_refusal(enum exec_outcome outcome)
{
    if (outcome == EXEC_NO_LEADER || outcome == EXEC_NO_GROUP) {
        return ERROR_CLUSTERDOWN;
    }
    const bool passes =
        outcome >= EXEC_BEHIND || outcome == EXEC_DISPUTED || outcome == EXEC_ONE_SHARD || outcome == EXEC_OTHER_GROUP;
    return passes ? ERROR_TRYAGAIN : NULL;
}

/* --- Beginning ---------------------------------------------------------------------------------------------------- */

void wait_free(struct wait *wait)
{
    free(wait->argv);
    free(wait);
}

void *wait_new(struct session *s, size_t size, const struct iovec *argv, unsigned argc)
{
    struct wait *wait = calloc(1, size);
    struct iovec *copy = wait != NULL ? args_copy(argv, argc) : NULL;

    if (copy == NULL) {
        free(wait);
        return NULL;
    }
    *wait = (struct wait){.release = wait_free,
                          .deadline_ms = WAIT_NO_DEADLINE,
                          .bytes = size + args_bytes(argv, argc),
                          .session = s,
                          .argv = copy,
                          .argc = argc};
    return wait;
}

void *wait_new_for(struct call *call, size_t size)
{
    void *wait = wait_new(call->session, size, call->argv, call->argc);

    if (wait == NULL) {
        call_error(call, ERROR_NO_MEMORY);
    }
    return wait;
}

const char *wait_set_blocking(struct wait *wait, const struct store_command *command)
{
    uint64_t ms = 0;
    bool is_asked;
    const char *error = store_block_time(command, wait->argv, wait->argc, &is_asked, &ms);
    const bool waits = error == NULL && is_asked;

    wait->deadline_ms = waits && ms > 0 ? uv_now(wait->session->owner->loop) + ms + 1 : WAIT_NO_DEADLINE;
    wait->endless = wait->is_blocking = waits;
    wait->is_not_yet_blocked = true;
    return error;
}

void wait_init(struct wait *wait, struct sessions *sessions)
{
    wait->sessions = sessions;
    wait->state = WAIT_PARKED;
    wait->step.run = step_cb;
    deferred_init(&wait->step);
    wait->timeout = (struct timeout){.fired = timeout_cb};
    wait->watcher.check = check_cb;
    list_init(&wait->watcher.link);
}

bool wait_is_permitted(const struct wait *wait)
{
    const struct session *s = wait->session;

    return wait->command == NULL || !wait_has_begun(wait) ||
           (s->login.is_trusted &&
            permissions_permit(s->owner->permissions, s->login.user, wait->command, wait->subcommand));
}

void wait_begin(struct wait *wait)
{
    const struct session *s = wait->session;

    if (wait_has_begun(wait)) {
        return;
    }
    set_state(wait, wait->run != NULL ? WAIT_READY : WAIT_BUSY);
    if (!wait_is_permitted(wait)) {
        wait_fail(wait, ERROR_RULES_CHANGED);
        return;
    }
    if (wait->begin != NULL) {
        wait->begin(wait);
    }
    if (s->wait != NULL && wait->answer != NULL) { /* `begin` may have ended the wait */
        try_answer(wait);
    }
}

void session_wait(struct session *s, struct wait *wait)
{
    assert(s->wait == NULL);
    wait_init(wait, s->owner);
    wait->session = s;
    wait->mute = s->settings.reply_mode != SESSION_REPLY_ON;
    wait->state = wait->begin == NULL && wait->run == NULL && wait->answer == NULL ? WAIT_BUSY : WAIT_QUEUED;
    wait->no_memory = ERROR_NO_MEMORY;
    wait->reply_begin = SIZE_MAX;
    s->wait = wait;
    session_pause(s, SESSION_PAUSE_WAIT);
    if (s->replies.n_pending == 0) {
        wait_begin(wait);
    }
}
