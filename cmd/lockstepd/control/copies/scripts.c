#include "cmd/lockstepd/control/copies/scripts.h"

#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/control/fanout.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/shards/list_check.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/sent_scripts.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/control/copies/copies.h"
#include "cmd/lockstepd/control/copies/change.h"
#include "cmd/topology/answer.h"
#include "store/libraries.h"
#include "store/tenants.h"

#define SHA_BYTES 40u
#define LIST_WAIT_US 3000000u
#define SPREAD_MAX 16u /* the most scripts that one SCRIPT EXISTS loads */

static bool is_for_all_caches(const struct session *s, const struct iovec *argv, unsigned argc)
{
    static const char *const words[] = {"load", "flush", "exists"};

    return argc > 1 && arg_is(argv[0], "script") && !s->is_routed &&
           arg_is_one_of(argv[1], words, sizeof words / sizeof words[0]);
}

/* True for SCRIPT KILL or FUNCTION KILL from a plain client, which does not know in which shard a script runs. */
static bool kills_everywhere(const struct session *s, const struct iovec *argv, unsigned argc)
{
    return argc == 2 && !s->is_routed && (arg_is(argv[0], "script") || arg_is(argv[0], "function")) &&
           arg_is(argv[1], "kill");
}

/* Checks the permissions again, since the user may have changed while the command waited for earlier ones. Returns true
 * if it has failed the wait. */
static bool is_forbidden_now(struct wait *wait)
{
    const char *error = permissions_check_deferred(wait->session, wait->argv, wait->argc);

    if (error != NULL) {
        wait_fail(wait, error);
    }
    return error != NULL;
}

/* --- FUNCTION ----------------------------------------------------------------------------------------------------- */

struct function_change {
    struct wait wait; /* must be first */
    struct copies_change *change;
};

static void function_begin_cb(struct wait *wait)
{
    struct function_change *f = (struct function_change *)wait;

    if (is_forbidden_now(wait)) {
        return;
    }
    f->change = copies_change_new(wait->session, wait->argv, wait->argc);
    if (f->change == NULL) {
        wait_fail(wait, ERROR_NO_MEMORY);
    }
}

static bool function_answer_cb(struct wait *wait, bool late)
{
    const struct copies_outcome *outcome = copies_change_poll(((struct function_change *)wait)->change);

    (void)late;
    if (outcome == NULL) {
        return false;
    }
    struct call call = wait_call(wait);
    if (outcome->error != NULL) {
        resp_write_error(call.out, outcome->error, strlen(outcome->error));
    } else if (outcome->name != NULL) {
        call_bulk_text(&call, outcome->name);
    } else {
        call_ok(&call);
    }
    return true;
}

static void function_release_cb(struct wait *wait)
{
    copies_change_free(((struct function_change *)wait)->change);
    wait_free(wait);
}

static struct wait *function_change_new(struct session *s, const struct client_request *r)
{
    struct wait *wait = wait_new(s, sizeof(struct function_change), r->argv, r->argc);

    if (wait != NULL) {
        wait->begin = function_begin_cb;
        wait->answer = function_answer_cb;
        wait->release = function_release_cb;
    }
    return wait;
}

/* --- SCRIPT ------------------------------------------------------------------------------------------------------- */

enum { SOMEWHERE_PRESENT = 1, SOMEWHERE_ABSENT = 2 };

/* One command, sent to the leaders of all groups of all shards. */
struct script_round {
    struct wait wait; /* must be first */
    struct fanout calls;
    bool is_sent, has_spread;
    uint64_t begun_us;
    unsigned n_replies;
    uint64_t missing;         /* a bit for each shard in which a group has not executed the command */
    struct resp_buffer error; /* the error of a shard that has refused the command for good */
    char sha[SHA_BYTES];      /* the reply to SCRIPT LOAD */
    uint8_t found[];          /* for SCRIPT EXISTS, the SOMEWHERE_ bits of each script */
};

static void take_reply(struct script_round *round, const struct reply_element *first, struct reply_reader *rest)
{
    struct reply_element element;

    round->n_replies++;
    if (first->kind == REPLY_BULK && first->text.iov_len == SHA_BYTES) {
        memcpy(round->sha, first->text.iov_base, SHA_BYTES);
    }
    for (size_t i = 0; first->kind == REPLY_ARRAY && i < first->n && i + 2 < round->wait.argc; i++) {
        reply_next(rest, &element);
        round->found[i] |= element.kind == REPLY_INTEGER && element.integer != 0 ? SOMEWHERE_PRESENT : SOMEWHERE_ABSENT;
    }
}

