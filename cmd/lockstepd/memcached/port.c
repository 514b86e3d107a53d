#include "cmd/lockstepd/memcached/port.h"

#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/memcached/translator.h"
#include "cmd/lockstepd/node/client_port.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"

/* With more unsent bytes, the keys of a `get` are handed out one at a time, so that the connection's limits apply. */
#define BACKLOG_BYTES_MAX ((size_t)64 * 1024)
/* More than a log entry needs beside the key and the value of an item. */
#define ENTRY_OVERHEAD_BYTES 1024u

struct client {
    struct translator translator; /* first */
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

static void *open_cb(void *session)
{
    static const struct translator_ops ops = {needs_login_cb, submit_cb, echo_cb, prefetch_cb, finish_cb};
    struct client *client = malloc(sizeof *client);
    struct session *s = session;

    if (client == NULL) {
        return NULL;
    }
    const struct config *config = s->owner->config;
    const uint64_t fitting = config->entry_bytes_max - ENTRY_OVERHEAD_BYTES, wanted = config->memcached_item_bytes_max;
    translator_init(&client->translator, &ops, wanted < fitting ? wanted : fitting, config->memcached_database);
    client->session = s;
    client->first_logins = s->login.changes;
    s->knows_no_redirects = true;
    s->settings.pipeline_order = PIPELINE_ORDER_SLOT; /* for the commands that may overtake */
    s->settings.database = config->memcached_database;
    parts_update(s);
    session_set_text(&s->lib_name, arg_of("memcached"));
    return client;
}

static enum codec_step decode_cb(void *state, struct iovec input, size_t *used)
{
    struct client *client = state;

    if (client->session->paused == 0 && !translator_decode(&client->translator, input, used)) {
        return CODEC_NEEDS_INPUT;
    }
    return client->session->paused == 0 ? CODEC_GO_ON : CODEC_WAIT;
}

static bool encode_cb(void *state, struct iovec resp, size_t *used, struct resp_buffer *out)
{
    return translator_encode(state, resp, used, out);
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

enum start_error memcached_port_open(struct sessions *sessions)
{
    static const struct server_codec codec = {open_cb,
                                              translator_guess_key,
                                              decode_cb,
                                              encode_cb,
                                              memory_cb,
                                              close_cb,
                                              "ERROR Too many open connections\r\n"};
    const unsigned port = sessions->config->memcached_port;
    const char *error = NULL;

    if (port == 0) {
        return START_OK;
    }
    const int status = client_port_open(node_server(sessions->node), sessions->config, port, &error);
    if (status != 0) {
        node_log(sessions->node, 0, "memcached-port %u: %s", port, error);
        return status == UV_EACCES ? START_DENIED : START_PORT;
    }
    server_set_codec(node_server(sessions->node), &codec);
    return START_OK;
}
