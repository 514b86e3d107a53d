#include "net/conn.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"

static void config_default(struct server_config *config)
{
    if (config->clients_max == 0) {
        config->clients_max = 10000;
    }
    if (config->requests_per_iteration == 0) {
        config->requests_per_iteration = 64;
    }
    if (config->output_bytes_max == 0) {
        config->output_bytes_max = 256u * 1024 * 1024;
    }
    if (config->output_bytes_max > CONN_WRITE_BYTES_MAX) {
        config->output_bytes_max = CONN_WRITE_BYTES_MAX;
    }
    if (config->output_bytes_pause == 0) {
        config->output_bytes_pause = 1024 * 1024;
    }
    if (config->memory_bytes_max == 0 || config->crowded == NULL) {
        config->memory_bytes_max = UINT64_MAX;
    }
    if (config->backlog == 0) {
        config->backlog = 511;
    }
}

/* Continue with connections that have requests left from the last iteration. A connection that still has some after
 * that waits for the next iteration. */
static void server_work(struct iteration *iteration)
{
    struct server *server = iteration->data;
    struct list ready;
    list_take(&ready, &server->ready);
    while (!list_empty(&ready)) {
        struct conn *conn = LIST_OWNER(ready.next, struct conn, ready);
        list_remove(&conn->ready);
        const size_t input_bytes = resp_reader_buffered(conn->reader);
        conn_process(conn);
        conn_count_early(conn, input_bytes);
        server_release_departing(server);
    }
}

static bool server_flush(struct iteration *iteration)
{
    struct server *server = iteration->data;
    struct list dirty;
    list_take(&dirty, &server->dirty);
    while (!list_empty(&dirty)) {
        struct conn *conn = LIST_OWNER(dirty.next, struct conn, dirty);
        list_remove(&conn->dirty);
        conn_flush(conn);
        conn_count(conn);
        if (server->socket_memory_bytes != 0) {
            conn_kernel_report(server);
        }
    }
    if (!list_empty(&server->intake)) {
        conn_intake_advance(server);
    }
    if (server->config.flushed != NULL) {
        server->config.flushed(server->config.flushed_ctx);
    }
    return !list_empty(&server->ready) || !list_empty(&server->dirty);
}

struct server *server_new(const struct server_config *config)
{
    assert(config->loop != NULL);
    assert(config->accepted != NULL);
    assert(config->request != NULL);
    assert(config->closed != NULL);
    struct server *server = calloc(1, sizeof(*server));
    if (server == NULL) {
        return NULL;
    }
    server->config = *config;
    config_default(&server->config);
    /* Create the transports before the server's iteration: libuv calls the newest prepare handle first, and the
     * transports must run after the server has flushed. */
    server->transports = transports_new(&(struct transports_config){.loop = config->loop,
                                                                    .limits = config->limits,
                                                                    .threads = config->threads,
                                                                    .cores = config->cores,
                                                                    .threads_always = config->threads_always,
                                                                    .ctx = server,
                                                                    .receive = conn_receive});
    if (server->transports == NULL) {
        free(server);
        return NULL;
    }
    list_init(&server->conns);
    list_init(&server->reserved);
    list_init(&server->yielding);
    list_init(&server->ready);
    list_init(&server->dirty);
    list_init(&server->lingering);
    list_init(&server->departing);
    list_init(&server->handshaking);
    list_init(&server->intake);
    uv_timer_init(config->loop, &server->sweep);
    server->sweep.data = server;
    uv_unref((uv_handle_t *)&server->sweep);
    server->next_id = config->first_id != 0 ? config->first_id : 1;
    server->iteration.data = server;
    server->iteration.work = server_work;
    server->iteration.flush = server_flush;
    iteration_init(&server->iteration, config->loop);
    server->handles = 2; /* the iteration and the timer */
    return server;
}

/* --- Listeners -------------------------------------------------------------------------------------------------- */

static void connection_cb(struct listener *listener, int fd)
{
    struct server *server = listener->data;
    const uint64_t before = server->stats.promised_bytes;

    conn_accept(server, LIST_OWNER(listener, struct server_port, listener), fd);
    server_checkpoint(server, saturating_sub(server->stats.promised_bytes, before));
}

static void paused_cb(struct listener *listener, const char *why)
{
    struct server *server = listener->data;
    server->stats.rejected++;
    if (server->config.paused != NULL) {
        server->config.paused(server->config.ctx, why);
    }
}

static void port_closed_cb(struct listener *listener)
{
    struct server *server = listener->data;
    free(listener);
    server_handle_closed(server);
}

int server_listen(struct server *server, const char *host, unsigned port, const char **error)
{
    return server_listen_tls(server, host, port, NULL, error);
}

