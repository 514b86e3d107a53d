#include <stdlib.h>

#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/sentinel/internal.h"
#include "cmd/lockstepd/session/session.h"

#define TICK_MS 250u
/* These limits are small because clients may connect without a password. */
#define ARGUMENTS_MAX 64u
#define REQUEST_BYTES_MAX 8192u
#define OUTPUT_BYTES_MAX (256u * 1024)

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* Executes a command. Returns true, without a reply, if the query must wait for the election. */
static bool execute(struct sentinel_client *c, const struct iovec *argv, unsigned argc, bool may_wait)
{
    struct sentinel *s = c->sentinel;
    struct call call = {.out = conn_output(c->conn), .proto = c->proto, .argv = argv, .argc = argc};
    const struct sentinel_command *command = sentinel_command_find(c, &call);

    if (command == NULL) {
        return false;
    }
    if (may_wait && (command->flags & SENTINEL_WAITS) != 0 && s->view.state == PRIMARY_ELECTING &&
        (c->argv = args_copy(argv, argc)) != NULL) {
        c->argc = argc;
        timeout_set(&s->sessions->timeouts, &c->deadline, uv_now(s->loop) + PRIMARY_WAIT_MS_MAX);
        return true;
    }
    command->run(c, &call);
    return false;
}

static void stop_waiting(struct sentinel_client *c)
{
    timeout_clear(&c->sentinel->sessions->timeouts, &c->deadline);
    free(c->argv);
    c->argv = NULL;
}

