#include "tests/sim/groups/queue.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/groups/reply_parser.h"

#define SECOND_US 1000000u

/* Does an error say that the command was not executed, and may be later? */
static bool is_refused(const char *error)
{
    static const char *const words[] = {"TRYAGAIN ", "CLUSTERDOWN ", "LOADING ", "NOSPACE "};

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strncmp(error, words[i], strlen(words[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* --- Takers ------------------------------------------------------------------------------------------------------- */

static void wait_line(const struct taker *t, char *line, size_t len)
{
    const char *key = t->queue->key;
    const double s = t->patience_ms / 1000.0;

    switch (t->queue->kind) {
    case QUEUE_LIST:
        (void)snprintf(line, len, "BLPOP %s:b %s %.3f", key, key, s);
        break;
    case QUEUE_MOVE:
        (void)snprintf(line, len, "BLMOVE %s %s:taken LEFT RIGHT %.3f", key, key, s);
        break;
    case QUEUE_ZSET:
        (void)snprintf(line, len, "BZPOPMIN %s %.3f", key, s);
        break;
    case QUEUE_STREAM:
        (void)snprintf(line, len, "XREADGROUP GROUP g c%u COUNT 1 BLOCK %" PRIu32 " STREAMS %s >", t->number,
                       t->patience_ms, key);
        break;
    default:
        (void)snprintf(line, len, "LOCK %s PX 100000000 BLOCK %" PRIu32, key, t->patience_ms);
    }
}

/* The element in a reply. 0: this is no such reply. */
static uint64_t element_of(enum queue_kind kind, const struct sim_reply *reply)
{
    static const unsigned places[QUEUE_KINDS] = {2, 0, 2, 5, 0};
    const unsigned i = places[kind];

    if (reply->n <= i) {
        return 0;
    }
    return reply->values[i].type == SIM_VALUE_INTEGER ? (uint64_t)reply->values[i].integer
                                                      : strtoull(sim_reply_bytes(reply, i), NULL, 10);
}

static void take(struct taker *t, uint64_t element)
{
    struct queue *q = t->queue;

    for (uint64_t i = 0; i < q->n_given; i++) {
        if (q->given[i] == element) {
            sim_world_violation(q->world, "taken once", "%s: element %" PRIu64 " was given twice, at last to client %u",
                                q->key, element, t->number);
        }
    }
    if (element == 0 || (q->kind != QUEUE_LOCK && element > q->brought)) {
        sim_world_violation(q->world, "taken once", "%s: client %u got %" PRIu64 ", which nobody has brought", q->key,
                            t->number, element);
    }
    q->given = realloc(q->given, (q->n_given + 1) * sizeof *q->given);
    assert(q->given != NULL);
    q->given[q->n_given++] = element;
    t->got = element;
}

static void end(struct taker *t, enum taker_state state)
{
    static const char *const names[] = {"", "waits", "got", "nil", "refused", "unknown"};
    struct queue *q = t->queue;

    t->state = state;
    q->n_unknown += state == TAKER_UNKNOWN;
    sim_world_log(q->world, "%s: client %u at node %u: %s %" PRIu64, q->key, t->number, t->node + 1, names[state],
                  state == TAKER_GOT ? t->got : 0);
    if (q->comes_again) {
        sim_world_after(q->world, &t->next, sim_random_below(&t->random, 20000));
    }
}

static void answered(struct taker *t, const struct sim_reply *reply)
{
    struct sim_world *world = t->queue->world;

    if (reply->values[0].type == SIM_VALUE_NIL) {
        if (t->patience_ms == 0 || world->now_us < t->since_us + t->patience_ms * UINT64_C(1000)) {
            sim_world_violation(world, "waiting", "%s: client %u gets nil before its time is over", t->queue->key,
                                t->number);
        }
        end(t, TAKER_NIL);
    } else if (reply->values[0].type != SIM_VALUE_ERROR) {
        take(t, element_of(t->queue->kind, reply));
        t->was_late = t->patience_ms != 0 && t->queue->world->now_us >= t->since_us + t->patience_ms * UINT64_C(1000);
        end(t, TAKER_GOT);
    } else if (is_refused(sim_reply_bytes(reply, 0))) {
        end(t, TAKER_REFUSED);
    } else if (strncmp(sim_reply_bytes(reply, 0), "UNKNOWN", 7) == 0) {
        end(t, TAKER_UNKNOWN);
    } else {
        sim_world_violation(world, "waiting", "%s: client %u gets an error: %s", t->queue->key, t->number,
                            sim_reply_bytes(reply, 0));
    }
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct taker *t = ctx;
    struct sim_reply reply;

    sim_reply_init(&reply);
    const size_t n = reply_parse(bytes, len, &reply);
    if (n > 0) {
        answered(t, &reply);
    }
    sim_reply_fini(&reply);
    return n;
}

static void broken_cb(void *ctx)
{
    struct taker *t = ctx;

    t->conn = NULL;
    if (t->state == TAKER_WAITS) {
        end(t, TAKER_UNKNOWN);
    }
}

bool taker_come(struct taker *t, unsigned node, uint32_t patience_ms)
{
    const struct conn_client callbacks = {.ctx = t, .received = received_cb, .broken = broken_cb};
    struct queue *q = t->queue;
    char line[160];

    assert(t->state != TAKER_WAITS);
    if (t->conn != NULL && t->node != node) {
        conn_hang_up(t->conn);
        t->conn = NULL;
    }
    if (t->conn == NULL) {
        t->conn = conn_open(&q->processes[node], &callbacks, sim_random_fork(&t->random, q->world->now_us));
    }
    if (t->conn == NULL) {
        return false;
    }
    t->came_behind = false;
    for (const struct taker *other = q->takers; other < q->takers + TAKERS_MAX; other++) {
        t->came_behind = t->came_behind || (other->state == TAKER_WAITS && other->node == node);
    }
    t->node = node;
    t->patience_ms = patience_ms;
    t->state = TAKER_WAITS;
    t->came = ++q->last_came;
    t->since_us = q->world->now_us;
    wait_line(t, line, sizeof line);
    sim_world_log(q->world, "%s: client %u comes to node %u: %s", q->key, t->number, node + 1, line);
    conn_send_line(t->conn, line);
    return true;
}

void taker_leave(struct taker *t)
{
    assert(t->state == TAKER_WAITS);
    conn_hang_up(t->conn);
    t->conn = NULL;
    end(t, TAKER_UNKNOWN);
}

/* Every third one waits for ever. */
static void next_cb(struct sim_task *task)
{
    struct taker *t = task->data;
    const unsigned node =
        sim_random_below(&t->random, 2) == 0 ? t->node : (unsigned)sim_random_below(&t->random, t->queue->n_processes);
    const uint32_t ms = sim_random_below(&t->random, 3) == 0 ? 0 : (uint32_t)sim_random_range(&t->random, 20, 900);

    if (t->queue->comes_again && !taker_come(t, node, ms)) {
        t->node = (unsigned)sim_random_below(&t->random, t->queue->n_processes);
        sim_world_after(t->queue->world, task, sim_random_below(&t->random, 20000));
    }
}

unsigned queue_waiting(const struct queue *q)
{
    unsigned n = 0;

    for (unsigned i = 0; i < TAKERS_MAX; i++) {
        n += q->takers[i].state == TAKER_WAITS;
    }
    return n;
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

static void send_cb(struct sim_task *task)
{
    struct queue *q = task->data;

    caller_ask(&q->bringer, &q->processes[sim_random_below(&q->random, q->n_processes)], q->line);
}

static void done_cb(struct caller *caller)
{
    struct queue *q = caller->data;
    const char *reply = caller->reply;

    sim_world_log(q->world, "%s: \"%s\" gives \"%s\"", q->key, q->line, caller->reply);
    if (is_refused(reply) || strncmp(reply, "UNKNOWN", 7) == 0 || strcmp(reply, "down") == 0 ||
        strcmp(reply, "broken") == 0) {
        sim_world_after(q->world, &q->again, 5000);
    } else if (q->kind == QUEUE_LOCK && q->brings && caller->number == 0) {
        q->brought--; /* nobody had the lock */
    }
}

void queue_ask(struct queue *q, const char *line)
{
    assert(queue_is_answered(q));
    (void)snprintf(q->line, sizeof q->line, "%s", line);
    q->brings = false;
    send_cb(&q->again);
}

/* The command with the next `n` elements. Scripts get along without blanks. */
static void write_elements(struct queue *q, unsigned n, char *line, size_t len)
{
    const char *const command = q->kind == QUEUE_ZSET ? "ZADD" : "RPUSH";
    const char *const other = q->kind == QUEUE_LIST && sim_random_below(&q->random, 2) == 0 ? ":b" : "";
    size_t at;

    if (n == 1 && sim_random_below(&q->random, 2) == 0) {
        at = (size_t)snprintf(line, len, "EVAL return(redis.call('%s',KEYS[1],unpack(ARGV))) 1 %s%s", command, q->key,
                              other);
    } else {
        at = (size_t)snprintf(line, len, "%s %s%s", command, q->key, other);
    }
    for (uint64_t i = 1; i <= n; i++) {
        at += (size_t)snprintf(line + at, len - at, q->kind == QUEUE_ZSET ? " 0 %06" PRIu64 : " %" PRIu64,
                               q->brought + i);
    }
}

void queue_bring(struct queue *q, unsigned n)
{
    char line[sizeof q->line];
    size_t at = 0;

    n = q->kind == QUEUE_STREAM || q->kind == QUEUE_LOCK ? 1 : n;
    if (!q->is_plain) {
        at = (size_t)snprintf(line, sizeof line, "IDMP %s %" PRIu64 " ", q->key, ++q->last_id);
    }
    if (q->kind == QUEUE_STREAM) {
        (void)snprintf(line + at, sizeof line - at, "XADD %s %" PRIu64 "-1 f v", q->key, q->brought + 1);
    } else if (q->kind == QUEUE_LOCK) {
        (void)snprintf(line + at, sizeof line - at, "DEL %s", q->key);
    } else {
        write_elements(q, n, line + at, sizeof line - at);
    }
    q->brought += n;
    queue_ask(q, line);
    q->brings = true;
}

bool queue_is_answered(const struct queue *q)
{
    return !q->bringer.busy && !sim_task_is_queued(&q->again);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void queue_init(struct queue *q, enum queue_kind kind, struct process *processes, unsigned n_processes)
{
    *q = (struct queue){.kind = kind, .world = processes[0].world, .processes = processes, .n_processes = n_processes};
    (void)snprintf(q->key, sizeof q->key, "q%u", (unsigned)kind);
    q->random = sim_random_fork(&q->world->random, 500 + (uint64_t)kind);
    q->again = (struct sim_task){.data = q, .cb = send_cb};
    caller_init(&q->bringer, sim_random_fork(&q->random, 1));
    q->bringer.done = done_cb;
    q->bringer.data = q;
    for (unsigned i = 0; i < TAKERS_MAX; i++) {
        struct taker *t = &q->takers[i];
        *t = (struct taker){.queue = q, .number = i, .random = sim_random_fork(&q->random, 100 + i)};
        t->next = (struct sim_task){.data = t, .cb = next_cb};
    }
}

void queue_fini(struct queue *q)
{
    for (unsigned i = 0; i < TAKERS_MAX; i++) {
        if (q->takers[i].conn != NULL) {
            conn_hang_up(q->takers[i].conn);
        }
        sim_world_cancel(q->world, &q->takers[i].next);
    }
    caller_give_up(&q->bringer);
    sim_world_cancel(q->world, &q->again);
    free(q->given);
}
