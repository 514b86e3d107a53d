/* The commands of the Sentinel port: their table, and those about the connection. */
#include <string.h>
#include <strings.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/sentinel/internal.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

static const struct iovec default_user = {(void *)"default", 7};

/* --- Logging in --------------------------------------------------------------------------------------------------- */

static bool is_trusted(const struct sentinel_client *c)
{
    return c->sentinel->config->sentinel_password[0] == '\0' || c->knows_password || c->user != NULL;
}

static bool is_sentinel_password(const struct config *config, struct iovec name, struct iovec password)
{
    char hash[PASSWORD_HASH_BYTES];

    if (config->sentinel_password[0] == '\0' || !arg_is(name, "default") || password.iov_len > PASSWORD_BYTES_MAX) {
        return false;
    }
    password_hash_bytes(password, hash);
    return password_hashes_equal(hash, config->sentinel_password);
}

/* Authenticates the client. On failure, writes the error reply and returns false. */
static bool log_in(struct sentinel_client *c, struct call *call, struct iovec name, struct iovec password)
{
    struct sessions *sessions = c->sentinel->sessions;
    const char *from = conn_peer_name(c->conn);
    const bool knows_password = is_sentinel_password(sessions->config, name, password);
    const struct acl_user *user =
        knows_password ? NULL : permissions_admit(sessions->permissions, name, password, from, "sentinel");

    /* A `nopass` user accepts any password, but must not get into a port that has a password. */
    if (!knows_password && (user == NULL || (user->no_password && sessions->config->sentinel_password[0] != '\0'))) {
        call_error(call, "WRONGPASS invalid username-password pair or user is disabled.");
        return false;
    }
    c->knows_password = knows_password;
    c->user_serial = user != NULL ? user->serial : 0;
    session_set_text(&c->user, user != NULL ? name : (struct iovec){0});
    audit_sessionless(sessions, name, from, "sentinel", "login");
    return true;
}

bool sentinel_may_fail_over(const struct sentinel_client *c)
{
    const struct sessions *sessions = c->sentinel->sessions;
    const struct config *config = sessions->config;
    const struct permissions *permissions = sessions->permissions;
    const struct acl_user *user =
        acl_users_find(&permissions->users, c->user != NULL ? (struct iovec){c->user, strlen(c->user)} : default_user);
    const bool has_certificate = config->sentinel_tls && config->tls_auth_clients == TLS_AUTH_YES;

    if (c->knows_password) {
        return true;
    }
    if (user == NULL || !user->enabled || permissions->users_unknown ||
        !permissions_permit(permissions, user, "lockstep", "transfer")) {
        return false;
    }
    return user->no_password ? has_certificate || permissions_trust_address(permissions, conn_peer_name(c->conn))
                             : c->user != NULL && c->user_serial == user->serial;
}

static void run_auth(struct sentinel_client *c, struct call *call)
{
    if (call->argc > 3) {
        call_syntax_error(call);
    } else if (log_in(c, call, call->argc == 3 ? call->argv[1] : default_user, call->argv[call->argc - 1])) {
        call_ok(call);
    }
}

/* Handles the options of HELLO. On failure, writes the error reply and returns false. */
static bool hello_options(struct sentinel_client *c, struct call *call, const struct iovec **name)
{
    for (unsigned i = 2; i < call->argc;) {
        const struct iovec *word = &call->argv[i];
        if (arg_is(*word, "auth") && i + 2 < call->argc) {
            if (!log_in(c, call, word[1], word[2])) {
                return false;
            }
            i += 3;
        } else if (arg_is(*word, "setname") && i + 1 < call->argc) {
            *name = &word[1];
            i += 2;
        } else {
            call_syntax_error(call);
            return false;
        }
    }
    return *name == NULL || call_check_client_name(call, **name);
}

static void run_hello(struct sentinel_client *c, struct call *call)
{
    const struct iovec *name = NULL;
    int64_t version = c->proto;

    if (call->argc > 1 && (!arg_integer(call->argv[1], &version) || version < 2 || version > 3)) {
        call_error(call, "NOPROTO unsupported protocol version");
        return;
    }
    if (!hello_options(c, call, &name)) {
        return;
    }
    if (!is_trusted(c)) {
        call_error(call, ERROR_NOAUTH);
        return;
    }
    if (name != NULL) {
        session_set_text(&c->name, *name);
    }
    c->proto = (int)version;
    resp_write_map(call->out, c->proto, 6);
    call_pair_text(call, "server", "redis");
    call_pair_text(call, "version", REDIS_VERSION);
    call_bulk_text(call, "proto");
    resp_write_integer(call->out, c->proto);
    call_pair_number(call, "id", conn_id(c->conn));
    call_pair_text(call, "mode", "sentinel");
    call_bulk_text(call, "modules");
    resp_write_array(call->out, 0);
}

