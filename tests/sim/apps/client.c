#include "tests/sim/apps/client.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/groups/conn.h"
#include "tests/sim/groups/reply_parser.h"
#include "tests/sim/sim_command.h"

#define LINE_BYTES 1024u

unsigned app_draw(struct app_client *client, unsigned n)
{
    return (unsigned)sim_random_below(&client->random, n);
}

static void think(struct app_client *client)
{
    sim_world_after(client->apps->world, &client->task,
                    client->pause_us != 0 ? client->pause_us
                                          : 1 + sim_random_below(&client->random, 2 * client->ops->think_us));
    client->pause_us = 0;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void send_line(struct app_client *client, char *line)
{
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);

    if (client->apps->world->verbose) {
        sim_world_log(client->apps->world, "connection %u.%" PRIu64 " > %s", client->node + 1, conn_id(client->conn),
                      line);
    }
    for (char *tick = line; (tick = strchr(tick, '`')) != NULL;) {
        *tick = ' ';
    }
    conn_send(client->conn, argv, argc);
}

static struct app_request *add_request(struct app_client *client)
{
    client->requests = apps_grow(client->requests, client->n_requests, sizeof *client->requests);
    return &client->requests[client->n_requests++];
}

void app_send(struct app_client *client, unsigned kind, uint64_t number, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list args;

    va_start(args, format);
    const int len = vsnprintf(line, sizeof line, format, args);
    va_end(args);
    assert((size_t)len < sizeof line);
    struct app_request *request = add_request(client);
    *request = (struct app_request){.kind = kind, .number = number, .sent_us = client->apps->world->now_us};
    memcpy(request->text, line, (size_t)len < sizeof request->text ? (size_t)len : sizeof request->text - 1);
    send_line(client, line);
}

void app_send_mute(struct app_client *client, const char *format, ...)
{
    char line[LINE_BYTES];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    send_line(client, line);
}

