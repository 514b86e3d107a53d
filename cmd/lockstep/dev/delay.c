/* A pipe is a connection to a route's port, and one to the port behind it. Each of them is an end. What is read from an
 * end waits in its queue until it is due, and is then written to the other end. An error or the end of the stream waits
 * in the queue too. When everything before it is written, both ends are closed. */
#include "cmd/lockstep/dev/delay.h"

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>

#define READ_BYTES 65536u
#define QUEUE_BYTES_MAX (64u * 1024 * 1024) /* above this an end is not read */
#define BACKLOG 64
#define HEAL_POLL_MS 20u

struct chunk {
    struct chunk *next;
    struct end *from;
    uint64_t due_ms;
    uv_write_t write;
    size_t len; /* 0 marks the end of the stream */
    char bytes[];
};

struct end {
    uv_tcp_t tcp;
    uv_timer_t timer; /* fires when the first chunk is due */
    struct chunk *first, **last;
    size_t queued; /* bytes read, and not written to the other end yet */
    bool reads;
    struct end *other;
    struct pipe *pipe;
};

struct pipe {
    struct end ends[2];
    uv_connect_t connect;
    uv_shutdown_t shutdown;
    const atomic_bool *is_cut;
    unsigned delay_ms;
    unsigned handles; /* libuv handles that are not closed yet */
    bool is_broken;   /* a partition has dropped bytes: nothing is passed on any more */
    bool ending;      /* one stream has ended, and the last bytes are being written */
    bool closing;
};

struct delay_port {
    uv_tcp_t tcp;
    unsigned to, delay_ms;
    const atomic_bool *is_cut;
};

/* --- Closing ------------------------------------------------------------------------------------------------------ */

static void handle_closed_cb(uv_handle_t *handle)
{
    struct pipe *pipe = handle->data;

    if (--pipe->handles > 0) {
        return;
    }
    for (unsigned i = 0; i < 2; i++) {
        while (pipe->ends[i].first != NULL) {
            struct chunk *chunk = pipe->ends[i].first;
            pipe->ends[i].first = chunk->next;
            free(chunk);
        }
    }
    free(pipe);
}

static void pipe_close(struct pipe *pipe)
{
    if (pipe->closing) {
        return;
    }
    pipe->closing = true;
    for (unsigned i = 0; i < 2; i++) {
        uv_close((uv_handle_t *)&pipe->ends[i].tcp, handle_closed_cb);
        uv_close((uv_handle_t *)&pipe->ends[i].timer, handle_closed_cb);
    }
}

static void heal_poll_cb(uv_timer_t *timer)
{
    struct pipe *pipe = timer->data;

    if (!*pipe->is_cut) {
        pipe_close(pipe);
    }
}

static void pipe_break(struct pipe *pipe)
{
    pipe->is_broken = true;
    (void)uv_timer_stop(&pipe->ends[1].timer);
    (void)uv_timer_start(&pipe->ends[0].timer, heal_poll_cb, HEAL_POLL_MS, HEAL_POLL_MS);
}

/* --- Bytes -------------------------------------------------------------------------------------------------------- */

static void end_read(struct end *end);

static void written_cb(uv_write_t *write, int status)
{
    struct chunk *chunk = write->data;
    struct end *from = chunk->from;

    from->queued -= chunk->len;
    free(chunk);
    if (status != 0) {
        pipe_close(from->pipe);
    } else if (!from->reads && from->queued < QUEUE_BYTES_MAX / 2 && !from->pipe->closing) {
        end_read(from);
    }
}

static void all_written_cb(uv_shutdown_t *shutdown, int status)
{
    (void)status;
    pipe_close(shutdown->data);
}

/* Handles the end of the stream that `end` reads. */
static void finish(struct end *end)
{
    struct pipe *pipe = end->pipe;

    pipe->shutdown.data = pipe;
    if (pipe->ending || uv_shutdown(&pipe->shutdown, (uv_stream_t *)&end->other->tcp, all_written_cb) != 0) {
        pipe_close(pipe);
    }
    pipe->ending = true;
}

static void due_cb(uv_timer_t *timer)
{
    struct end *end = (struct end *)((char *)timer - offsetof(struct end, timer));
    const uint64_t now_ms = uv_now(timer->loop);

    if (*end->pipe->is_cut) {
        pipe_break(end->pipe);
        return;
    }
    while (end->first != NULL && end->first->due_ms <= now_ms) {
        struct chunk *chunk = end->first;
        const uv_buf_t buffer = uv_buf_init(chunk->bytes, (unsigned)chunk->len);
        if (chunk->len == 0) {
            finish(end);
            return;
        }
        end->first = chunk->next;
        chunk->write.data = chunk;
        if (uv_write(&chunk->write, (uv_stream_t *)&end->other->tcp, &buffer, 1, written_cb) != 0) {
            free(chunk);
            pipe_close(end->pipe);
            return;
        }
    }
    if (end->first == NULL) {
        end->last = &end->first;
    } else {
        (void)uv_timer_start(timer, due_cb, end->first->due_ms - now_ms, 0);
    }
}

