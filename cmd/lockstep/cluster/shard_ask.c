#include "cmd/lockstep/cluster/shard_ask.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>

#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/clock.h"
#include "cmd/topology/report/object.h"

/* A node gives up on the first shard after 10 election timeouts. */
#define TIMEOUT_MS 30000u
#define CONNECT_MS 3000u
#define ANSWER_BYTES_MAX ((size_t)16 << 20)
#define RETRY_MS 100u

static json_t *strings_of(struct reply_cursor *cursor)
{
    json_t *words = json_array();
    struct reply_item item;

    while (reply_read(cursor, &item) && item.text != NULL) {
        (void)json_array_append_new(words, json_stringn(item.text, item.len));
    }
    return words;
}

static json_t *parse(struct shard_asker *asker, struct reply_cursor cursor)
{
    struct reply_item item = {0};
    json_t *reply = NULL;

    if (reply_read(&cursor, &item) && item.type == '-') {
        (void)snprintf(asker->error, sizeof asker->error, "-%.*s", (int)item.len, item.text);
        return NULL;
    }
    if (item.type == '+') {
        reply = json_true();
    } else if (item.type == '*') {
        reply = strings_of(&cursor);
    } else if (item.type == '$' && item.text != NULL) {
        reply = json_loadb(item.text, item.len, 0, NULL);
    }
    if (reply == NULL) {
        (void)snprintf(asker->error, sizeof asker->error, "-ERR the reply to LOCKSTEP SHARD makes no sense");
    }
    if (!asker->takes_unknown && object_is(reply, "state", "unknown") &&
        json_array_size(json_object_get(reply, "shards")) == 0) {
        (void)snprintf(asker->error, sizeof asker->error,
                       "-CLUSTERDOWN this node can't confirm whether there are shards: try again, or ask another node");
        json_decref(reply);
        return NULL;
    }
    return reply;
}

/* Asks one node, and then the leader that it names. */
static json_t *ask_seed(struct shard_asker *asker, struct address node, const char *const *argv, unsigned argc)
{
    struct ask ask = {.argc = (int)argc,
                      .argv = argv,
                      .timeout_ms = asker->timeout_ms != 0 ? asker->timeout_ms : CONNECT_MS,
                      .answer_ms = asker->timeout_ms != 0 ? asker->timeout_ms : TIMEOUT_MS,
                      .bytes_max = ANSWER_BYTES_MAX};
    json_t *reply = NULL;

    if (ask_leader(&ask, &node)) {
        reply = parse(asker, ask.reply);
    } else {
        (void)snprintf(asker->error, sizeof asker->error, "!%.200s:%u: %.300s", node.host, node.port, ask.error);
    }
    ask_fini(&ask);
    return reply;
}

static json_t *ask_seeds(struct shard_asker *asker, const char *subcommand, const char *const *words, unsigned n)
{
    const char *argv[2 + SHARD_ARGS_MAX] = {"LOCKSTEP", subcommand};
    const uint64_t until_ms = now_ms() + (uint64_t)asker->wait_s * 1000;
    struct address *seeds = asker->seeds.at;

    assert(n <= SHARD_ARGS_MAX);
    memcpy(argv + 2, words, n * sizeof *words);
    for (;;) {
        for (unsigned i = 0; i < asker->seeds.n; i++) {
            const struct address seed = seeds[i];
            json_t *reply = ask_seed(asker, seed, argv, 2 + n);
            if (reply != NULL || !answer_is_transient(asker->error)) {
                seeds[i] = seeds[0];
                seeds[0] = seed;
                return reply;
            }
        }
        if (now_ms() >= until_ms) {
            return NULL;
        }
        pause_ms(RETRY_MS);
    }
}

json_t *shard_ask(struct shard_asker *asker, const char *const *words, unsigned n)
{
    return ask_seeds(asker, "SHARD", words, n);
}

/* Falls back to LOCKSTEP STATUS SHARDS, which needs only the permission for LOCKSTEP STATUS, but which 0.3.0 lacks. */
json_t *shard_ask_status(struct shard_asker *asker)
{
    static atomic_bool is_forbidden; /* services ask often, and each refusal is a line in the node's audit log */

    if (is_forbidden) {
        return ask_seeds(asker, "STATUS", (const char *[]){"SHARDS"}, 1);
    }
    json_t *status = shard_ask(asker, (const char *[]){"STATUS"}, 1);
    if (status == NULL && answer_of(asker->error).kind == ANSWER_FORBIDDEN) {
        struct shard_asker again = *asker; /* if it fails too, the first error says what to do */
        status = ask_seeds(&again, "STATUS", (const char *[]){"SHARDS"}, 1);
        is_forbidden = status != NULL;
    }
    return status;
}

json_t *shard_ask_current(struct shard_asker *asker)
{
    json_t *status = shard_ask_status(asker);
    struct seeds first = {.n = 0};

    shard_add_seeds(json_array_get(json_object_get(status, "shards"), 0), &first);
    for (unsigned i = 0; i < first.n && object_is(status, "state", "unknown"); i++) {
        struct shard_asker one = {.seeds = {.at = {first.at[i]}, .n = 1}, .timeout_ms = CONNECT_MS};
        json_t *other = shard_ask_status(&one);
        /* A node of version 0.3 that replays its log may deny that there are shards. */
        if (json_array_size(json_object_get(other, "shards")) > 0 && !object_is(other, "state", "unknown")) {
            json_decref(status);
            return other;
        }
        json_decref(other);
    }
    return status;
}

json_t *shard_find(const json_t *status, const char *name)
{
    return object_find(json_object_get(status, "shards"), "name", name);
}

void shard_add_seeds(const json_t *shard, struct seeds *seeds)
{
    const json_t *nodes = json_object_get(shard, "nodes");

    for (size_t i = 0; i < json_array_size(nodes) && seeds->n < SEEDS_MAX; i++) {
        const char *address = object_text(json_array_get(nodes, i), "address");
        seeds->n += option_address("the address of a node", address, &seeds->at[seeds->n]);
    }
}