void app_end_input(struct app_client *client, bool is_malformed)
{
    /* The error is a further reply. After that the client waits for the end of the connection. */
    for (unsigned i = is_malformed ? 0 : 1; i < 2; i++) {
        *add_request(client) = (struct app_request){.kind = i == 0 ? APP_IGNORED : APP_FENCE,
                                                    .sent_us = client->apps->world->now_us,
                                                    .text = "PING of no request: the input has ended"};
    }
    client->has_ended_input = true;
    conn_end_input(client->conn, is_malformed);
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

void app_wrong_reply(const struct app_client *client, const struct app_request *request, const struct sim_reply *reply)
{
    sim_world_violation(client->apps->world, "one reply in order",
                        "node %u answers \"%s\" of %.6f s with a value of type %d (%" PRId64 ", \"%.200s\")",
                        client->node + 1, request->text, (double)request->sent_us / 1e6, (int)reply->values[0].type,
                        reply->values[0].integer, sim_reply_bytes(reply, 0));
}

static bool fence_fits(const struct app_request *request, const struct sim_reply *reply)
{
    const unsigned last = reply->n - 1; /* a subscriber that speaks RESP2 gets an array */

    return strcmp(sim_reply_bytes(reply, last), request->text + strlen("PING ")) == 0 ||
           sim_reply_is_error(reply, "LOADING ") || sim_reply_is_error(reply, "NOAUTH ") ||
           sim_reply_is_error(reply, "SKIPPED ");
}

static void take_reply(struct app_client *client)
{
    const struct sim_reply *reply = &client->reply;

    if (!app_client_waits(client)) {
        app_wrong_reply(client, &(struct app_request){.text = "no request"}, reply);
        return;
    }
    const struct app_request request = client->requests[client->n_answered++];
    client->apps->replies++;
    if (request.kind == APP_FENCE && !fence_fits(&request, reply)) {
        app_wrong_reply(client, &request, reply);
    } else if (request.kind == APP_GREETING && reply->values[0].type == SIM_VALUE_ERROR) {
        app_hang_up(client);
    } else if (request.kind == APP_GREETING) {
        sim_world_after(client->apps->world, &client->task, 0);
        return;
    } else if (request.kind >= APP_OWN) {
        client->ops->reply(client, &request, reply);
    }
    if (!app_client_waits(client)) {
        think(client);
    }
}

/* In RESP3, SUBSCRIBE and its like are answered by a push. A line of MONITOR begins with the time. */
static bool is_message(const char *bytes, const struct sim_reply *reply)
{
    if (bytes[0] == '*' && reply->n > 1) {
        return strcmp(sim_reply_bytes(reply, 1), "message") == 0;
    }
    return bytes[0] == '>' ? strstr(sim_reply_bytes(reply, 1), "subscribe") == NULL
                           : bytes[0] == '+' && bytes[1] >= '0' && bytes[1] <= '9';
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct app_client *client = ctx;
    struct sim_world *world = client->apps->world;
    const struct conn *conn = client->conn;
    size_t at = 0, n;

    while (client->conn == conn && !world->violated && (n = reply_parse(bytes + at, len - at, &client->reply)) > 0) {
        if (world->verbose) {
            sim_world_log(world, "connection %u.%" PRIu64 " < %c %.150s", client->node + 1, conn_id(conn), bytes[at],
                          sim_reply_bytes(&client->reply, client->reply.n - 1));
        }
        if (!is_message(bytes + at, &client->reply)) {
            take_reply(client);
        } else if (client->ops->push != NULL) {
            client->ops->push(client, &client->reply);
        }
        at += n;
    }
    return at;
}

static void broken_cb(void *ctx)
{
    struct app_client *client = ctx;

    client->conn = NULL;
    while (app_client_waits(client)) {
        const struct app_request *request = &client->requests[client->n_answered++];
        if (request->kind >= APP_OWN) {
            client->ops->reply(client, request, NULL);
        }
    }
    think(client);
}

void app_hang_up(struct app_client *client)
{
    if (client->conn != NULL) {
        conn_hang_up(client->conn);
        broken_cb(client);
    }
}

bool app_client_waits(const struct app_client *client)
{
    return client->n_answered < client->n_requests;
}

void app_client_report_stuck(const struct app_client *client)
{
    const struct app_request *request = &client->requests[client->n_answered];

    sim_world_violation(client->apps->world, "one reply in order",
                        "node %u never answers \"%s\" of %.6f s on connection %" PRIu64, client->node + 1,
                        request->text, (double)request->sent_us / 1e6, conn_id(client->conn));
}

/* --- Rounds ------------------------------------------------------------------------------------------------------- */

/* Mostly a member: a node that waits to be added refuses everything. */
static unsigned choose_node(struct app_client *client)
{
    const struct sim_cluster *cluster = &client->apps->clusters[client->shard];
    unsigned node = app_draw(client, cluster->n_nodes);

    for (unsigned i = 0; i < 12 && !sim_cluster_is_member(cluster, node); i++) {
        node = app_draw(client, cluster->n_nodes);
    }
    return client->follows != NULL ? client->follows->node : node;
}

/* A node that does not know the users yet refuses every command, also CLIENT REPLY. So ask first. */
static void connect_anew(struct app_client *client)
{
    const struct conn_client callbacks = {.ctx = client, .received = received_cb, .broken = broken_cb};

    client->node = choose_node(client);
    client->conn = conn_open(client->apps->clusters[client->shard].nodes[client->node].group->process, &callbacks,
                             sim_random_fork(&client->random, client->rounds));
    client->is_new = true;
    if (client->conn != NULL) {
        app_send(client, APP_GREETING, 0, "CLIENT GETNAME");
    }
}

static void round_cb(struct sim_task *task)
{
    struct app_client *client = task->data;

    if (client->apps->stopped || app_client_waits(client)) {
        return;
    }
    if (sim_random_chance(&client->random, client->ops->moves_ppm) ||
        (client->follows != NULL && client->follows->node != client->node)) {
        app_hang_up(client);
    }
    client->rounds++;
    client->has_ended_input = false;
    client->n_requests = client->n_answered = 0;
    if (client->conn == NULL) {
        connect_anew(client);
    } else {
        client->ops->round(client);
        client->is_new = false;
    }
    if (!app_client_waits(client)) {
        think(client);
    } else if (!client->is_new && !client->has_ended_input) {
        app_send(client, APP_FENCE, 0, "PING round-%" PRIu64, client->rounds);
    }
}

void app_client_start(struct app_client *client, struct apps *apps, void *app, const struct app_client_ops *ops)
{
    *client = (struct app_client){.apps = apps, .app = app, .ops = ops, .next = apps->clients};
    client->random = sim_random_fork(&apps->random, sim_random_below(&apps->random, UINT32_MAX));
    client->task = (struct sim_task){.data = client, .cb = round_cb};
    sim_reply_init(&client->reply);
    apps->clients = client;
    think(client);
}

void app_client_fini(struct app_client *client)
{
    sim_world_cancel(client->apps->world, &client->task);
    sim_reply_fini(&client->reply);
    free(client->requests);
}
