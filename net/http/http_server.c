/* How libmicrohttpd runs on a libuv loop: the library watches its connections with an epoll descriptor of its own. That
 * descriptor is readable when the library has something to do, and the loop watches it. New connections are accepted by
 * net/listener.h, which copes with a lack of descriptors, and then given to the library. */
#include "net/http/http_server.h"

#include <assert.h>
#include <fcntl.h>
#include <microhttpd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/http/http_keys.h"
#include "net/listener.h"
#include "net/socket.h"

#define BACKLOG 64
#define IDLE_CHECK_MS 1000u
/* The kernel's buffers may count towards the process's memory limit. */
#define SOCKET_BUFFER_BYTES (32u * 1024)

struct http_connection {
    int fd;            /* -1 if this slot is free */
    bool lingers;      /* the library has closed it with unsent output. Without `fd`, nobody could free that */
    uint64_t since_ms; /* time of the last answer, or of the accept */
};

struct http_server {
    struct http_config config;
    struct listener listener;
    struct MHD_Daemon *daemon;
    uv_poll_t poll;
    uv_timer_t again; /* fires when the library must run although its descriptor is not readable */
    uv_timer_t idle;
    unsigned handles; /* libuv handles not closed yet; the listener counts as one */
    struct http_connection connections[HTTP_CONNECTIONS_MAX];
};

/* --- The loop ----------------------------------------------------------------------------------------------------- */

static void again_cb(uv_timer_t *timer);

static void run(struct http_server *s)
{
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;

    (void)MHD_run(s->daemon);
    if (MHD_get_timeout(s->daemon, &wait_ms) == MHD_YES) {
        (void)uv_timer_start(&s->again, again_cb, wait_ms, 0);
    } else {
        (void)uv_timer_stop(&s->again);
    }
}

static void again_cb(uv_timer_t *timer)
{
    run(timer->data);
}

static void poll_cb(uv_poll_t *poll, int status, int events)
{
    (void)status;
    (void)events;
    run(poll->data);
}

static void end_lingering(struct http_connection *c)
{
    if (socket_has_unsent(c->fd)) {
        socket_reset(c->fd);
    }
    (void)close(c->fd);
    *c = (struct http_connection){.fd = -1};
}

/* Shuts down the sockets of idle connections. The library notices that, and closes the connections. */
static void idle_cb(uv_timer_t *timer)
{
    struct http_server *s = timer->data;
    const uint64_t now_ms = uv_now(timer->loop);

    for (struct http_connection *c = s->connections; c < s->connections + HTTP_CONNECTIONS_MAX; c++) {
        const bool is_idle = c->fd >= 0 && now_ms - c->since_ms >= HTTP_IDLE_MS;
        if (c->lingers && (is_idle || !socket_has_unsent(c->fd))) {
            end_lingering(c);
        } else if (is_idle) {
            (void)shutdown(c->fd, SHUT_RDWR);
        }
    }
}

/* --- Connections -------------------------------------------------------------------------------------------------- */

static void connection_cb(struct listener *listener, int fd)
{
    struct http_server *s = listener->data;
    struct sockaddr_storage address;
    socklen_t len = sizeof address;

    if (getpeername(fd, (struct sockaddr *)&address, &len) != 0) {
        (void)close(fd); /* the client has gone */
        return;
    }
    socket_fix_receive(fd);
    (void)MHD_add_connection(s->daemon, fd, (struct sockaddr *)&address, len); /* closes `fd` on failure */
    run(s);
}

static void paused_cb(struct listener *listener, const char *why)
{
    struct http_server *s = listener->data;

    s->config.paused(s->config.ctx, why);
}

/* If no slot is free, the oldest lingering connection gives up its own. */
static struct http_connection *take_slot(struct http_server *s)
{
    struct http_connection *oldest = NULL;

    for (struct http_connection *c = s->connections; c < s->connections + HTTP_CONNECTIONS_MAX; c++) {
        if (c->fd < 0) {
            return c;
        }
        oldest = c->lingers && (oldest == NULL || c->since_ms < oldest->since_ms) ? c : oldest;
    }
    assert(oldest != NULL); /* the library allows no more connections than there are slots */
    end_lingering(oldest);
    return oldest;
}

