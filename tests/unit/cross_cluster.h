/* Three stores as shards, without servers: runs batches of requests across them (store/cross.h), and commits them by
 * prepare and finish. For tests and fuzzers. Include it in one file per program. */
#ifndef LOCKSTEP_TESTS_UNIT_CROSS_CLUSTER_H
#define LOCKSTEP_TESTS_UNIT_CROSS_CLUSTER_H

#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/cross.h"
#include "store/division.h"
#include "store/prepared.h"

/* The keys b, c and a are in the shards 0, 1 and 2. */
#define SHARDS 3u
#define REQUEST_WORDS 1024u
#define REQUEST_COMMANDS 16u

struct shard {
    struct store *store;
    struct store_scripts *scripts;
    uint64_t memory_left;
    bool is_in_trial;
    struct store_batch effects;
    struct reply_record reply;
};

static struct {
    struct shard shards[SHARDS];
    uint64_t time_ms, n_batches;
    unsigned level;
    unsigned n_exchanges;               /* of the last batch */
    unsigned kills_after;               /* so many exchanges; 0: never */
    size_t bytes_max;                   /* of a copy, a reply to a frame, and a shard's effects */
    void (*alter)(struct iovec *bytes); /* may replace what is exchanged; optional */
    struct reply_record replies;
    struct store_failure failure;
} cluster;

/* --- Requests as text --------------------------------------------------------------------------------------------- */

struct text_request {
    struct store_request request;
    char text[8192];
    struct iovec words[REQUEST_WORDS];
    struct store_queued commands[REQUEST_COMMANDS];
};