/* Allocates a port. On failure, returns NULL and sets *error. */
static struct server_port *port_new(struct server *server, struct tls_keys *keys, const char **error)
{
    *error = server->n_ports == SERVER_PORTS_MAX ? "too many ports to listen on" : "out of memory";
    if (server->n_ports == SERVER_PORTS_MAX) {
        return NULL;
    }
    struct server_port *new = calloc(1, sizeof(*new));
    if (new == NULL) {
        return NULL;
    }
    new->listener =
        (struct listener){.data = server, .connection = connection_cb, .paused = paused_cb, .closed = port_closed_cb};
    new->keys = keys;
    new->takes_plain = keys == NULL;
    server->handles++;
    return new;
}

/* Adds the port to the server if `status`, the result of opening its listener, is 0. Otherwise closes the port. */
static int port_add(struct server *server, struct server_port *new, int status)
{
    if (status != 0) {
        listener_close(&new->listener);
        return status;
    }
    new->next = server->ports;
    server->ports = new;
    if (server->n_ports++ == 0) {
        server->port = listener_port(&new->listener);
    }
    return 0;
}

int server_listen_tls(struct server *server, const char *host, unsigned port, struct tls_keys *keys, const char **error)
{
    struct server_port *new = port_new(server, keys, error);
    if (new == NULL) {
        return UV_ENOMEM;
    }
    return port_add(server, new,
                    listener_open(&new->listener, server->config.loop, host, port, (int)server->config.backlog, error));
}

int server_listen_mixed(struct server *server, const char *host, unsigned port, struct tls_keys *keys,
                        const char **error)
{
    const int status = server_listen_tls(server, host, port, keys, error);
    if (status == 0) {
        server->ports->takes_plain = true;
    }
    return status;
}

void server_set_codec(struct server *server, const struct server_codec *codec)
{
    server->ports->codec = codec;
}

void server_close_port(struct server *server, const struct server_codec *codec)
{
    struct server_port **link = &server->ports;

    assert(codec != NULL);
    while (*link != NULL && (*link)->codec != codec) {
        link = &(*link)->next;
    }
    if (*link != NULL) {
        struct server_port *port = *link;
        *link = port->next;
        server->n_ports--;
        listener_close(&port->listener);
    }
    for (struct list *l = server->conns.next; l != &server->conns; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct conn, all);
        if (conn->codec == codec && conn->session == NULL) { /* in the TLS handshake */
            conn_close(conn, "the port has closed");
        }
    }
}

int server_listen_unix(struct server *server, const char *path, unsigned mode, const char **error)
{
    assert(server->unix_name[0] == '\0');
    struct server_port *new = port_new(server, NULL, error);
    if (new == NULL) {
        return UV_ENOMEM;
    }
    (void)snprintf(server->unix_name, sizeof(server->unix_name), "%s:0", path);
    return port_add(
        server, new,
        listener_open_unix(&new->listener, server->config.loop, path, mode, (int)server->config.backlog, error));
}

void server_set_threads_always(struct server *server, bool always)
{
    transports_set_threads_always(server->transports, always);
}

unsigned server_port(const struct server *server)
{
    return server->port;
}

void server_suspend_ports(struct server *server, bool is_suspended)
{
    for (struct server_port *port = server->ports; port != NULL; port = port->next) {
        listener_suspend(&port->listener, is_suspended);
    }
}

void server_stop_listening(struct server *server)
{
    while (server->ports != NULL) {
        struct server_port *port = server->ports;
        server->ports = port->next;
        listener_close(&port->listener);
    }
    server->n_ports = 0;
}

/* --- End -------------------------------------------------------------------------------------------------------- */

static void transports_closed_cb(void *ctx)
{
    struct server *server = ctx;
    for (unsigned i = 0; i < server->n_spare; i++) {
        resp_buffer_fini(&server->spare[i]);
    }
    if (server->closed != NULL) {
        server->closed(server->closed_ctx);
    }
    free(server);
}

void server_handle_closed(struct server *server)
{
    assert(server->handles > 0);
    if (--server->handles > 0) {
        return;
    }
    assert(server->closing);
    assert(list_empty(&server->conns));
    transports_close(server->transports, transports_closed_cb);
}

static void sweep_closed_cb(uv_handle_t *handle)
{
    server_handle_closed(handle->data);
}

static void server_iteration_closed(struct iteration *iteration)
{
    server_handle_closed(iteration->data);
}

void server_close(struct server *server, void (*closed)(void *ctx), void *ctx)
{
    assert(!server->closing);
    server->closing = true;
    server->closed = closed;
    server->closed_ctx = ctx;
    server_stop_listening(server);
    for (struct list *l = server->conns.next; l != &server->conns; l = l->next) {
        conn_close(LIST_OWNER(l, struct conn, all), "server is shutting down");
    }
    uv_close((uv_handle_t *)&server->sweep, sweep_closed_cb);
    iteration_close(&server->iteration, server_iteration_closed);
}

void server_stats(const struct server *server, struct server_stats *stats)
{
    const struct transports_stats transports = transports_stats(server->transports);
    *stats = server->stats;
    stats->threaded_reads = transports.threaded_reads;
    stats->threaded_writes = transports.threaded_writes;
    stats->threads_active = transports.threads_active;
}
