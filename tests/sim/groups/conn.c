#include "tests/sim/groups/conn.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/session.h"
#include "net/shared.h"
#include "tests/sim/sim_command.h"

#define STALLED_BYTES (4u << 20) /* of replies that wait for a client that reads nothing */

struct request {
    struct request *next;
    struct iovec *argv; /* one block with its bytes */
    unsigned argc;
};

struct conn {
    struct conn_carrier *carrier; /* NULL: it has a client. Else nothing is set but `id`, `owner` and `world` */
    size_t counted;               /* against maxmemory-clients; only with a carrier */
    struct conn *next;            /* in owner->all_conns */
    struct process *owner;
    struct process *process; /* the same; NULL: the process has ended the connection */
    unsigned place;          /* in process->conns */
    uint64_t id;
    void *session;
    struct conn_client client; /* without functions if the client has gone */
    struct sim_world *world;
    struct sim_random random;
    struct request *first, *last; /* not handed out yet */
    bool has_arrived;             /* the process can read them */
    bool waits, resumed;          /* the session takes no requests; it does again */
    bool closes;                  /* after the turn */
    bool discards;                /* ... and without the replies of this turn */
    struct resp_buffer out, sent; /* replies of this turn; on their way */
    enum { INPUT_OPEN, INPUT_ENDED, INPUT_MALFORMED, INPUT_DONE } input; /* behind the last request */
    uint64_t stalled_until_us;
    struct sim_task read, deliver, reset;
};

static void conn_free(struct conn *conn)
{
    struct conn **link = &conn->owner->all_conns;

    while (*link != conn) {
        link = &(*link)->next;
    }
    *link = conn->next;
    while (conn->first != NULL) {
        struct request *request = conn->first;
        conn->first = request->next;
        free(request->argv);
        free(request);
    }
    sim_world_cancel(conn->world, &conn->read);
    sim_world_cancel(conn->world, &conn->deliver);
    sim_world_cancel(conn->world, &conn->reset);
    resp_buffer_fini(&conn->out);
    resp_buffer_fini(&conn->sent);
    free(conn);
}

static uint64_t way_us(struct conn *conn)
{
    return sim_random_range(&conn->random, 20, 300);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

void conn_read(struct conn *conn)
{
    const struct node_sessions *callbacks = &conn->process->callbacks;

    if (!conn->has_arrived) {
        return;
    }
    conn->has_arrived = false;
    while (!conn->waits && !conn->closes && conn->first != NULL) {
        struct request *request = conn->first;

        conn->first = request->next;
        conn->last = conn->first != NULL ? conn->last : NULL;
        conn->resumed = false;
        conn->waits = !callbacks->request(conn->session, conn, request->argv, request->argc) && !conn->resumed;
        free(request->argv);
        free(request);
    }
    if (conn->input == INPUT_ENDED && !conn->closes) {
        conn->closes = !callbacks->eof(conn->session, conn) || conn->closes;
    } else if (conn->input == INPUT_MALFORMED && !conn->closes && !conn->waits) {
        conn->input = INPUT_DONE;
        callbacks->malformed(conn->session, conn, "ERR Protocol error: simulated");
    }
}

static void read_fire_cb(struct sim_task *task)
{
    struct conn *conn = task->data;

    if (conn->process != NULL) {
        conn->has_arrived = true;
        sim_node_clients(conn->process->groups[0].node);
    }
}

void conn_send(struct conn *conn, const struct iovec *argv, unsigned argc)
{
    struct request *request = calloc(1, sizeof *request);

    assert(request != NULL);
    request->argv = args_copy(argv, argc);
    request->argc = argc;
    assert(request->argv != NULL);
    if (conn->last != NULL) {
        conn->last->next = request;
    } else {
        conn->first = request;
    }
    conn->last = request;
    if (!sim_task_is_queued(&conn->read)) {
        sim_world_after(conn->world, &conn->read, way_us(conn));
    }
}

void conn_send_line(struct conn *conn, const char *line)
{
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);

    conn_send(conn, argv, argc);
}

void conn_end_input(struct conn *conn, bool is_malformed)
{
    assert(sim_task_is_queued(&conn->read)); /* with the last requests */
    conn->input = is_malformed ? INPUT_MALFORMED : INPUT_ENDED;
}

bool conn_is_read(const struct conn *conn)
{
    return conn->first == NULL;
}