static void linger_if_unsent(struct http_connection *c)
{
    const bool has_unsent = socket_has_unsent(c->fd);
    const int copy = has_unsent ? fcntl(c->fd, F_DUPFD_CLOEXEC, 0) : -1;

    if (has_unsent && copy < 0) {
        socket_reset(c->fd);
    }
    c->fd = copy;
    c->lingers = copy >= 0;
}

/* `*place` is the context pointer that the library stores for each connection. It closes the descriptor afterwards. */
static void connection_notify_cb(void *ctx, struct MHD_Connection *connection, void **place,
                                 enum MHD_ConnectionNotificationCode event)
{
    struct http_server *s = ctx;

    if (event == MHD_CONNECTION_NOTIFY_CLOSED) {
        linger_if_unsent(*place);
        return;
    }
    *place = take_slot(s);
    *(struct http_connection *)*place = (struct http_connection){
        .fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
        .since_ms = uv_now(s->config.loop),
    };
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static enum MHD_Result query_cb(void *ctx, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct http_request *request = ctx;

    (void)kind;
    request->query[request->n_query++] = (struct http_param){.name = name, .value = value != NULL ? value : ""};
    return MHD_YES;
}

static struct MHD_Response *response_new(const struct http_answer *answer)
{
    if (answer->constant != NULL) {
        return MHD_create_response_from_buffer(answer->len, (void *)(uintptr_t)answer->constant,
                                               MHD_RESPMEM_PERSISTENT);
    }
    return answer->body != NULL ? MHD_create_response_from_buffer(answer->len, answer->body, MHD_RESPMEM_MUST_FREE)
                                : NULL;
}

static enum MHD_Result respond(struct MHD_Connection *connection, const struct http_answer *answer)
{
    struct MHD_Response *response = response_new(answer);

    if (response == NULL) {
        free(answer->body);
        return MHD_NO; /* closes the connection */
    }
    for (const struct http_header *h = answer->headers; h != NULL && h->name != NULL; h++) {
        (void)MHD_add_response_header(response, h->name, h->value);
    }
    if (answer->cookie[0] != '\0') {
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_SET_COOKIE, answer->cookie);
    }
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, answer->type);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    const enum MHD_Result result = MHD_queue_response(connection, answer->status, response);
    MHD_destroy_response(response);
    return result;
}

static const char *header(struct MHD_Connection *connection, const char *name)
{
    const char *value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);

    return value != NULL ? value : "";
}

static void name_peer(const struct sockaddr *address, char *text, size_t size)
{
    char host[46] = "";

    if (address == NULL || uv_ip_name(address, host, sizeof host) != 0) {
        host[0] = '\0';
    }
    (void)snprintf(text, size, strchr(host, ':') != NULL ? "[%s]" : "%s", host);
}

static void read_head(struct MHD_Connection *connection, struct http_request *request)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);

    request->host = header(connection, MHD_HTTP_HEADER_HOST);
    request->authorization = header(connection, MHD_HTTP_HEADER_AUTHORIZATION);
    request->cookie = header(connection, MHD_HTTP_HEADER_COOKIE);
    name_peer(info != NULL ? info->client_addr : NULL, request->peer, sizeof request->peer);
}

static bool accepts_post(const struct http_server *s, const char *path)
{
    const char *const *post = s->config.posts;

    while (post != NULL && *post != NULL && strcmp(*post, path) != 0) {
        post++;
    }
    return post != NULL && *post != NULL;
}

static enum MHD_Result refuse(struct MHD_Connection *connection, unsigned status)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);

    if (response == NULL) {
        return MHD_NO;
    }
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    const enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* Handles a request. The library calls this when it has the headers, again for each part of a body, and once more at
 * the end. The connection can be kept for further requests only after that last call. */