/* --- The connection ----------------------------------------------------------------------------------------------- */

static bool only_listens(const struct sentinel_client *c)
{
    return c->proto == 2 && c->n_subscriptions > 0;
}

static void run_ping(struct sentinel_client *c, struct call *call)
{
    if (call->argc > 2) {
        reply_wrong_arity(call->out, "ping");
    } else if (only_listens(c)) {
        resp_write_array(call->out, 2);
        call_bulk_text(call, "pong");
        resp_write_bulk(call->out, call->argc > 1 ? call->argv[1].iov_base : "",
                        call->argc > 1 ? call->argv[1].iov_len : 0);
    } else if (call->argc > 1) {
        resp_write_bulk(call->out, call->argv[1].iov_base, call->argv[1].iov_len);
    } else {
        resp_write_status(call->out, "PONG");
    }
}

static void run_quit(struct sentinel_client *c, struct call *call)
{
    call_ok(call);
    conn_close_after_write(c->conn);
}

static void run_client_id(struct sentinel_client *c, struct call *call)
{
    resp_write_integer(call->out, (int64_t)conn_id(c->conn));
}

static void run_client_setname(struct sentinel_client *c, struct call *call)
{
    if (call_check_client_name(call, call->argv[2])) {
        session_set_text(&c->name, call->argv[2]);
        call_ok(call);
    }
}

static void run_client_getname(struct sentinel_client *c, struct call *call)
{
    if (c->name != NULL) {
        call_bulk_text(call, c->name);
    } else {
        resp_write_null(call->out, call->proto);
    }
}

/* For commands that have no effect here: this port has no keys, no client list, and no configuration file. Client
 * libraries set up a Sentinel connection like any other, and give up on an error. */
static void run_nothing(struct sentinel_client *c, struct call *call)
{
    (void)c;
    call_ok(call);
}

static void run_pending_scripts(struct sentinel_client *c, struct call *call)
{
    (void)c;
    resp_write_array(call->out, 0);
}

static void refuse_change(struct sentinel_client *c, struct call *call)
{
    (void)c;
    call_error(call, "ERR This Sentinel is a Lockstep node, and reports only its own cluster. Change members with "
                     "lockstep member, and the election timeout with lockstep group set");
}

/* --- The table ---------------------------------------------------------------------------------------------------- */

static const struct sentinel_command commands[] = {
    {"auth", -2, SENTINEL_NO_AUTH, run_auth, NULL, NULL},
    {"hello", -1, SENTINEL_NO_AUTH, run_hello, NULL, NULL},
    {"quit", -1, SENTINEL_NO_AUTH | SENTINEL_SUBSCRIBED, run_quit, NULL, NULL},
    {"ping", -1, SENTINEL_SUBSCRIBED, run_ping, NULL, NULL},
    {"info", -1, 0, sentinel_run_info, NULL, NULL},
    {"role", 1, 0, sentinel_run_role, NULL, NULL},
    {"subscribe", -2, SENTINEL_SUBSCRIBED, sentinel_run_subscribe, NULL, NULL},
    {"psubscribe", -2, SENTINEL_SUBSCRIBED, sentinel_run_subscribe, NULL, NULL},
    {"unsubscribe", -1, SENTINEL_SUBSCRIBED, sentinel_run_unsubscribe, NULL, NULL},
    {"punsubscribe", -1, SENTINEL_SUBSCRIBED, sentinel_run_unsubscribe, NULL, NULL},
    {"client|id", 2, 0, run_client_id, "ID", "Return the id of this connection."},
    {"client|getname", 2, 0, run_client_getname, "GETNAME", "Return its name."},
    {"client|setname", 3, 0, run_client_setname, "SETNAME <name>", "Give it a name."},
    {"client|setinfo", 4, 0, run_nothing, "SETINFO <attribute> <value>", "Accepted, and has no effect."},
    {"client|tracking", -3, 0, run_nothing, NULL, NULL},
    {"client|no-evict", 3, 0, run_nothing, NULL, NULL},
    {"sentinel|get-master-addr-by-name", 3, SENTINEL_WAITS, sentinel_run_address,
     "GET-MASTER-ADDR-BY-NAME <master-name>", "Return the host and port of the leader."},
    {"sentinel|get-primary-addr-by-name", 3, SENTINEL_WAITS, sentinel_run_address, NULL, NULL},
    {"sentinel|master", 3, SENTINEL_WAITS, sentinel_run_master, "MASTER <master-name>", "Describe the leader."},
    {"sentinel|primary", 3, SENTINEL_WAITS, sentinel_run_master, NULL, NULL},
    {"sentinel|masters", 2, SENTINEL_WAITS, sentinel_run_masters, "MASTERS", "The same, as a list of one."},
    {"sentinel|primaries", 2, SENTINEL_WAITS, sentinel_run_masters, NULL, NULL},
    {"sentinel|replicas", 3, 0, sentinel_run_replicas, "REPLICAS <master-name>",
     "Describe the other nodes of this region."},
    {"sentinel|slaves", 3, 0, sentinel_run_replicas, NULL, NULL},
    {"sentinel|sentinels", 3, 0, sentinel_run_sentinels, "SENTINELS <master-name>", "Describe their Sentinel ports."},
    {"sentinel|myid", 2, 0, sentinel_run_myid, "MYID", "Return the id of this node."},
    {"sentinel|ckquorum", 3, 0, sentinel_run_ckquorum, "CKQUORUM <master-name>",
     "Check that this node reaches a majority."},
    {"sentinel|failover", -3, 0, sentinel_run_failover, "FAILOVER <master-name>",
     "Transfer leadership to another node. No write is lost."},
    {"sentinel|reset", 3, 0, sentinel_run_reset, NULL, NULL},
    {"sentinel|flushconfig", 2, 0, run_nothing, NULL, NULL},
    {"sentinel|pending-scripts", 2, 0, run_pending_scripts, NULL, NULL},
    {"sentinel|monitor", -2, 0, refuse_change, NULL, NULL},
    {"sentinel|remove", -2, 0, refuse_change, NULL, NULL},
    {"sentinel|set", -2, 0, refuse_change, NULL, NULL},
    {"sentinel|config", -2, 0, refuse_change, NULL, NULL},
};
#define N_COMMANDS (sizeof commands / sizeof commands[0])