void conn_resume(struct conn *conn)
{
    if (conn->carrier != NULL) {
        conn->carrier->wake(conn->carrier);
        return;
    }
    conn->resumed = true;
    conn->waits = false;
    if (!sim_task_is_queued(&conn->read)) {
        sim_world_after(conn->world, &conn->read, 0);
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void deliver_fire_cb(struct sim_task *task)
{
    struct conn *conn = task->data;

    if (conn->world->now_us < conn->stalled_until_us) {
        sim_world_at(conn->world, task, conn->stalled_until_us);
        return;
    }
    if (conn->client.received != NULL && conn->sent.len > 0) {
        const size_t taken = conn->client.received(conn->client.ctx, conn->sent.data, conn->sent.len);
        memmove(conn->sent.data, conn->sent.data + taken, conn->sent.len - taken);
        conn->sent.len -= taken;
    }
    if (conn->process != NULL) {
        return;
    }
    const struct conn_client client = conn->client;
    conn_free(conn);
    if (client.broken != NULL) {
        client.broken(client.ctx);
    }
}

void conn_stall(struct conn *conn, uint64_t duration_us)
{
    conn->stalled_until_us = conn->world->now_us + duration_us;
}

size_t conn_carried_bytes(const struct process *process)
{
    size_t bytes = 0;

    for (const struct session *s = sessions_first(process->sessions); s != NULL; s = sessions_next(s)) {
        bytes += s->conn->carrier != NULL ? s->conn->carrier->unsent_bytes : 0;
    }
    return bytes;
}

bool conn_is_blocked(const struct conn *conn)
{
    const struct session *s = conn->session;

    return conn->process != NULL && session_is_blocked(s) && s->wait->is_blocking;
}

static unsigned count_errors(const struct conn *conn, const char *code)
{
    const struct resp_buffer *out = &conn->out;
    const char *end = out->data + out->len;
    unsigned n = 0;

    for (const char *at = out->data; (at = memmem(at, (size_t)(end - at), code, strlen(code))) != NULL; at++) {
        const char *line_end = memchr(at, '\r', (size_t)(end - at));
        sim_world_log(conn->world, "a client of node %u gets %.*s", conn->owner->groups[0].node->label,
                      (int)((line_end != NULL ? line_end : end) - at), at);
        n++;
    }
    return n;
}

static void conn_turn_end(struct conn *conn)
{
    session_check(conn->session);
    if (conn->out.len > 0 && !conn->discards) {
        if (memchr(conn->out.data, '-', conn->out.len) != NULL) {
            conn->owner->n_unknown += count_errors(conn, "-UNKNOWN ");
            conn->owner->n_tryagain += count_errors(conn, "-TRYAGAIN ");
        }
        resp_buffer_append(&conn->sent, conn->out.data, conn->out.len);
        resp_buffer_clear(&conn->out);
        if (!sim_task_is_queued(&conn->deliver)) {
            sim_world_after(conn->world, &conn->deliver, way_us(conn));
        }
    }
    if (conn->closes) {
        conn_break(conn);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void close_cb(void *ctx)
{
    ((struct conn *)ctx)->closes = true;
}

static void close_soon(struct conn *conn)
{
    if (conn->process != NULL && !process_is_paused(conn->process)) {
        process_event(conn->process, close_cb, conn);
    } else {
        conn->closes = true; /* with the next turn */
    }
}

static void reset_fire_cb(struct sim_task *task)
{
    close_soon(task->data);
}

void conn_reset_later(struct conn *conn, uint64_t delay_us)
{
    sim_world_after(conn->world, &conn->reset, delay_us);
}

struct conn *conn_open(struct process *process, const struct conn_client *client, struct sim_random random)
{
    unsigned place = 0;

    while (place < process->n_places && process->conns[place] != NULL) {
        place++;
    }
    if (!process->is_up || place == PROCESS_CLIENTS_MAX) {
        return NULL;
    }
    process->n_places += place == process->n_places;
    struct conn *conn = calloc(1, sizeof *conn);
    assert(conn != NULL);
    *conn = (struct conn){.next = process->all_conns,
                          .owner = process,
                          .process = process,
                          .place = place,
                          .id = ++process->n_accepted,
                          .client = *client,
                          .world = process->world,
                          .random = random};
    process->all_conns = conn;
    conn->read = (struct sim_task){.data = conn, .cb = read_fire_cb};
    conn->deliver = (struct sim_task){.data = conn, .cb = deliver_fire_cb};
    conn->reset = (struct sim_task){.data = conn, .cb = reset_fire_cb};
    resp_buffer_init(&conn->out);
    resp_buffer_init(&conn->sent);
    process->conns[place] = conn;
    conn->session = process->callbacks.accepted(process->callbacks.ctx, conn);
    assert(conn->session != NULL);
    return conn;
}

void conn_break(struct conn *conn)
{
    struct process *process = conn->process;

    process->conns[conn->place] = NULL;
    process->callbacks.closed(conn->session, conn, "simulated");
    conn->process = NULL;
    sim_world_after(conn->world, &conn->deliver, way_us(conn)); /* the client hears of that behind the last replies */
}

void conn_flush_all(struct process *process)
{
    for (unsigned i = 0; i < process->n_places; i++) {
        if (process->conns[i] != NULL) {
            conn_turn_end(process->conns[i]);
        }
    }
    process->server.flushed(process->server.flushed_ctx);
}

void conn_free_all(struct process *process)
{
    while (process->all_conns != NULL) {
        conn_free(process->all_conns);
    }
}

void conn_hang_up(struct conn *conn)
{
    conn->client = (struct conn_client){.ctx = NULL};
    close_soon(conn);
}

/* --- For the server's code: net/server.h -------------------------------------------------------------------------- */

/* node_server gives the process. */
struct conn *conn_new_carried(struct server *server, struct conn_carrier *carrier, const char *peer_name)
{
    struct process *process = (struct process *)(void *)server;
    struct conn *conn = calloc(1, sizeof *conn);

    (void)peer_name;
    assert(conn != NULL);
    *conn = (struct conn){.carrier = carrier, .owner = process, .id = ++process->n_accepted, .world = process->world};
    return conn;
}

void conn_free_carried(struct conn *conn)
{
    free(conn);
}

struct resp_buffer *conn_output(struct conn *conn)
{
    if (conn->carrier != NULL) {
        conn->carrier->wake(conn->carrier);
        return &conn->carrier->output;
    }
    return &conn->out;
}

void conn_write(struct conn *conn, const void *data, size_t len)
{
    resp_buffer_append(conn_output(conn), data, len);
}

void conn_write_bulk(struct conn *conn, struct iovec string)
{
    resp_write_bulk(conn_output(conn), string.iov_base, string.iov_len);
}

void conn_write_shared(struct conn *conn, struct shared *shared)
{
    conn_write(conn, shared->bytes.data, shared->bytes.len);
}

void conn_count(struct conn *conn)
{
    const struct process *process = conn->owner;
    const size_t before = conn->counted;

    conn->counted = conn->carrier != NULL ? conn->carrier->memory : 0;
    if (conn->counted > before && process->config.maxmemory_clients != 0) {
        process->callbacks.crowded(process->callbacks.ctx);
    }
}

static void set_held(const struct conn *conn, bool is_held)
{
    if (conn->carrier != NULL) {
        conn->carrier->is_held = is_held;
        conn->carrier->wake(conn->carrier);
    }
}

void conn_cork(struct conn *conn)
{
    set_held(conn, true);
}

void conn_uncork(struct conn *conn)
{
    set_held(conn, false);
}

void conn_close_after_write(struct conn *conn)
{
    conn->closes = true;
    if (conn->carrier != NULL) {
        conn->carrier->is_closed = true;
        conn->carrier->wake(conn->carrier);
    }
}

void conn_close(struct conn *conn, const char *why)
{
    (void)why;
    conn->discards = true;
    conn_close_after_write(conn);
}

void conn_abort(struct conn *conn, const char *why)
{
    conn_close(conn, why);
}

bool conn_is_closing(const struct conn *conn)
{
    return conn->carrier != NULL ? conn->carrier->is_closed : conn->discards;
}

void conn_set_strict(struct conn *conn, bool strict)
{
    (void)conn, (void)strict;
}

bool conn_is_candidate(const struct conn *conn)
{
    (void)conn;
    return false;
}

void conn_grant_reserved(struct conn *conn)
{
    (void)conn;
}

uint64_t conn_id(const struct conn *conn)
{
    return conn->id;
}

const char *conn_peer_name(const struct conn *conn)
{
    (void)conn;
    return "127.0.0.1:1";
}

const char *conn_local_name(const struct conn *conn)
{
    return conn->client.is_routed ? "node:9379" : "node"; /* config_redirect_port */
}

bool conn_has_hung_up(const struct conn *conn)
{
    return conn->carrier != NULL && conn->carrier->is_closed; /* of a client, the end of its input says so */
}

void conn_yield(struct conn *conn)
{
    (void)conn;
}

bool conn_is_broken(const struct conn *conn)
{
    (void)conn;
    return false;
}

int conn_fd(const struct conn *conn)
{
    (void)conn;
    return -1;
}

size_t conn_query_bytes(const struct conn *conn)
{
    (void)conn;
    return 0;
}

size_t conn_output_bytes(const struct conn *conn)
{
    return conn->out.len;
}

size_t conn_backlog(const struct conn *conn)
{
    if (conn->carrier != NULL) {
        return conn->carrier->output.len + conn->carrier->unsent_bytes;
    }
    return conn->out.len + (conn->world->now_us < conn->stalled_until_us ? STALLED_BYTES : 0);
}

size_t conn_memory(const struct conn *conn)
{
    return conn->out.capacity;
}

size_t conn_counted(const struct conn *conn)
{
    return conn->counted;
}

uint64_t conn_created_ms(const struct conn *conn)
{
    (void)conn;
    return 0;
}