static void called_cb(void *ctx, const struct fanout_result *result)
{
    struct script_round *round = ctx;
    const struct iovec text = result->first.text;

    if (result->outcome == FANOUT_REPLIED) {
        take_reply(round, &result->first, result->rest);
    } else {
        round->missing |= fanout_bit(result->shard);
    }
    if (result->outcome == FANOUT_FAILED && round->error.len == 0 &&
        answer_of_error(text.iov_base, text.iov_len) >= ANSWER_REFUSED) {
        resp_write_error(&round->error, text.iov_base, text.iov_len);
    }
    watchers_again(&round->wait.session->owner->watchers);
}

static void script_begin_cb(struct wait *wait)
{
    struct script_round *round = (struct script_round *)wait;

    round->calls = (struct fanout){.ended = called_cb, .ctx = round};
    round->begun_us = group_now_us(wait->session->owner->first_group);
    (void)is_forbidden_now(wait);
}

/* True while a flush waits for a current list of shards: it must reach all, and this node may not know the newest. */
static bool awaits_list(struct script_round *round)
{
    const struct sessions *owner = round->wait.session->owner;
    const struct shard *first = shards_get(owner->shards, 0);
    const uint64_t waited_us = group_now_us(owner->first_group) - round->begun_us;

    if (!arg_is(round->wait.argv[1], "flush") || list_check_poll(owner->shards, waited_us) >= round->begun_us) {
        return false;
    }
    if (first != NULL && first->is_led && waited_us < LIST_WAIT_US) {
        return true;
    }
    round->missing |= 1; /* the first shard, which has the list */
    return false;
}

/* The effect of LOAD and KILL depends on whether a tenant has sent them, so the call names the tenant to leaders that
 * understand that. */
static void call_all(struct script_round *round, const struct iovec *argv, unsigned argc)
{
    const struct session *s = round->wait.session;
    const bool names_user = s->login.user->has_database_rules && !s->login.user->allows_all && argc <= 3;
    uint64_t user = s->login.user->id;
    struct iovec as_user[5] = {arg_of(SHARD_CALL_AS), {&user, sizeof user}};

    memcpy(as_user + 2, argv, (names_user ? argc : 0) * sizeof *argv);
    for (struct shards *at = s->owner->shards; at != NULL; at = shards_next(at)) {
        const uint64_t led = fanout_led(at), upgraded = names_user ? led & fanout_at_level(at, LEVEL_TENANTS) : 0;
        const uint64_t called = fanout_send(&round->calls, at, upgraded, as_user, argc + 2);
        round->missing |= fanout_listed(at) & ~called & ~fanout_send(&round->calls, at, led & ~upgraded, argv, argc);
    }
}

/* EVAL caches a script only where it runs, but SCRIPT EXISTS promises it for any key, at any node. So it loads such
 * scripts everywhere, if this node has their text. Returns true if the shards must be asked again after these calls. */
static bool spread_scripts(struct script_round *round)
{
    const struct wait *wait = &round->wait;
    const struct sessions *owner = wait->session->owner;
    const struct command_entry *entry = command_table_find(owner->commands, wait->argv->iov_base, wait->argv->iov_len);
    unsigned n = 0;

    round->has_spread = true;
    for (unsigned i = 0; i + 2 < wait->argc && n < SPREAD_MAX; i++) {
        if (round->found[i] != (SOMEWHERE_PRESENT | SOMEWHERE_ABSENT)) {
            continue;
        }
        const struct iovec load[] = {wait->argv[0], arg_of("LOAD"),
                                     sent_scripts_text(owner->sent_scripts, wait->argv[i + 2])};
        if (load[2].iov_base != NULL && permissions_allow(wait->session, entry, load, 3)) {
            call_all(round, load, 3);
            n++;
        }
    }
    return !fanout_is_done(&round->calls);
}

static void send_round(struct script_round *round)
{
    round->is_sent = true;
    round->n_replies = 0;
    resp_buffer_fini(&round->error);
    memset(round->found, 0, round->wait.argc);
    call_all(round, round->wait.argv, round->wait.argc);
}