static void alloc_cb(uv_handle_t *handle, size_t wanted, uv_buf_t *buffer)
{
    struct chunk *chunk = malloc(sizeof *chunk + READ_BYTES);

    (void)handle;
    (void)wanted;
    *buffer = uv_buf_init(chunk != NULL ? chunk->bytes : NULL, chunk != NULL ? READ_BYTES : 0);
}

static void read_cb(uv_stream_t *stream, ssize_t n, const uv_buf_t *buffer)
{
    struct end *end = (struct end *)stream; /* its first member */
    struct chunk *chunk = buffer->base != NULL ? (struct chunk *)(buffer->base - offsetof(struct chunk, bytes)) : NULL;

    if (chunk == NULL) {
        pipe_close(end->pipe);
        return;
    }
    if (n == 0 || end->pipe->is_broken) {
        free(chunk);
        if (n < 0) {
            pipe_close(end->pipe);
        }
        return;
    }
    struct chunk *small = realloc(chunk, sizeof *chunk + (n > 0 ? (size_t)n : 0));
    chunk = small != NULL ? small : chunk;
    chunk->next = NULL;
    chunk->from = end;
    chunk->due_ms = uv_now(stream->loop) + end->pipe->delay_ms;
    chunk->len = n > 0 ? (size_t)n : 0;
    end->queued += chunk->len;
    if (end->first == NULL) {
        (void)uv_timer_start(&end->timer, due_cb, end->pipe->delay_ms, 0);
    }
    *end->last = chunk;
    end->last = &chunk->next;
    if (n < 0 || end->queued >= QUEUE_BYTES_MAX) {
        (void)uv_read_stop(stream);
        end->reads = n < 0; /* it is not read again */
    }
}

static void end_read(struct end *end)
{
    end->reads = true;
    if (uv_read_start((uv_stream_t *)&end->tcp, alloc_cb, read_cb) != 0) {
        pipe_close(end->pipe);
    }
}

/* --- Connections -------------------------------------------------------------------------------------------------- */

static void connected_cb(uv_connect_t *connect, int status)
{
    struct pipe *pipe = connect->data;

    if (status != 0) {
        pipe_close(pipe);
        return;
    }
    end_read(&pipe->ends[0]);
    end_read(&pipe->ends[1]);
}

static struct sockaddr_in local(unsigned host, unsigned port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK - 1 + host);
    return address;
}

static struct pipe *pipe_new(uv_loop_t *loop, const struct delay_port *port)
{
    struct pipe *pipe = calloc(1, sizeof *pipe);

    if (pipe == NULL) {
        abort(); /* acceptable in a development tool */
    }
    pipe->delay_ms = port->delay_ms;
    pipe->is_cut = port->is_cut;
    pipe->handles = 4;
    pipe->connect.data = pipe;
    for (unsigned i = 0; i < 2; i++) {
        struct end *end = &pipe->ends[i];
        (void)uv_tcp_init(loop, &end->tcp);
        (void)uv_timer_init(loop, &end->timer);
        end->tcp.data = end->timer.data = pipe;
        end->pipe = pipe;
        end->other = &pipe->ends[1 - i];
        end->last = &end->first;
        (void)uv_tcp_nodelay(&end->tcp, 1);
    }
    return pipe;
}

static void connection_cb(uv_stream_t *stream, int status)
{
    const struct delay_port *port = (struct delay_port *)stream; /* its first member */
    const struct sockaddr_in to = local(1, port->to);

    if (status != 0) {
        return;
    }
    struct pipe *pipe = pipe_new(stream->loop, port);
    const bool is_accepted = uv_accept(stream, (uv_stream_t *)&pipe->ends[0].tcp) == 0;
    if (is_accepted && *port->is_cut) {
        pipe_break(pipe);
        end_read(&pipe->ends[0]);
    } else if (!is_accepted ||
               uv_tcp_connect(&pipe->connect, &pipe->ends[1].tcp, (const struct sockaddr *)&to, connected_cb) != 0) {
        pipe_close(pipe);
    }
}

static void port_closed_cb(uv_handle_t *handle)
{
    free(handle);
}

int delay_open(uv_loop_t *loop, const struct delay_route *routes, unsigned n, unsigned delay_ms,
               const struct delay_route **failed)
{
    for (unsigned i = 0; i < n; i++) {
        const struct sockaddr_in address = local(routes[i].host, routes[i].port);
        struct delay_port *port = calloc(1, sizeof *port);
        *failed = &routes[i];
        if (port == NULL) {
            return UV_ENOMEM;
        }
        port->to = routes[i].to;
        port->is_cut = routes[i].is_cut;
        port->delay_ms = delay_ms;
        (void)uv_tcp_init(loop, &port->tcp);
        int status = uv_tcp_bind(&port->tcp, (const struct sockaddr *)&address, 0);
        status = status == 0 ? uv_listen((uv_stream_t *)&port->tcp, BACKLOG, connection_cb) : status;
        if (status != 0) {
            uv_close((uv_handle_t *)&port->tcp, port_closed_cb);
            return status;
        }
    }
    return 0;
}
