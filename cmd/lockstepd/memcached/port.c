#include "cmd/lockstepd/memcached/port.h"

#include <stdlib.h>

#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/memcached/translator.h"
#include "cmd/lockstepd/node/client_port.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

/* While more than this many bytes are unsent, the keys of a `get` are handed out one at a time, so that the
 * connection's limits apply. */
#define BACKLOG_BYTES_MAX ((size_t)64 * 1024)
/* An upper bound on what a log entry needs beside the key and the value of an item. */
#define ENTRY_OVERHEAD_BYTES 1024u
/* The pause after a failure to bind the port again. */
#define RETRY_MS 1000u

struct memcached_port {
    uv_prepare_t iteration; /* the node's own timers wake the loop often enough */
    struct sessions *sessions;
    memcached_outage *outage;
    void *outage_ctx;
    unsigned number;   /* the port number that is listened on, or 0 while the port is closed */
    uint64_t retry_ms; /* when to bind again, on the uv_now clock; 0 unless the last attempt failed */
};

struct client {
    struct translator translator; /* must be the first member */
    struct session *session;
    uint32_t first_logins; /* login.changes, as long as the client has the user that every connection starts with */
};

static struct session *session_of(struct translator *translator)
{
    return ((struct client *)translator)->session;
}

/* --- What the translator calls ------------------------------------------------------------------------------------ */

/* `memcached-user` is looked up late, since it may be created after the client has connected. Until then the client is
 * not served as the user `default` either. */
static bool needs_login_cb(struct translator *translator)
{
    const struct client *client = (struct client *)translator;
    struct session *s = client->session;
    const char *user = s->owner->config->memcached_user;

    if (s->owner->permissions->users_unknown) {
        return false; /* submit_cb refuses its commands */
    }
    return user != NULL && s->login.changes == client->first_logins ? !permissions_assume(s, arg_of(user))
                                                                    : !s->login.is_trusted;
}

static bool submit_cb(struct translator *translator, const struct iovec *argv, unsigned argc, bool may_overtake)
{
    struct session *s = session_of(translator);

    s->settings.pipeline_order_is_chosen = may_overtake;
    if (s->owner->permissions->users_unknown && !arg_is(argv[0], "auth")) {
        replies_error(s, ERROR_LOADING);
        return s->paused == 0;
    }
    if (s->settings.database >= s->owner->config->databases) {
        replies_error(s, "ERR memcached-database is not below the option databases");
        return s->paused == 0;
    }
    return dispatch_request(s, s->conn, argv, argc) && conn_backlog(s->conn) <= BACKLOG_BYTES_MAX;
}

static void echo_cb(struct translator *translator, struct iovec bytes)
{
    struct session *s = session_of(translator);
    const struct reply_position position = replies_reserve(s);

    s->last_ms = uv_now(s->owner->loop);
    resp_write_bulk(position.out, bytes.iov_base, bytes.iov_len);
    replies_written(s, &position);
}

static void prefetch_cb(struct translator *translator, const struct iovec *keys, unsigned n)
{
    const struct session *s = session_of(translator);

    executor_prefetch(s->at->executor, s->settings.database, keys, n);
}

static void finish_cb(struct translator *translator)
{
    session_finish(session_of(translator));
}

/* --- What the connection calls ------------------------------------------------------------------------------------ */

/* The options may change while a client is connected. */
static void follow_options(struct client *client)
{
    struct session *s = client->session;
    const struct config *config = s->owner->config;
    const uint64_t fitting = config->entry_bytes_max - ENTRY_OVERHEAD_BYTES, wanted = config->memcached_item_bytes_max;

    client->translator.item_bytes_max = wanted < fitting ? wanted : fitting;
    client->translator.database = config->memcached_database;
    if (s->settings.database != config->memcached_database) {
        s->settings.database = config->memcached_database;
        parts_update(s);
    }
}

static void *open_cb(void *session)
{
    static const struct translator_ops ops = {needs_login_cb, submit_cb, echo_cb, prefetch_cb, finish_cb};
    struct client *client = malloc(sizeof *client);
    struct session *s = session;

    if (client == NULL) {
        return NULL;
    }
    translator_init(&client->translator, &ops, &s->owner->services->items);
    client->session = s;
    client->first_logins = s->login.changes;
    s->speaks_memcached = true;
    s->settings.pipeline_order = PIPELINE_ORDER_SLOT; /* for the commands that may overtake */
    follow_options(client);
    session_set_text(&s->lib_name, arg_of("memcached"));
    return client;
}

static enum codec_step decode_cb(void *state, struct iovec input, size_t *used)
{
    struct client *client = state;

    if (client->session->paused != 0 || !client->session->owner->services->knows_item_database) {
        return CODEC_WAIT;
    }
    follow_options(client);
    if (!translator_decode(&client->translator, input, used)) {
        return CODEC_NEEDS_INPUT;
    }
    return client->session->paused == 0 ? CODEC_GO_ON : CODEC_WAIT;
}

static bool encode_cb(void *state, struct iovec resp, size_t *used, struct resp_buffer *out)
{
    struct client *client = state;

    client->translator.is_leaderless = !executor_has_leader(client->session->owner->executor);
    return translator_encode(&client->translator, resp, used, out);
}