static void deadline_cb(struct timeout *timeout)
{
    struct sentinel_client *c = LIST_OWNER(timeout, struct sentinel_client, deadline);

    (void)execute(c, c->argv, c->argc, false);
    stop_waiting(c);
    conn_resume(c->conn);
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

/* Most clients ask a Sentinel only when their connection breaks. So Redis Sentinel disconnects the clients of a former
 * primary, and so does a partitioned node. Clients that have chosen stale reads stay connected. */
static void send_clients_away(struct sessions *sessions)
{
    node_log(sessions->node, 1,
             "no leader is reachable: closing client connections, so that clients ask Sentinel again");
    for (struct session *s = sessions_first(sessions); s != NULL; s = sessions_next(s)) {
        if (s->read_mode == EXEC_LINEARIZABLE && s->kind == SESSION_CLIENT && sessions->config->sentinel_steps_aside) {
            conn_close_after_write(s->conn); /* its requests would wait for the leader for seconds more */
        } else if (!s->closes && s->read_mode == EXEC_LINEARIZABLE) {
            session_finish(s);
        }
    }
}

/* True if this Sentinel should turn connections away, because it has lost the primary. Some clients try another
 * Sentinel only if the connection to this one fails. */
static bool steps_aside(const struct sentinel *s)
{
    return s->view.state == PRIMARY_LOST && s->config->sentinel_steps_aside;
}

static void changed_cb(void *ctx)
{
    struct sentinel *s = ctx;
    const enum primary_state before = s->view.state;

    sentinel_refresh(s);
    s->has_served = s->has_served || s->view.state == PRIMARY_UP;
    if (before == PRIMARY_ELECTING && s->view.state != PRIMARY_ELECTING) {
        for (struct list *l = s->clients.next; l != &s->clients; l = l->next) {
            struct sentinel_client *c = LIST_OWNER(l, struct sentinel_client, link);
            if (c->argv != NULL) {
                deadline_cb(&c->deadline);
            }
        }
    }
}

static void tick_cb(struct timeout *timeout)
{
    struct sentinel *s = LIST_OWNER(timeout, struct sentinel, tick);

    changed_cb(s);
    sentinel_limit_memory(s);
    sentinel_give_way(s);
    if (s->view.state == PRIMARY_LOST && s->has_served) {
        s->has_served = false;
        send_clients_away(s->sessions);
    }
    for (struct list *l = s->clients.next; l != &s->clients && steps_aside(s); l = l->next) {
        conn_close(LIST_OWNER(l, struct sentinel_client, link)->conn, "this node is cut off");
    }
    timeout_set(&s->sessions->timeouts, &s->tick, uv_now(s->loop) + TICK_MS);
}

/* --- Connections -------------------------------------------------------------------------------------------------- */

static void *accepted_cb(void *ctx, struct conn *conn)
{
    struct sentinel *s = ctx;
    struct sentinel_client *c = steps_aside(s) ? NULL : malloc(sizeof *c);

    if (c != NULL) {
        *c = (struct sentinel_client){.sentinel = s, .conn = conn, .proto = 2, .deadline = {.fired = deadline_cb}};
        list_init(&c->subscriptions);
        list_push(&s->clients, &c->link);
        sentinel_limit_memory(s);
    }
    if (c != NULL && sentinel_is_full(s)) {
        resp_write_error(conn_output(conn), SERVER_ERROR_FULL, sizeof SERVER_ERROR_FULL - 1);
        conn_close_after_write(conn);
    }
    return c;
}

static bool request_cb(void *client, struct conn *conn, const struct iovec *argv, unsigned argc)
{
    const bool goes_on = argc == 0 || !execute(client, argv, argc, true);

    conn_count(conn); /* all connections may get replies within one loop iteration */
    return goes_on;
}

static bool eof_cb(void *client, struct conn *conn)
{
    (void)conn;
    return ((struct sentinel_client *)client)->argv != NULL;
}

static void closed_cb(void *client, struct conn *conn, const char *why)
{
    struct sentinel_client *c = client;

    (void)conn;
    (void)why;
    stop_waiting(c);
    sentinel_unsubscribe_all(c);
    list_remove(&c->link);
    free(c->name);
    free(c->user);
    free(c);
}

static void tls_failed_cb(void *ctx, const char *peer_name, const char *why)
{
    const struct sentinel *s = ctx;

    node_log(s->node, 1, "TLS with the Sentinel client at %s failed: %s", peer_name, why);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static struct server *new_server(struct sentinel *s, const struct sessions *sessions)
{
    return server_new(&(struct server_config){.loop = sessions->loop,
                                              .limits = {.args_max = ARGUMENTS_MAX,
                                                         .bulk_bytes_max = REQUEST_BYTES_MAX,
                                                         .inline_bytes_max = REQUEST_BYTES_MAX,
                                                         .query_bytes_max = REQUEST_BYTES_MAX},
                                              .clients_max = sessions->config->sentinel_clients_max,
                                              .requests_per_iteration = 16,
                                              .output_bytes_pause = OUTPUT_BYTES_MAX / 8,
                                              .output_bytes_max = OUTPUT_BYTES_MAX,
                                              .tcp_keepalive_s = sessions->config->tcp_keepalive_s,
                                              .backlog = 511,
                                              .first_id = 1,
                                              .ctx = s,
                                              .accepted = accepted_cb,
                                              .request = request_cb,
                                              .eof = eof_cb,
                                              .closed = closed_cb,
                                              .memory = sentinel_client_bytes,
                                              .crowded = sentinel_crowded,
                                              .checkpoint = sentinel_checkpoint,
                                              .tls_failed = tls_failed_cb});
}

enum start_error sentinel_open(struct sessions *sessions, struct sentinel **sentinel)
{
    const struct config *config = sessions->config;
    const char *error = NULL;

    *sentinel = NULL;
    if (config->sentinel_port == 0) {
        return START_OK;
    }
    struct sentinel *s = calloc(1, sizeof *s);
    if (s == NULL || (s->server = new_server(s, sessions)) == NULL) {
        node_log(sessions->node, 0, "out of memory");
        free(s);
        return START_IO;
    }
    *sentinel = s;
    s->node = sessions->node;
    s->config = config;
    s->loop = sessions->loop;
    s->sessions = sessions;
    s->tick.fired = tick_cb;
    list_init(&s->clients);
    interests_init(&s->topics);
    struct tls_keys *keys = config->sentinel_tls ? certificates_for_clients(config->certificates) : NULL;
    const int status = server_listen_tls(s->server, config->addresses, config->sentinel_port, keys, &error);
    if (status != 0) {
        node_log(sessions->node, 0, "sentinel-port %u: %s", config->sentinel_port, error);
        return status == UV_EACCES ? START_DENIED : START_PORT;
    }
    sessions->hooks.changed = changed_cb;
    sessions->hooks.changed_ctx = s;
    tick_cb(&s->tick);
    node_log(sessions->node, 2, "serving Sentinel clients on port %u%s, as %s", config->sentinel_port,
             keys != NULL ? " with TLS" : "", config->sentinel_name);
    return START_OK;
}

static void server_closed_cb(void *ctx)
{
    struct sentinel *s = ctx;

    interests_fini(&s->topics);
    free(s);
}

void sentinel_close(struct sentinel *s)
{
    if (s == NULL) {
        return;
    }
    s->sessions->hooks.changed = NULL;
    timeout_clear(&s->sessions->timeouts, &s->tick);
    for (struct list *l = s->clients.next; l != &s->clients; l = l->next) {
        stop_waiting(LIST_OWNER(l, struct sentinel_client, link));
    }
    server_close(s->server, server_closed_cb, s);
}
