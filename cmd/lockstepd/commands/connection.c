/* Commands about the connection itself. */

#include "base/levels.h"
#include "cmd/lockstepd/calls/modules.h"
#include "cmd/lockstepd/commands/users/login.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/users/connection_limits.h"

/* PING and ECHO: the store executes them, without its data and without the log. */
void run_without_data(struct call *call)
{
    struct store *store = group_store(call->session->owner->first_group);
    struct render render;
    if (call->argc == 2) { /* the store would pause in a long string, which only the executor can handle */
        resp_write_bulk(call->out, call->argv[1].iov_base, call->argv[1].iov_len);
        return;
    }
    render_init(&render, call->out, call->proto);
    store_read(store, call->command->row, call->argv, call->argc, &render.reply);
}

void run_quit(struct call *call)
{
    call_ok(call);
    session_finish(call->session);
}

void run_reset(struct call *call)
{
    session_reset(call->session);
    resp_write_status(call->out, "RESET");
}

/* A node that has just started may not know the feature level yet. The executor checks it for each later command. */
void run_select(struct call *call)
{
    int64_t index;
    unsigned database;
    const struct replica *replica = group_replica(call->session->owner->first_group);
    if (!arg_integer(call->argv[1], &index)) {
        call_not_integer(call);
    } else if (index < INT32_MIN || index > INT32_MAX) {
        call_invalid(call, "ERR value is out of range, value must between %d and %d", INT32_MIN, INT32_MAX);
    } else if (!arg_database(call->argv[1], call->session->owner->config->databases, &database)) {
        call_invalid(call, "ERR DB index is out of range");
    } else if (database != 0 && !replica_feature_level_may_be(replica, LEVEL_DATABASES) &&
               merge_group_own(call->session->owner->node) == NULL) { /* a merge group implies the level */
        call_error(call, ERROR_ONE_DATABASE);
    } else {
        call->session->settings.database = database;
        parts_update(call->session);
        call_ok(call);
    }
}

/* Checks the connection limits after a login. Returns false if the client exceeds one: the error is then its last
 * reply. Inside EXEC the connection can't close, so the client's next command is refused instead. */
static bool may_stay(struct call *call, bool is_hello)
{
    const char *error = call->in_exec ? NULL : connection_limits_login(call->session, is_hello);

    if (error != NULL) {
        call_error(call, "%s", error);
        session_finish(call->session);
    }
    return error == NULL;
}

/* Authenticates the client. Returns false after an error reply, or if the command will be retried later. */
static bool log_in(struct call *call, struct iovec user, struct iovec password)
{
    if (login_asks_leader(call, user, password)) {
        return false;
    }
    if (permissions_login(call->session, user, password)) {
        return true;
    }
    if (!login_waits(call)) {
        permissions_note_refusal(call->session, user);
        call_error(call, "WRONGPASS invalid username-password pair or user is disabled.");
    }
    return false;
}

void run_auth(struct call *call)
{
    const struct iovec user = call->argc == 3 ? call->argv[1] : (struct iovec){"default", 7};
    if (call->argc > 3) {
        call_syntax_error(call);
    } else if (call->argc == 2 && call->session->owner->permissions->users.standard->no_password) {
        if (!login_waits(call)) {
            call_invalid(call, "ERR AUTH <password> called without any password configured for the default user. Are "
                               "you sure your configuration is correct?");
        }
    } else if (log_in(call, user, call->argv[call->argc - 1]) && may_stay(call, false)) {
        call_ok(call);
    }
}

static void hello_reply(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct resp_buffer *out = call->out;
    const bool is_primary = primary_is_self(owner->node);
    resp_write_map(out, call->proto, owner->config->zone != NULL ? 8 : 7);
    call_pair_text(call, "server", owner->config->standalone ? "redis" : "lockstep");
    call_pair_text(call, "version", REDIS_VERSION);
    call_bulk_text(call, "proto");
    resp_write_integer(out, call->proto);
    call_bulk_text(call, "id");
    resp_write_integer(out, (int64_t)conn_id(call->session->conn));
    call_pair_text(call, "mode", redirect_is_cluster_mode(call->session) ? "cluster" : "standalone");
    call_pair_text(call, "role", is_primary ? "master" : "replica");
    call_bulk_text(call, "modules");
    modules_write_list(out, call->proto);
    if (owner->config->zone != NULL) {
        call_pair_text(call, "availability_zone", owner->config->zone);
    }
}

/* What HELLO asks for. */
struct hello_options {
    int64_t version;
    const struct iovec *name; /* NULL: none */
    struct read_mode mode;
    bool has_mode;
};

/* Parses the option at argv[`*at`], and moves `*at` past it. AUTH logs in at once. Returns false after an error
 * reply. */
static bool hello_option(struct call *call, unsigned *at, struct hello_options *hello)
{
    const struct iovec *word = &call->argv[*at];
    const unsigned more = call->argc - *at - 1;

    if (arg_is(*word, "auth") && more >= 2) {
        *at += 3;
        return log_in(call, word[1], word[2]);
    }
    if (arg_is(*word, "setname") && more >= 1) {
        hello->name = &word[1];
        *at += 2;
        return call_check_client_name(call, word[1]);
    }
    if (arg_is(*word, "readmode")) {
        const char *error;
        const unsigned taken = read_mode_parse(word + 1, more, &hello->mode, &error);
        hello->has_mode = taken > 0;
        *at += taken + 1;
        if (taken == 0) {
            call_invalid(call, "%s", error);
        }
        return taken > 0;
    }
    char option[128];
    (void)arg_text(*word, option, sizeof option);
    call_invalid(call, "ERR Syntax error in HELLO option '%s'", option);
    return false;
}

/* Returns false after an error reply. */
static bool hello_parse(struct call *call, struct hello_options *hello)
{
    if (call->argc > 1 && !arg_integer(call->argv[1], &hello->version)) {
        call_invalid(call, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (hello->version != 2 && hello->version != 3) {
        call_error(call, "NOPROTO unsupported protocol version");
        return false;
    }
    for (unsigned i = 2; i < call->argc;) {
        if (!hello_option(call, &i, hello)) {
            return false;
        }
    }
    return true;
}

void run_hello(struct call *call)
{
    struct session *s = call->session;
    struct hello_options hello = {.version = s->settings.proto};

    if (!hello_parse(call, &hello)) {
        return;
    }
    if (!s->login.is_trusted) {
        call_error(call,
                   "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> "
                   "AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol "
                   "version at the same time");
        return;
    }
    if (!may_stay(call, true)) {
        return;
    }
    if (hello.has_mode && !parts_set_read_mode(s, &hello.mode)) {
        call_error(call, "%s", ERROR_NO_MEMORY);
        return;
    }
    s->settings.read_mode_is_chosen = s->settings.read_mode_is_chosen || hello.has_mode;
    if (hello.name != NULL) {
        session_set_text(&s->name, *hello.name);
    }
    s->settings.proto = (int)hello.version;
    call->proto = (int)hello.version;
    hello_reply(call);
}
