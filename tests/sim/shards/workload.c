#include "tests/sim/shards/workload.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "tests/sim/groups/reply_parser.h"
#include "tests/sim/shards/sharded.h"

#define TIMEOUT_US 3000000u

static uint64_t below(const struct workload_client *client, uint64_t n)
{
    return sim_random_below(&client->sharded->workload.random, n);
}

static void wait_for(struct workload_client *client, uint64_t us)
{
    sim_world_cancel(&client->sharded->world, &client->timeout);
    sim_world_after(&client->sharded->world, &client->next, us);
}

static void hang_up(struct workload_client *client)
{
    if (client->conn != NULL) {
        conn_hang_up(client->conn);
        client->conn = NULL;
    }
}

static void try_elsewhere(struct workload_client *client)
{
    client->process = (unsigned)below(client, client->sharded->n_shards * client->sharded->n_nodes);
    client->owners[client->calls[0].tag] = client->process;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void call_ends(struct workload_client *client, enum sim_op_state state)
{
    struct workload *workload = &client->sharded->workload;
    struct workload_call *call = &client->calls[client->n_answered++];
    struct sim_op *op = call->command.op;

    call->may_have_run = call->may_have_run || state == SIM_OP_UNKNOWN;
    if (call->is_once && state != SIM_OP_OK && !workload->stopped) {
        client->repeats = true;
        return;
    }
    if (state != SIM_OP_OK) {
        const bool is_partial = op->kind == SIM_FLUSH; /* some shards may have flushed */
        state = (call->may_have_run || is_partial) && !sim_op_is_read(op->kind) ? SIM_OP_UNKNOWN : SIM_OP_FAILED;
    }
    op->state = state;
    op->return_us = client->sharded->world.now_us;
    workload->ok += state == SIM_OP_OK;
    workload->failed += state == SIM_OP_FAILED;
    workload->unknown += state == SIM_OP_UNKNOWN;
    if (state == SIM_OP_OK && op->kind == SIM_SET) {
        workload->written_us[call->tag] = op->invoke_us;
    }
    if (state == SIM_OP_OK && call->answered != NULL && !call->was_refused) {
        call->answered(client, call);
    }
}

static void follow_redirect(struct workload_client *client, const struct workload_call *call, const char *text)
{
    struct sharded *s = client->sharded;
    const char *address = strstr(text, " 10.0.");
    char *end = NULL;
    const uint64_t shard = address != NULL ? strtoull(address + 6, &end, 10) : UINT64_MAX;
    const uint64_t id = end != NULL ? strtoull(end + 1, NULL, 10) : 0;

    if (!client->is_routed || shard >= s->n_shards || id == 0 || id > s->n_nodes) {
        sim_world_violation(&s->world, "replies", "a %s client gets \"%s\"", client->is_routed ? "routed" : "plain",
                            text);
        return;
    }
    s->workload.redirects++;
    client->process = client->owners[call->tag] = (unsigned)(shard * s->n_nodes + id - 1);
}

/* A bit for each further shard in the list of the client's node. `unknown` counts for all while it has no list. */
static uint64_t further_shards(const struct workload_client *client, bool unknown)
{
    const struct process *process = &client->sharded->processes[client->connected];
    const bool has_list = process->is_up && shards_get(process->shards, 0) != NULL;
    uint64_t bits = 0;

    for (unsigned i = 1; i < client->sharded->n_shards; i++) {
        bits |= (uint64_t)(has_list ? shards_get(process->shards, i) != NULL : unknown) << i;
    }
    return bits;
}

/* A node tries for 2 s at least to settle the writes of a lost tunnel. Its clock may be fast. A removal leaves nobody
 * to ask. The manual: "If that shard stays unreachable, or it or the client's own is removed, the write gets
 * `-UNKNOWN`". */
static void check_patience(struct workload_client *client, const struct workload_call *call)
{
    struct sim_world *world = &client->sharded->world;
    const struct process *process = &client->sharded->processes[client->connected];

    if (process->is_up && !shards_is_outside(process->shards) &&
        (client->further_shards & ~further_shards(client, false)) == 0 &&
        sim_reply_is_error(&call->command.request.reply, ERROR_REMOTE_LOST) &&
        world->now_us < call->command.op->invoke_us + 1500000) {
        sim_world_violation(world, "replies", "client %u gets -UNKNOWN at once for a lost tunnel", client->number);
    }
}

static void call_answered(struct workload_client *client, struct workload_call *call)
{
    const struct sim_reply *reply = &call->command.request.reply;
    const bool is_moved = sim_reply_is_error(reply, "MOVED ");
    const enum sim_result result = is_moved ? SIM_RESULT_NOT_EXECUTED : sim_result_of(reply);
    char text[400];

    check_patience(client, call);
    if (is_moved) {
        follow_redirect(client, call, sim_reply_bytes(reply, 0));
    } else if (sim_reply_is_error(reply, "CLUSTERDOWN ")) {
        try_elsewhere(client);
    }
    if (call->skip > 0) {
        call->skip--;
        call->was_refused = call->was_refused || sim_reply_is_error(reply, "");
    } else if (result != SIM_RESULT_OK) {
        call_ends(client, result == SIM_RESULT_UNKNOWN ? SIM_OP_UNKNOWN : SIM_OP_FAILED);
    } else if (sim_command_reply_fits(&call->command)) {
        sim_command_outcome(&call->command);
        call_ends(client, SIM_OP_OK);
    } else {
        sim_world_violation(&client->sharded->world, "replies", "a reply of the wrong kind (\"%s\"): %s",
                            sim_reply_bytes(reply, 0), sim_op_describe(call->command.op, text, sizeof text));
    }
}

static void calls_end(struct workload_client *client)
{
    struct workload *workload = &client->sharded->workload;
    const struct sim_op *first = client->calls[0].command.op;

    if (first->watches && client->goes_on == NULL) {
        hang_up(client); /* it may watch a key */
    }
    workload->final_at += workload->final != NULL && first->state == SIM_OP_OK;
    client->n_calls = client->repeats ? client->n_calls : 0;
    client->n_answered = 0;
    client->repeats = false;
    const bool hurries = workload->final != NULL && first->state == SIM_OP_OK;
    wait_for(client, hurries ? 0 : client->pause_us + below(client, 2 * workload->think_us));
    client->pause_us = 0;
}

static void select_answered(struct workload_client *client, const struct sim_reply *reply)
{
    client->selects = false;
    client->selected = sim_reply_is_error(reply, "") ? client->selected : client->database;
    wait_for(client, client->selected == client->database ? 0 : 20000);
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct workload_client *client = ctx;
    size_t at = 0;

    while (at < len && !client->sharded->world.violated) {
        struct workload_call *call = &client->calls[client->n_answered];
        const size_t n = reply_parse(bytes + at, len - at, &call->command.request.reply);
        if (n == 0) {
            break;
        }
        at += n;
        if (!sim_task_is_queued(&client->timeout)) {
            sim_world_violation(&client->sharded->world, "replies", "client %u gets a reply too many", client->number);
        } else if (client->selects) {
            select_answered(client, &call->command.request.reply);
        } else {
            call_answered(client, call);
        }
        if (client->n_calls > 0 && client->n_answered == client->n_calls) {
            calls_end(client);
        }
    }
    return at;
}

static void broken_cb(void *ctx)
{
    struct workload_client *client = ctx;

    client->conn = NULL;
    client->goes_on = NULL;
    try_elsewhere(client);
    if (client->selects) {
        client->selects = false;
        wait_for(client, 1000);
    } else if (sim_task_is_queued(&client->timeout)) {
        while (client->n_answered < client->n_calls) {
            call_ends(client, SIM_OP_UNKNOWN);
        }
        calls_end(client);
    }
}

static void timeout_cb(struct sim_task *task)
{
    struct workload_client *client = task->data;

    hang_up(client);
    sim_world_after(&client->sharded->world, task, 0); /* calls are in flight */
    broken_cb(client);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void send_wrapped(struct conn *conn, const struct workload_call *call)
{
    const struct sim_request *request = &call->command.request;
    struct iovec argv[SIM_ARGS_MAX + 8];
    char idmp[40];
    unsigned argc = 0;

    if (call->is_once) {
        (void)snprintf(idmp, sizeof idmp, "IDMP sim %" PRIu64, call->command.op->id);
        argc += sim_command_words(argv, idmp);
    }
    if (call->is_script) {
        argc += sim_command_words(argv + argc, "EVAL return(redis.call(unpack(ARGV))) 1");
        argv[argc++] = request->argv[1];
    }
    memcpy(argv + argc, request->argv, request->argc * sizeof *argv);
    conn_send(conn, argv, argc + request->argc);
}

static void call_send(struct workload_client *client, struct workload_call *call)
{
    const struct sim_request *request = &call->command.request;
    struct sharded *s = client->sharded;
    struct sim_op *op = call->command.op;
    const bool by_slot = s->processes[client->process].pipeline_order == PIPELINE_ORDER_SLOT;
    uint64_t *stream = &client->streams[by_slot ? call->tag : 0];

    *stream = *stream != 0 ? *stream : op->id;
    trail_of(&s->workload.trail, op)->stream = call->may_have_run ? 0 : *stream;
    op->node = s->processes[client->process].groups[0].node->label - 1;
    call->was_refused = false;
    call->skip = request->n_queued > 0 ? request->n_queued + 1 : request->watches;
    if (request->watches) {
        conn_send(client->conn, (const struct iovec[]){{"WATCH", 5}, request->argv[1]}, 2);
    }
    if (request->n_queued == 0) {
        send_wrapped(client->conn, call);
        return;
    }
    conn_send_line(client->conn, "MULTI");
    for (unsigned i = 0, at = 0; i < request->n_queued; at += request->queued_argc[i++]) {
        conn_send(client->conn, request->argv + at, request->queued_argc[i]);
    }
    conn_send_line(client->conn, "EXEC");
}

static bool client_connect(struct workload_client *client)
{
    struct sharded *s = client->sharded;
    const struct conn_client callbacks = {
        .ctx = client, .received = received_cb, .broken = broken_cb, .is_routed = client->is_routed};

    if (client->connected != client->process) {
        hang_up(client);
    }
    if (client->conn == NULL) {
        client->conn = conn_open(&s->processes[client->process], &callbacks, sim_random_fork(&s->workload.random, 1));
        client->connected = client->process;
        client->selected = 0;
        memset(client->streams, 0, sizeof client->streams);
    }
    return client->conn != NULL;
}

static void next_cb(struct sim_task *task)
{
    struct workload_client *client = task->data;
    struct workload *workload = &client->sharded->workload;

    if (client->n_calls == 0 && workload->final_at < workload->final_n) {
        choices_read_again(client, workload->final[workload->final_at]);
    } else if (client->n_calls == 0 && (!workload->stopped || client->goes_on != NULL)) {
        choices_make(client);
    }
    if (client->n_calls == 0) {
        return;
    }
    if (!client_connect(client)) {
        try_elsewhere(client);
        wait_for(client, 500 + below(client, 20000));
        return;
    }
    client->further_shards = further_shards(client, true); /* a node that has just started may replay a list */
    client->selects = client->selected != client->database;
    if (client->selects) {
        conn_send(client->conn, (const struct iovec[]){{"SELECT", 6}, {(char[]){(char)('0' + client->database)}, 1}},
                  2);
    }
    for (unsigned i = 0; i < client->n_calls && !client->selects; i++) {
        call_send(client, &client->calls[i]);
    }
    sim_world_after(&client->sharded->world, &client->timeout, TIMEOUT_US);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

void workload_init(struct sharded *s)
{
    static const struct {
        bool is_routed;
        unsigned database;
    } kinds[WORKLOAD_CLIENTS] = {{true, DATABASE_USUAL},    {true, DATABASE_USUAL},   {true, DATABASE_FLUSHED},
                                 {false, DATABASE_USUAL},   {false, DATABASE_USUAL},  {false, DATABASE_USUAL},
                                 {false, DATABASE_FLUSHED}, {false, DATABASE_COUNTED}};
    struct workload *workload = &s->workload;

    workload->random = sim_random_fork(&s->world.random, 502);
    workload->think_us = 20000;
    workload->stopped = true;
    trail_init(&workload->trail, &s->world, &workload->history);
    for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++) {
        struct workload_client *client = &workload->clients[i];
        *client = (struct workload_client){
            .sharded = s, .number = i, .is_routed = kinds[i].is_routed, .database = kinds[i].database};
        client->next = (struct sim_task){.data = client, .cb = next_cb};
        client->timeout = (struct sim_task){.data = client, .cb = timeout_cb};
        try_elsewhere(client);
        for (unsigned k = 0; k < WORKLOAD_PIPELINE; k++) {
            sim_reply_init(&client->calls[k].command.request.reply);
        }
    }
}

void workload_fini(struct workload *workload)
{
    for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++) {
        for (unsigned k = 0; k < WORKLOAD_PIPELINE; k++) {
            sim_reply_fini(&workload->clients[i].calls[k].command.request.reply);
        }
    }
    trail_fini(&workload->trail);
    sim_history_fini(&workload->history);
    free(workload->final);
}

static bool client_is_idle(const struct workload_client *client)
{
    return !sim_task_is_queued(&client->next) && !sim_task_is_queued(&client->timeout);
}

void workload_start(struct sharded *s)
{
    s->workload.stopped = false;
    for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++) {
        if (client_is_idle(&s->workload.clients[i])) {
            wait_for(&s->workload.clients[i], 0);
        }
    }
}

void workload_stop(struct workload *workload)
{
    workload->stopped = true;
}

bool workload_is_idle(struct sharded *s, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++) {
        if (!client_is_idle(&s->workload.clients[i])) {
            return false;
        }
    }
    return true;
}

static int by_key(const void *a, const void *b)
{
    return strcmp((*(const struct sim_op *const *)a)->key, (*(const struct sim_op *const *)b)->key);
}

void workload_read_all(struct sharded *s)
{
    struct workload *workload = &s->workload;
    const struct sim_op **final = calloc(workload->history.n + 1, sizeof(struct sim_op *));
    size_t n = 0;

    assert(final != NULL);
    for (size_t i = 0; i < workload->history.n; i++) {
        const struct sim_op *op = workload->history.ops[i];
        if (op->kind <= SIM_CAS && op->kind != SIM_GET) {
            final[n++] = op;
        }
    }
    qsort(final, n, sizeof(struct sim_op *), by_key);
    for (size_t i = 0; i < n; i++) {
        if (i == 0 || by_key(&final[workload->final_n - 1], &final[i]) != 0) {
            final[workload->final_n++] = final[i];
        }
    }
    workload->final = final;
    wait_for(&workload->clients[0], 0);
}