static enum MHD_Result request_cb(void *ctx, struct MHD_Connection *connection, const char *path, const char *method,
                                  const char *version, const char *upload, size_t *upload_len, void **request_ctx)
{
    struct http_server *s = ctx;
    struct http_request request = {.path = path};
    struct http_connection *place =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;

    (void)version;
    (void)upload;
    if (*request_ctx == NULL || *upload_len > 0) {
        *request_ctx = place;
        *upload_len = 0;
        return MHD_YES;
    }
    place->since_ms = uv_now(s->config.loop);
    request.is_post = strcmp(method, MHD_HTTP_METHOD_POST) == 0 && accepts_post(s, path);
    if (!request.is_post && strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        return refuse(connection, MHD_HTTP_METHOD_NOT_ALLOWED);
    }
    if (MHD_get_connection_values(connection, MHD_GET_ARGUMENT_KIND, NULL, NULL) > (int)HTTP_QUERY_MAX) {
        return refuse(connection, MHD_HTTP_BAD_REQUEST);
    }
    (void)MHD_get_connection_values(connection, MHD_GET_ARGUMENT_KIND, query_cb, &request);
    read_head(connection, &request);
    const struct http_answer answer = s->config.answer(s->config.ctx, &request);
    return respond(connection, &answer);
}

/* --- Opening and closing ------------------------------------------------------------------------------------------ */

static void handle_closed(struct http_server *s)
{
    assert(s->handles > 0);
    if (--s->handles == 0) {
        free(s);
    }
}

static void handle_closed_cb(uv_handle_t *handle)
{
    handle_closed(handle->data);
}

static void listener_closed_cb(struct listener *listener)
{
    handle_closed(listener->data);
}

static bool start_library(struct http_server *s)
{
    for (unsigned i = 0; i < HTTP_CONNECTIONS_MAX; i++) {
        s->connections[i].fd = -1;
    }
    /* Without HTTPS the first of these options ends the list. */
    const int https = s->config.https ? MHD_OPTION_HTTPS_CERT_CALLBACK : MHD_OPTION_END;
    s->daemon =
        MHD_start_daemon(MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | (s->config.https ? MHD_USE_TLS : 0u), 0, NULL, NULL,
                         request_cb, s, MHD_OPTION_CONNECTION_LIMIT, HTTP_CONNECTIONS_MAX,
                         MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HTTP_REQUEST_BYTES_MAX,
                         MHD_OPTION_NOTIFY_CONNECTION, connection_notify_cb, s, https, http_keys_cb, MHD_OPTION_END);
    return s->daemon != NULL;
}

static void watch_library(struct http_server *s)
{
    uv_loop_t *loop = s->config.loop;
    const int fd = MHD_get_daemon_info(s->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;

    (void)uv_poll_init(loop, &s->poll, fd); /* fails only for descriptors that epoll can't watch */
    (void)uv_poll_start(&s->poll, UV_READABLE, poll_cb);
    (void)uv_timer_init(loop, &s->again);
    (void)uv_timer_init(loop, &s->idle);
    (void)uv_timer_start(&s->idle, idle_cb, IDLE_CHECK_MS, IDLE_CHECK_MS);
    s->poll.data = s->again.data = s->idle.data = s;
    s->handles = 4;
}

int http_server_open(const struct http_config *config, struct http_server **out, const char **error)
{
    struct http_server *s = calloc(1, sizeof *s);

    *out = NULL;
    if (s == NULL) {
        *error = "out of memory";
        return UV_ENOMEM;
    }
    s->config = *config;
    if (!start_library(s)) {
        free(s);
        *error = "out of memory, or of open files (ulimit -n)";
        return UV_ENOMEM;
    }
    watch_library(s);
    s->listener =
        (struct listener){.data = s, .connection = connection_cb, .paused = paused_cb, .closed = listener_closed_cb};
    const int status = listener_open(&s->listener, config->loop, config->host, config->port, BACKLOG, error);
    if (status != 0) {
        http_server_close(s);
        return status;
    }
    listener_limit_buffers(&s->listener, SOCKET_BUFFER_BYTES);
    *out = s;
    return 0;
}

unsigned http_server_port(const struct http_server *s)
{
    return listener_port(&s->listener);
}

void http_server_close(struct http_server *s)
{
    listener_close(&s->listener);
    uv_close((uv_handle_t *)&s->poll, handle_closed_cb); /* before the library closes the descriptor */
    uv_close((uv_handle_t *)&s->again, handle_closed_cb);
    uv_close((uv_handle_t *)&s->idle, handle_closed_cb);
    MHD_stop_daemon(s->daemon);
    for (unsigned i = 0; i < HTTP_CONNECTIONS_MAX; i++) {
        if (s->connections[i].lingers) {
            (void)close(s->connections[i].fd); /* the kernel sends the rest */
        }
    }
}