static size_t memory_cb(const void *state)
{
    return sizeof(struct client) + translator_memory(state);
}

static void close_cb(void *state)
{
    translator_fini(state);
    free(state);
}

static const struct server_codec codec = {
    open_cb, translator_guess_key, decode_cb, encode_cb, memory_cb, close_cb, "ERROR Too many open connections\r\n"};

/* --- Opening and closing ------------------------------------------------------------------------------------------ */

/* Opens the port, and returns the result of server_listen. */
static int start_listening(struct memcached_port *port, const char **error)
{
    const struct config *config = port->sessions->config;
    struct server *server = node_server(port->sessions->node);
    const int status = client_port_open(server, config, config->memcached_port, error);

    if (status == 0) {
        server_set_codec(server, &codec);
        port->number = config->memcached_port;
    }
    return status;
}

/* Closes the port. A node that stops still answers the requests that it has begun. In an outage those would keep their
 * clients waiting, so the connection is closed, which tells them that the outcome is unknown. */
static void stop_listening(struct memcached_port *port)
{
    struct sessions *sessions = port->sessions;

    server_close_port(node_server(sessions->node), &codec);
    port->number = 0;
    sessions->services->knows_item_database = false;
    for (struct session *s = sessions_first(sessions); s != NULL; s = sessions_next(s)) {
        if (s->speaks_memcached && sessions->is_stopping && s->wait == NULL) {
            session_finish(s);
        } else if (s->speaks_memcached) {
            conn_close_after_write(s->conn);
        }
    }
}

static void reopen(struct memcached_port *port, uint64_t now_ms)
{
    struct node *node = port->sessions->node;
    const unsigned number = port->sessions->config->memcached_port;
    const char *error = NULL;
    const bool has_failed = start_listening(port, &error) != 0;

    if (!has_failed) {
        node_log(node, 2, "memcached-port %u is open", number);
    } else if (port->retry_ms == 0) {
        node_log(node, 0, "memcached-port %u can't be opened, trying again each second: %s", number, error);
    }
    port->retry_ms = has_failed ? now_ms + RETRY_MS : 0;
}

/* Returns why the port should be closed, or NULL if it should be open. */
static const char *reason_to_close(const struct memcached_port *port)
{
    const struct sessions *sessions = port->sessions;

    if (sessions->is_stopping) {
        return "this node is stopping";
    }
    if (sessions->config->memcached_port == 0 ||
        (port->number != 0 && port->number != sessions->config->memcached_port)) {
        return "the option has changed";
    }
    const char *why = port->outage(port->outage_ctx);
    return why == NULL && sessions->permissions->users_unknown ? "this node does not know the users yet" : why;
}

/* Resumes Memcached clients once the node has caught up with the cluster's settings. The node may have missed a change
 * of memcached-database, and flush_all must not see the old value. */
static void await_settings(struct sessions *sessions)
{
    sessions->services->knows_item_database = node_inherit(sessions->node);
    for (struct session *s = sessions_first(sessions); s != NULL; s = sessions_next(s)) {
        if (s->speaks_memcached && s->paused == 0 && sessions->services->knows_item_database) {
            conn_resume(s->conn);
        }
    }
}

static void iteration_cb(uv_prepare_t *handle)
{
    struct memcached_port *port = handle->data;
    const uint64_t now_ms = uv_now(handle->loop);
    const char *why = reason_to_close(port);

    if (port->number != 0 && why != NULL) {
        node_log(port->sessions->node, port->sessions->is_stopping ? 2 : 1, "memcached-port %u is closed: %s",
                 port->number, why);
        stop_listening(port);
    } else if (port->number == 0 && why == NULL && now_ms >= port->retry_ms) {
        reopen(port, now_ms);
    }
    if (port->number != 0 && !port->sessions->services->knows_item_database) {
        await_settings(port->sessions);
    }
}

enum start_error memcached_port_open(struct sessions *sessions, memcached_outage *outage, void *ctx,
                                     struct memcached_port **out)
{
    struct memcached_port *port = malloc(sizeof *port);
    const char *error = "out of memory";
    int status = UV_ENOMEM;

    *out = NULL;
    if (port != NULL) {
        *port = (struct memcached_port){.sessions = sessions, .outage = outage, .outage_ctx = ctx};
        status = sessions->config->memcached_port != 0 ? start_listening(port, &error) : 0;
    }
    if (status != 0) {
        node_log(sessions->node, 0, "memcached-port %u: %s", sessions->config->memcached_port, error);
        free(port);
        return status == UV_EACCES ? START_DENIED : status == UV_ENOMEM ? START_IO : START_PORT;
    }
    stop_listening(port); /* this only checked that the port is free; it opens when the node serves */
    (void)uv_prepare_init(sessions->loop, &port->iteration);
    port->iteration.data = port;
    (void)uv_prepare_start(&port->iteration, iteration_cb);
    *out = port;
    return START_OK;
}

static void closed_cb(uv_handle_t *handle)
{
    free(handle->data);
}

void memcached_port_close(struct memcached_port *port)
{
    if (port != NULL) {
        uv_close((uv_handle_t *)&port->iteration, closed_cb);
    }
}