static void reply_flushed(const struct script_round *round, struct call *call)
{
    struct resp_buffer text;

    if (round->missing == 0 && round->n_replies == 0) { /* shards were turned off while the command waited */
        call_error(call, ERROR_TRYAGAIN);
        return;
    }
    if (round->missing == 0) {
        call_ok(call);
        return;
    }
    resp_buffer_init(&text);
    copies_name_shards(&text, ERROR_FLUSH_PARTIAL, call->session->owner->shards, round->missing);
    const char *error = text.failed ? ERROR_UNKNOWN : text.data;
    resp_write_error(call->out, error, strlen(error));
    resp_buffer_fini(&text);
}

static bool script_answer_cb(struct wait *wait, bool late)
{
    struct script_round *round = (struct script_round *)wait;

    (void)late;
    if (!round->is_sent && fanout_is_done(&round->calls) && !awaits_list(round)) {
        send_round(round);
    }
    if (!round->is_sent || !fanout_is_done(&round->calls)) {
        return false;
    }
    if (!round->has_spread && spread_scripts(round)) {
        round->is_sent = false;
        return false;
    }
    struct call call = wait_call(wait);
    if (arg_is(wait->argv[1], "kill") && round->n_replies > 0) { /* the other shards say NOTBUSY */
        call_ok(&call);
    } else if (round->error.failed) {
        call_error(&call, ERROR_UNKNOWN);
    } else if (round->error.len > 0) {
        resp_buffer_append(call.out, round->error.data, round->error.len);
    } else if (arg_is(wait->argv[1], "flush")) {
        reply_flushed(round, &call);
    } else if (round->n_replies == 0) {
        call_error(&call, ERROR_TRYAGAIN);
    } else if (arg_is(wait->argv[1], "load")) {
        resp_write_bulk(call.out, round->sha, SHA_BYTES);
    } else {
        resp_write_array(call.out, wait->argc - 2);
        for (unsigned i = 0; i + 2 < wait->argc; i++) {
            resp_write_integer(call.out, round->found[i] == SOMEWHERE_PRESENT);
        }
    }
    return true;
}

static void script_release_cb(struct wait *wait)
{
    struct script_round *round = (struct script_round *)wait;

    fanout_fini(&round->calls);
    resp_buffer_fini(&round->error);
    wait_free(wait);
}

static struct wait *script_round_new(struct session *s, const struct client_request *r)
{
    struct script_round *round = wait_new(s, sizeof *round + r->argc * sizeof round->found[0], r->argv, r->argc);

    if (round == NULL) {
        return NULL;
    }
    resp_buffer_init(&round->error);
    round->wait.begin = script_begin_cb;
    round->wait.answer = script_answer_cb;
    round->wait.release = script_release_cb;
    return &round->wait;
}

/* --- Both --------------------------------------------------------------------------------------------------------- */

/* Returns the error for a command that is wrapped in IDMP or CHECK, or NULL if it is allowed. */
static const char *guard_refusal(const struct session *s, const struct client_request *r)
{
    const struct iovec *argv = r->argv;
    unsigned argc = r->argc;

    return (r->entry->row->flags & COMMAND_GUARD) != 0 && store_command_guarded(r->entry->row, &argv, &argc) != NULL
               ? multi_shards_refusal(s, argv, argc)
               : NULL;
}

bool copies_scripts_take(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    if ((r->entry->row->flags & (COMMAND_SCRIPT | COMMAND_GUARD)) == 0) {
        return false;
    }
    const bool is_function = store_changes_libraries(r->argv, r->argc);
    const char *error = guard_refusal(s, r);
    if (error == NULL && !is_function && !is_for_all_caches(s, r->argv, r->argc) &&
        !kills_everywhere(s, r->argv, r->argc)) {
        return false;
    }
    struct wait *wait = error != NULL ? NULL : is_function ? function_change_new(s, r) : script_round_new(s, r);
    if (wait == NULL) {
        error = error != NULL ? error : ERROR_NO_MEMORY;
        resp_write_error(out, error, strlen(error));
        return true;
    }
    wait->is_not_yet_blocked = true; /* the client is not blocked */
    session_wait(s, wait);
    return true;
}