/* Blanks separate words, and the word ; ends a command of a transaction. */
static inline const struct store_request *request_parse(struct text_request *r, const char *text, unsigned database)
{
    unsigned n_words = 0, n_commands = 0, first = 0;
    char *rest;
    assert(strlen(text) < sizeof r->text);
    memcpy(r->text, text, strlen(text) + 1);
    for (char *word = strtok_r(r->text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        assert(n_words < REQUEST_WORDS && n_commands < REQUEST_COMMANDS);
        if (strcmp(word, ";") == 0) {
            r->commands[n_commands++] = (struct store_queued){r->words + first, n_words - first, database};
            first = n_words;
        } else {
            r->words[n_words++] = arg_of(word);
        }
    }
    assert(n_words > 0);
    r->request = (struct store_request){.commands = r->commands, .n_commands = n_commands};
    if (n_commands == 0) {
        r->commands[0] = (struct store_queued){r->words, n_words, database};
        r->request = store_request_at(&r->request, 0);
    }
    return &r->request;
}

/* --- A shard ------------------------------------------------------------------------------------------------------ */

static const char *shard_ask_cb(void *ctx)
{
    (void)ctx;
    return cluster.kills_after > 0 && cluster.n_exchanges >= cluster.kills_after ? "ERR killed" : NULL;
}

/* The trial fails, and the test applies ticks. */
static bool shard_has_backlog_cb(void *ctx, unsigned database, struct iovec name)
{
    (void)ctx, (void)database, (void)name;
    return true;
}

static void shard_init(struct shard *shard)
{
    *shard = (struct shard){.store = store_new(&(struct store_config){.hash_seed = 42}), .memory_left = UINT64_MAX};
    shard->scripts = store_scripts_new(
        shard->store, &(struct store_script_host){.ask = shard_ask_cb, .has_backlog = shard_has_backlog_cb});
    reply_record_init(&shard->reply);
}

static void shard_fini(struct shard *shard)
{
    store_scripts_free(shard->scripts);
    store_free(shard->store);
    reply_record_fini(&shard->reply);
}

static void shard_begin(struct shard *shard)
{
    shard->is_in_trial = true;
    store_batch_init(&shard->effects, cluster.bytes_max);
    store_speculation_begin(shard->scripts, &(struct store_speculation){.time_ms = cluster.time_ms,
                                                                        .level = cluster.level,
                                                                        .memory_left = shard->memory_left,
                                                                        .memory_max = shard->memory_left,
                                                                        .no_memory = "OOM here",
                                                                        .not_here = "TRYAGAIN not here",
                                                                        .other_group = "CROSSSLOT other group",
                                                                        .all_groups = "CROSSSLOT all groups"});
}

static struct iovec sealed(struct store_batch *batch)
{
    struct iovec entry;
    if (store_batch_seal(batch, cluster.time_ms, cluster.level, &entry.iov_base, &entry.iov_len) != STORE_OK) {
        abort();
    }
    return entry;
}

static struct store_reply *shard_reply_cb(void *ctx, unsigned i)
{
    (void)i;
    return ctx;
}

/* Logs one request, or a tick for NULL. */
static void shard_apply(struct shard *shard, const struct store_request *request, struct store_reply *reply)
{
    struct store_batch batch;
    store_batch_init(&batch, STORE_WHOLE_BYTES_MAX);
    if (request != NULL && store_batch_add_request(&batch, request) != STORE_OK) {
        abort();
    }
    const struct iovec entry = sealed(&batch);
    store_apply(shard->store, entry.iov_base, entry.iov_len,
                &(struct store_apply_hooks){.ctx = reply, .begin = shard_reply_cb});
    free(entry.iov_base);
}

static void shard_end(struct shard *shard, bool commits, bool is_participant)
{
    const struct store_prepared batch = {.id = {.term = 1, .number = cluster.n_batches},
                                         .locks = *store_speculation_locks(shard->scripts),
                                         .effects = sealed(&shard->effects)};
    struct store_batch_op step;
    store_speculation_end(shard->scripts);
    shard->is_in_trial = false;
    if (commits && is_participant) {
        store_batch_op_prepare(&step, &batch);
        shard_apply(shard, &step.request, NULL);
        (void)store_speculation_verify(
            shard->scripts, store_prepared(shard->store),
            store_speculation_served_checksum(shard->scripts)); /* store_mismatches counts a failure */
        store_batch_op_finish(&step, (struct store_batch_id){.term = 2}, batch.id);
        shard_apply(shard, &step.request, NULL);
    } else if (commits) {
        store_apply(shard->store, batch.effects.iov_base, batch.effects.iov_len, NULL);
    }
    free(batch.effects.iov_base);
}

/* --- The cluster -------------------------------------------------------------------------------------------------- */

static void cluster_init(void)
{
    memset(&cluster, 0, sizeof cluster);
    cluster.time_ms = 1700000000000;
    cluster.level = STORE_LEVEL_MAX;
    cluster.bytes_max = (size_t)8 * 1024 * 1024;
    reply_record_init(&cluster.replies);
    for (unsigned i = 0; i < SHARDS; i++) {
        shard_init(&cluster.shards[i]);
        store_division_own(cluster.shards[i].store, i, SHARDS, &(struct together){0});
        shard_apply(&cluster.shards[i], NULL, NULL);
    }
}

static void cluster_fini(void)
{
    for (unsigned i = 0; i < SHARDS; i++) {
        shard_fini(&cluster.shards[i]);
    }
    reply_record_fini(&cluster.replies);
}

static unsigned cluster_owner_cb(void *ctx, unsigned slot)
{
    (void)ctx;
    return store_division_owner(slot, SHARDS);
}

static uint64_t cluster_shards_cb(void *ctx)
{
    (void)ctx;
    return (1u << SHARDS) - 1;
}

static bool cluster_exchange_cb(void *ctx, struct store_frame *frames, unsigned n, bool is_last)
{
    (void)ctx;
    for (struct store_frame *frame = frames; frame < frames + n; frame++) {
        struct shard *shard = &cluster.shards[frame->shard];
        if (!shard->is_in_trial) {
            shard_begin(shard);
        }
        if (cluster.alter != NULL) {
            cluster.alter(&frame->request);
        }
        reply_record_clear(&shard->reply);
        shard->reply.max = 2 * cluster.bytes_max;
        (void)store_speculation_serve(shard->scripts, frame->request, is_last, &shard->effects, &shard->reply);
        assert(reply_check(shard->reply.data, shard->reply.len));
        frame->reply = (struct iovec){shard->reply.data, shard->reply.len};
        if (cluster.alter != NULL) {
            cluster.alter(&frame->reply);
        }
    }
    cluster.n_exchanges++;
    return true;
}

/* One trial, which is committed unless it fails. Returns how many requests `cluster.replies` answers; 0: it has failed.
 */
static unsigned cluster_try(const struct text_request *requests, unsigned n)
{
    struct shard *first = &cluster.shards[0];
    unsigned done = 0;
    cluster.n_batches++;
    cluster.n_exchanges = 0;
    reply_record_clear(&cluster.replies);
    shard_begin(first);
    store_speculation_coordinate(first->scripts, &(struct store_cross_host){.owner = cluster_owner_cb,
                                                                            .shards = cluster_shards_cb,
                                                                            .exchange = cluster_exchange_cb,
                                                                            .copy_bytes_max = cluster.bytes_max,
                                                                            .no_memory = "OOM there",
                                                                            .no_space = "NOSPACE there"});
    store_speculation_reach(first->scripts, STORE_REACH_CLUSTER);
    while (done < n && store_speculation_run(first->scripts, &requests[done].request, &first->effects,
                                             &cluster.replies) == STORE_SPECULATION_ANSWERED) {
        done++;
    }
    const bool commits = store_speculation_finish(first->scripts, &cluster.replies);
    cluster.failure = *store_speculation_failure(first->scripts);
    assert(commits == (cluster.failure.kind == STORE_FAILURE_NONE));
    for (unsigned i = 0; i < SHARDS; i++) {
        if (cluster.shards[i].is_in_trial) {
            shard_end(&cluster.shards[i], commits, i > 0);
        }
    }
    return commits ? done : 0;
}

/* The same, but as the executor does, it runs the batch again, or a shorter one, if the failure asks for that. */
static inline unsigned cluster_run_some(const struct text_request *requests, unsigned n)
{
    unsigned done = cluster_try(requests, n);
    while (cluster.failure.kind == STORE_FAILURE_AGAIN || cluster.failure.kind == STORE_FAILURE_LATER) {
        n = cluster.failure.kind == STORE_FAILURE_LATER ? cluster.failure.request : n;
        done = cluster_try(requests, n);
    }
    return done;
}

#endif
