#include "tests/sim/merge/clients.h"

#include <string.h>

#include "tests/sim/groups/reply_parser.h"
#include "tests/sim/sim_command.h"

/* A decrement may wait for two round trips of a second each (cmd/lockstepd/session/waiting/bounded_decrement.c). */
#define TIMEOUT_US 2500000u
#define MOVES_PPM 30000u

/* Errors of a node that has no leader, no disk space or no content yet, or that stops. Nothing was executed. */
static const char trouble[] = "TRYAGAIN CLUSTERDOWN LOADING NOSPACE EXECABORT";

static void think(struct merge_client *c)
{
    sim_world_after(c->all->world, &c->task, 1 + sim_random_below(&c->all->random, 2 * c->all->think_us));
}

static void end(struct merge_client *c, enum merge_outcome outcome)
{
    c->replies_due = 0;
    c->all->ended[outcome]++;
    merge_workload_ended(c->all->workload, &c->op, outcome, &c->all->reply);
    think(c);
}

static void hang_up(struct merge_client *c)
{
    if (c->conn != NULL) {
        conn_hang_up(c->conn);
        c->conn = NULL;
    }
}

static void complain(const struct merge_client *c, const char *what)
{
    sim_world_violation(c->all->world, "errors", "%c answers \"%.80s\" with: %s", 'a' + c->op.region, c->op.lines,
                        what);
}

static void send_lines(struct merge_client *c)
{
    char lines[MERGE_LINE_BYTES], *rest = lines;

    memcpy(lines, c->op.lines, strlen(c->op.lines) + 1);
    for (char *line; (line = strsep(&rest, "\n")) != NULL; c->replies_due++) {
        struct iovec argv[SIM_ARGS_MAX];
        const unsigned argc = sim_command_words(argv, line);
        for (char *tick = line; (tick = strchr(tick, '`')) != NULL;) {
            *tick = ' ';
        }
        conn_send(c->conn, argv, argc);
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static bool has_code(const char *codes, const char *error)
{
    return memmem(codes, strlen(codes), error, strcspn(error, " ")) != NULL;
}

static enum merge_outcome judge(const struct merge_client *c, const struct sim_reply *reply)
{
    for (unsigned i = 0; i < reply->n; i++) {
        const char *text = sim_reply_bytes(reply, i);
        if (reply->values[i].type != SIM_VALUE_ERROR) {
            continue;
        }
        const bool is_unknown = has_code("UNKNOWN", text);
        const bool is_trouble = i == 0 && (is_unknown || has_code(trouble, text));
        const bool is_full = c->op.may_lack_memory && has_code("OOM EXECABORT", text);
        if (!is_full && !has_code(c->op.refusals, text) && (!is_trouble || c->all->expects_no_error)) {
            complain(c, text);
        }
        return is_unknown ? MERGE_UNKNOWN : MERGE_FAILED;
    }
    return MERGE_OK;
}

/* The commands of a transaction are sent only after MULTI has succeeded: else they would be executed one by one. */
static void take_reply(struct merge_client *c)
{
    const struct sim_reply *reply = &c->all->reply;
    const enum merge_outcome outcome = judge(c, reply);

    c->replies_due--;
    if (c->opens && outcome == MERGE_OK) {
        c->opens = false;
        send_lines(c);
        conn_send_line(c->conn, "EXEC");
        c->replies_due++;
    } else if (c->replies_due == 0) {
        if (c->all->world->verbose) {
            sim_world_log(c->all->world, "%c: %.100s: %.60s %lld", 'a' + c->op.region, c->op.lines,
                          sim_reply_bytes(reply, reply->n - 1), (long long)reply->values[reply->n - 1].integer);
        }
        end(c, outcome);
    }
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct merge_client *c = ctx;
    size_t at = 0, n;

    while (c->replies_due > 0 && (n = reply_parse(bytes + at, len - at, &c->all->reply)) > 0) {
        take_reply(c);
        at += n;
    }
    return at;
}

static void broken_cb(void *ctx)
{
    struct merge_client *c = ctx;

    c->conn = NULL;
    if (c->replies_due > 0) {
        if (c->all->expects_no_error) {
            complain(c, "nothing");
        }
        end(c, MERGE_UNKNOWN);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void connect_anew(struct merge_client *c)
{
    const struct conn_client callbacks = {.ctx = c, .received = received_cb, .broken = broken_cb};
    struct merge_clients *all = c->all;
    const char *first = strchr(all->layout, 'a' + (int)c->op.region), *last = strrchr(first, *first);
    const uint64_t node =
        sim_random_range(&all->random, (uint64_t)(first - all->layout), (uint64_t)(last - all->layout));
    const uint64_t shard = all->n_shards > 1 ? sim_random_below(&all->random, all->n_shards) : 0;

    hang_up(c);
    c->conn = conn_open(&all->processes[shard * strlen(all->layout) + node], &callbacks,
                        sim_random_fork(&all->random, all->world->events));
}

static void fire_cb(struct sim_task *task)
{
    struct merge_client *c = task->data;
    struct merge_clients *all = c->all;

    if (c->replies_due > 0) {
        hang_up(c);
        broken_cb(c);
        return;
    }
    if (all->is_stopped) {
        return;
    }
    if (c->conn == NULL || sim_random_chance(&all->random, MOVES_PPM)) {
        connect_anew(c);
    }
    if (c->conn == NULL) {
        think(c);
        return;
    }
    merge_workload_choose(all->workload, &c->op);
    sim_world_after(all->world, task, TIMEOUT_US + (c->op.may_lack_memory ? MERGE_PAUSE_US : 0));
    c->opens = strchr(c->op.lines, '\n') != NULL;
    if (c->opens) {
        conn_send_line(c->conn, "MULTI");
        c->replies_due = 1;
    } else {
        send_lines(c);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void merge_clients_init(struct merge_clients *all, struct merge_workload *workload, struct process *processes,
                        const char *layout)
{
    *all = (struct merge_clients){
        .workload = workload, .processes = processes, .layout = layout, .world = processes->world};
    all->random = sim_random_fork(&all->world->random, 502);
    all->think_us = sim_random_range(&all->random, 40000, 200000);
    sim_reply_init(&all->reply);
    for (unsigned i = 0; i < MERGE_CLIENTS; i++) {
        struct merge_client *c = &all->at[i];
        *c = (struct merge_client){.all = all, .task = {.data = c, .cb = fire_cb}, .op.region = i % MERGE_REGIONS};
    }
}

void merge_clients_fini(struct merge_clients *all)
{
    sim_reply_fini(&all->reply);
}

void merge_clients_start(struct merge_clients *all)
{
    all->is_stopped = false;
    for (unsigned i = 0; i < MERGE_CLIENTS; i++) {
        if (all->at[i].replies_due == 0) {
            think(&all->at[i]);
        }
    }
}

void merge_clients_stop(struct merge_clients *all)
{
    all->is_stopped = true;
}

bool merge_clients_are_idle(const struct merge_clients *all)
{
    bool are = true;

    for (unsigned i = 0; i < MERGE_CLIENTS; i++) {
        are = are && all->at[i].replies_due == 0;
    }
    return are;
}