/* The name of the row's subcommand, if `word` names its container. */
static const char *sub_of(const struct sentinel_command *row, struct iovec word)
{
    const size_t len = strcspn(row->name, "|");

    return row->name[len] == '|' && len == word.iov_len && strncasecmp(row->name, word.iov_base, len) == 0
               ? row->name + len + 1
               : NULL;
}

static void help(struct call *call, const char *container)
{
    unsigned n = 0;

    for (size_t i = 0; i < N_COMMANDS; i++) {
        n += sub_of(&commands[i], call->argv[0]) != NULL && commands[i].usage != NULL;
    }
    resp_write_array(call->out, 1 + 2 * (size_t)n);
    call_status(call, "%s <subcommand> [<arg> ...]. Subcommands are:", container);
    for (size_t i = 0; i < N_COMMANDS; i++) {
        if (sub_of(&commands[i], call->argv[0]) != NULL && commands[i].usage != NULL) {
            call_status(call, "%s", commands[i].usage);
            call_status(call, "    %s", commands[i].summary);
        }
    }
}

static void refuse_unknown(struct call *call)
{
    const bool is_sentinel = arg_is(call->argv[0], "sentinel");
    const char *container = is_sentinel ? "SENTINEL" : "CLIENT";
    char word[128];

    if (!is_sentinel && !arg_is(call->argv[0], "client")) {
        reply_unknown_command(call->out, call->argv, call->argc);
    } else if (call->argc == 1) {
        reply_wrong_arity(call->out, is_sentinel ? "sentinel" : "client");
    } else if (arg_is(call->argv[1], "help")) {
        help(call, container);
    } else {
        (void)arg_text(call->argv[1], word, sizeof word);
        call_error(call, "ERR unknown subcommand '%s'. Try %s HELP.", word, container);
    }
}

static bool is_named(const struct sentinel_command *row, const struct call *call)
{
    const char *sub = sub_of(row, call->argv[0]);

    return sub != NULL ? call->argc > 1 && arg_is(call->argv[1], sub)
                       : strchr(row->name, '|') == NULL && arg_is(call->argv[0], row->name);
}

const struct sentinel_command *sentinel_command_find(const struct sentinel_client *c, struct call *call)
{
    const struct sentinel_command *row = commands;

    while (row < commands + N_COMMANDS && !is_named(row, call)) {
        row++;
    }
    if (arg_is_http(call->argv[0])) {
        conn_close(c->conn, "HTTP");
    } else if (row == commands + N_COMMANDS) {
        refuse_unknown(call);
    } else if (row->arity > 0 ? call->argc != (unsigned)row->arity : call->argc < (unsigned)-row->arity) {
        reply_wrong_arity(call->out, row->name);
    } else if (!is_trusted(c) && (row->flags & SENTINEL_NO_AUTH) == 0) {
        call_error(call, ERROR_NOAUTH);
    } else if (only_listens(c) && (row->flags & SENTINEL_SUBSCRIBED) == 0) {
        call_error(
            call,
            "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in "
            "this context",
            row->name);
    } else {
        return row;
    }
    return NULL;
}
