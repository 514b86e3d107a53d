#include "cmd/lockstepd/session/waiting/client_pause.h"

#include <stdlib.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/session.h"
#include "store/script.h"

/* A longer pause is shortened to a year. */
#define PAUSE_MS_MAX ((int64_t)366 * 86400 * 1000)

/* --- What a pause of writes holds --------------------------------------------------------------------------------- */

enum pause_rule { PAUSE_EXEMPT, PAUSE_BY_SCRIPT_FLAGS /* the leader knows the flags */, PAUSE_APPLIES };

/* As in Redis, PFCOUNT counts as a write: its key specification says so. */
static enum pause_rule pause_rule_of_command(struct store_queued words)
{
    const struct store_command *command = store_command_find(words.argv[0].iov_base, words.argv[0].iov_len);

    if (command == NULL || !store_command_arity_ok(command, words.argc)) {
        return PAUSE_EXEMPT;
    }
    command = store_command_as_read(command, words.argv, words.argc);
    if ((command->flags & COMMAND_SCRIPT) == 0) {
        return exec_may_change(command) || (command->keys[0].use & KEY_RW) != 0 ? PAUSE_APPLIES : PAUSE_EXEMPT;
    }
    if (command->keys[0].use != 0) {
        return exec_may_change(command) ? PAUSE_BY_SCRIPT_FLAGS : PAUSE_EXEMPT;
    }
    return (store_command_measured(command, words.argv, words.argc)->flags & COMMAND_WRITE) != 0 ? PAUSE_APPLIES
                                                                                                 : PAUSE_EXEMPT;
}

static bool is_exec(const struct store_queued *request)
{
    return arg_is(request->argv[0], "exec");
}

static unsigned count_commands(const struct session *s, const struct store_queued *request)
{
    return is_exec(request) ? multi_count(s) : 1;
}

static struct store_queued command_at(const struct session *s, const struct store_queued *request, unsigned i)
{
    return is_exec(request) ? multi_command(s, i) : *request;
}

static enum pause_rule pause_rule_of(const struct session *s, const struct store_queued *request)
{
    enum pause_rule most = PAUSE_EXEMPT;

    for (unsigned i = 0; i < count_commands(s, request) && most != PAUSE_APPLIES; i++) {
        const enum pause_rule hold = pause_rule_of_command(command_at(s, request, i));
        most = hold > most ? hold : most;
    }
    return most;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void try_cb(struct wait *wait)
{
    if (wait->session->owner->pause.end_ms == 0) {
        dispatch_again(wait);
    } else {
        wait->endless = true; /* if the client hangs up, its command is dropped */
        wait_park(wait, false);
    }
}

static void pass_cb(struct wait *wait)
{
    struct client_pause *pause = &wait->session->owner->pause;

    pause->passes = wait->session;
    dispatch_again(wait);
    pause->passes = NULL;
}

static void read_flags_cb(struct wait *wait, struct reply_view *reply)
{
    wait->run = reply->first.kind == REPLY_INTEGER && reply->first.integer == 0 ? pass_cb : try_cb;
    wait_go(wait);
}

static void ask_for_flags_cb(struct wait *wait)
{
    const struct store_queued request = {.argv = wait->argv, .argc = wait->argc};
    const unsigned n = count_commands(wait->session, &request);
    struct iovec *argv = malloc((1 + 2 * (size_t)n) * sizeof *argv);
    unsigned argc = 0;

    if (argv != NULL) {
        argv[argc++] = arg_of(SCRIPT_WRITES_COMMAND);
    }
    for (unsigned i = 0; i < n && argv != NULL; i++) {
        const struct store_queued words = command_at(wait->session, &request, i);
        if (pause_rule_of_command(words) == PAUSE_BY_SCRIPT_FLAGS) {
            argv[argc++] = words.argv[0];
            argv[argc++] = words.argv[1];
        }
    }
    wait_ask(wait,
             &(struct wait_request){.reader = read_flags_cb, .argv = argv, .argc = argc, .is_internal_read = true});
    free(argv);
}

/* True for CLIENT UNPAUSE, and for the commands with which a new client logs in before it. They are never paused, or
 * nobody could end the pause. (Redis does pause CLIENT UNPAUSE if everything is paused.) */
static bool ends_pauses(const struct client_request *request)
{
    return (request->entry->row->flags & COMMAND_NO_AUTH) != 0 ||
           (request->argc == 2 && arg_is(request->argv[0], "client") && arg_is(request->argv[1], "unpause"));
}

bool client_pause_defers(struct session *s, struct client_request *request)
{
    const struct client_pause *pause = &s->owner->pause;

    if (pause->end_ms == 0 || ends_pauses(request)) {
        return false;
    }
    const enum pause_rule hold =
        pause->all ? PAUSE_APPLIES
                   : pause_rule_of(s, &(struct store_queued){.argv = request->argv, .argc = request->argc});
    if (hold == PAUSE_BY_SCRIPT_FLAGS) {
        const bool asks = pause->passes != s && dispatch_later(s, request, ask_for_flags_cb);
        if (asks) {
            s->wait->is_not_yet_blocked = true;
        }
        return asks;
    }
    return hold == PAUSE_APPLIES && dispatch_later(s, request, try_cb);
}

/* --- The pause ---------------------------------------------------------------------------------------------------- */

static void end(struct sessions *owner)
{
    owner->pause.end_ms = 0;
    owner->pause.all = false;
    timeout_clear(&owner->timeouts, &owner->pause.timeout);
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        session_update_conditions(s);
        if (s->wait != NULL && wait_has_begun(s->wait) && s->wait->run == try_cb) {
            wait_wake(s->wait);
        }
    }
}

static void fired_cb(struct timeout *timeout)
{
    end(LIST_OWNER(timeout, struct sessions, pause.timeout));
}

void run_client_pause(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct client_pause *pause = &owner->pause;
    const bool only_writes = call->argc == 4 && arg_is(call->argv[3], "write");
    int64_t ms;

    if (call->argc > 4) {
        call_error(call, "ERR unknown subcommand or wrong number of arguments for 'pause'. Try CLIENT HELP.");
        return;
    }
    if (call->argc == 4 && !only_writes && !arg_is(call->argv[3], "all")) {
        call_error(call, "ERR CLIENT PAUSE mode must be WRITE or ALL");
        return;
    }
    if (!arg_integer(call->argv[2], &ms)) {
        call_error(call, "ERR timeout is not an integer or out of range");
        return;
    }
    if (ms < 0) {
        call_error(call, "ERR timeout is negative");
        return;
    }
    /* A pause can be extended, but not shortened. */
    const uint64_t end_ms = uv_now(owner->loop) + (uint64_t)(ms < PAUSE_MS_MAX ? ms : PAUSE_MS_MAX);
    pause->end_ms = end_ms > pause->end_ms ? end_ms : pause->end_ms;
    pause->all = pause->all || !only_writes;
    pause->timeout.fired = fired_cb;
    timeout_set(&owner->timeouts, &pause->timeout, pause->end_ms);
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        session_update_conditions(s);
    }
    call_ok(call);
}

void run_client_unpause(struct call *call)
{
    end(call->session->owner);
    call_ok(call);
}
