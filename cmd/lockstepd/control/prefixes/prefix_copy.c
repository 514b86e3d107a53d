/* Nothing is queued: the leader compares what each shard has confirmed with its table, and sends the table again. A
 * shard refuses one that is older than its own, so calls may repeat, or come late. */
#include "cmd/lockstepd/control/prefixes/prefix_copy.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/control/fanout.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "consensus/plant.h"
#include "store/prefixes.h"

/* This service takes the arguments of `lockstep.prefix follow`. It replies with the numbers of enum result_field, or an
 * error. */
#define SERVICE "shard.prefixes"
#define ARGS_MAX (5u + 2 * STORE_PREFIXES_MAX)

enum result_field { RESULT_SLOTS, RESULT_REVISION, RESULT_TOKEN, RESULTS };

/* A secondary shard, as the first shard's leader sees it. */
struct secondary {
    bool rests;              /* a call has failed: back off until the next tick */
    bool has_confirmed;      /* the last call has succeeded, and `results` is its reply */
    uint64_t digest;         /* the digest of the table that the last call sent */
    uint64_t term, its_term; /* the terms of both shards at that call */
    uint64_t its_leader;     /* the receiver of that call: a recovered group may repeat a term */
    uint64_t results[RESULTS];
};

struct prefix_copy {
    struct shards *shards;
    struct shards_module module;
    struct shard_service service;
    struct fanout calls;
    struct secondary followers[STORE_SHARDS_MAX];
    bool is_due, is_stopped;
    /* The state of prefix_copy_await. */
    prefix_copy_cb *done; /* NULL: nobody waits */
    void *ctx;
    uint64_t freeze;
    /* In a secondary shard */
    struct shard_answer *answer; /* while a table is on its way into the log */
};

static struct group *group_of(const struct prefix_copy *copy)
{
    return shards_group(copy->shards);
}

static unsigned count_own_slots(const struct store *store)
{
    unsigned n = 0;

    for (unsigned slot = 0; slot < KEY_SLOTS && store_is_sharded(store); slot++) {
        n += store_slot_state(store, slot) == STORE_SLOT_OPEN;
    }
    return n;
}

/* Finds the frozen prefix. The first shard has at most one. */
static bool find_frozen(const struct store *store, struct store_prefix *row)
{
    for (unsigned i = 0; store_prefix_at(store, i, row); i++) {
        if (row->state == STORE_PREFIX_FROZEN) {
            return true;
        }
    }
    return false;
}

/* --- In a further shard ------------------------------------------------------------------------------------------- */

static void followed_cb(void *ctx, const struct reply_element *outcome)
{
    struct prefix_copy *copy = ctx;

    if (copy->answer == NULL) {
        return; /* the node is stopping */
    }
    const struct store *store = group_store(group_of(copy));
    struct store_reply *reply = shard_answer_reply(copy->answer);
    if (outcome->kind == REPLY_ERROR) {
        reply->ops->error(reply, outcome->text.iov_base, outcome->text.iov_len);
    } else {
        reply->ops->aggregate(reply, STORE_ARRAY, RESULTS);
        reply->ops->integer(reply, count_own_slots(store));
        reply->ops->integer(reply, (int64_t)store_revision(store));
        reply->ops->integer(reply, (int64_t)store_prefix_token(store));
    }
    shard_answer_end(copy->answer);
    copy->answer = NULL;
}

static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    static struct iovec words[ARGS_MAX]; /* too large for the stack */
    struct prefix_copy *copy = ctx;

    if (copy->answer != NULL || copy->is_stopped || argc >= ARGS_MAX || !shards_is_further(copy->shards) ||
        merge_group_lacks_origin(group_of(copy))) {
        shard_answer_end(answer);
        return;
    }
    words[0] = arg_of(STORE_PREFIX_COMMAND);
    words[1] = arg_of("follow");
    memcpy(words + 2, argv + 1, (argc - 1) * sizeof *argv);
    copy->answer = answer;
    if (!executor_change_prefixes(group_executor(group_of(copy)), words, argc + 1, followed_cb, copy)) {
        copy->answer = NULL;
        shard_answer_end(answer);
    }
}

/* --- Waiting for a freeze ----------------------------------------------------------------------------------------- */

static bool leads_first(const struct prefix_copy *copy)
{
    return !copy->is_stopped && !shards_is_further(copy->shards) && replica_is_leader(group_replica(group_of(copy)));
}

/* True if the last call to this shard sent the current table. Another leader may have sent it a newer table with the
 * same digest. */
static bool is_current(const struct prefix_copy *copy, const struct secondary *f)
{
    struct group *group = group_of(copy);

    return f->digest == store_prefixes_digest(group_store(group)) && f->term == group_term(group);
}

static void end_wait(struct prefix_copy *copy, const char *error, const uint64_t results[RESULTS])
{
    prefix_copy_cb *done = copy->done;

    copy->done = NULL;
    if (done != NULL) {
        done(copy->ctx, error, error == NULL ? results[RESULT_REVISION] : 0, error == NULL ? results[RESULT_TOKEN] : 0);
    }
}

bool prefix_copy_lacks_shard(const struct shards *shards, char error[PREFIX_COPY_ERROR_MAX])
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const unsigned owner = shards_owner(shards, slot, NULL);
        const struct shard *shard = owner != 0 ? shards_get(shards, owner) : NULL;
        if (shard != NULL && !shard->is_led) {
            (void)snprintf(error, PREFIX_COPY_ERROR_MAX, ERROR_GIVE_SHARD_DOWN, shard->name,
                           group_name(shards_group(shards)));
            return true;
        }
    }
    return false;
}

/* Ends the wait once the shards that have confirmed the freeze cover all slots. A shard's slots don't change while the
 * prefix is frozen in it. So no slot is counted twice, and the list of shards need not be complete. */
static void check_wait(struct prefix_copy *copy)
{
    const struct store *store = group_store(group_of(copy));
    uint64_t all[RESULTS] = {[RESULT_SLOTS] = store_is_sharded(store) ? count_own_slots(store) : KEY_SLOTS};
    char error[PREFIX_COPY_ERROR_MAX];
    struct store_prefix row;

    if (!leads_first(copy) || !find_frozen(store, &row) || row.revision != copy->freeze) {
        end_wait(copy, ERROR_GIVE_LATE, NULL);
        return;
    }
    for (const struct secondary *f = copy->followers; f < copy->followers + STORE_SHARDS_MAX; f++) {
        if (f->has_confirmed && is_current(copy, f)) {
            all[RESULT_SLOTS] += f->results[RESULT_SLOTS];
            for (unsigned i = RESULT_REVISION; i < RESULTS; i++) {
                all[i] = f->results[i] > all[i] ? f->results[i] : all[i];
            }
        }
    }
    if (all[RESULT_SLOTS] == KEY_SLOTS || PLANT(PLANT_PREFIX_GIVEN_ALONE)) {
        end_wait(copy, NULL, all);
    } else if (prefix_copy_lacks_shard(copy->shards, error)) {
        end_wait(copy, error, NULL);
    }
}

/* --- Sending the table -------------------------------------------------------------------------------------------- */

static void wake(struct prefix_copy *copy)
{
    copy->is_due = true;
    executor_schedule(group_executor(group_of(copy)));
}

static void replied_cb(void *ctx, const struct fanout_result *result)
{
    struct prefix_copy *copy = ctx;
    struct secondary *f = &copy->followers[result->shard];
    char error[PREFIX_COPY_ERROR_MAX];

    if (copy->is_stopped) {
        return;
    }
    f->has_confirmed = fanout_read_numbers(result, f->results, RESULTS);
    f->rests = !f->has_confirmed;
    const struct shard *shard = shards_get(copy->shards, result->shard);
    if (result->outcome == FANOUT_FAILED && is_current(copy, f) && shard != NULL) {
        (void)snprintf(error, sizeof error, "%.*s (shard %s)", (int)result->first.text.iov_len,
                       (const char *)result->first.text.iov_base, shard->name);
        end_wait(copy, error, NULL);
    }
    wake(copy);
}

static void send_table(struct prefix_copy *copy, const struct shard *shard)
{
    static struct iovec argv[ARGS_MAX]; /* too large for the stack */
    struct group *group = group_of(copy);
    const struct store *store = group_store(group);
    char revision[STORE_PREFIX_NUMBER_BYTES], token[STORE_PREFIX_NUMBER_BYTES];
    struct store_prefix row;
    unsigned argc = 0;

    (void)snprintf(revision, sizeof revision, "%" PRIu64, store_revision(store));
    (void)snprintf(token, sizeof token, "%" PRIu64, store_prefix_token(store));
    argv[argc++] = arg_of(SERVICE);
    argv[argc++] = arg_of(revision);
    argv[argc++] = arg_of(token);
    argv[argc++] = find_frozen(store, &row) ? row.prefix : arg_of("");
    for (unsigned i = 0; store_prefix_at(store, i, &row); i++) {
        if (row.state != STORE_PREFIX_FROZEN || row.group.iov_len > 0) {
            argv[argc++] = row.prefix;
            argv[argc++] = row.group;
        }
    }
    copy->followers[shard->number] = (struct secondary){.digest = store_prefixes_digest(store),
                                                        .term = group_term(group),
                                                        .its_term = shard->term,
                                                        .its_leader = shard->leader};
    (void)fanout_send(&copy->calls, copy->shards, fanout_bit(shard->number), argv, argc);
}

/* Sends the table to each shard that may lack it. That includes a shard that had no leader: it may have been replaced,
 * or recovered without the end of its log. */
static void send_tables(struct prefix_copy *copy)
{
    const uint64_t busy = fanout_busy(&copy->calls, copy->shards);

    for (unsigned number = 1; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = shards_get(copy->shards, number);
        struct secondary *f = &copy->followers[number];
        if (shard == NULL || !shard->is_led) {
            f->has_confirmed = false;
        } else if ((busy & fanout_bit(number)) == 0 &&
                   (!is_current(copy, f) || f->its_term != shard->term || f->its_leader != shard->leader ||
                    !(f->has_confirmed || f->rests))) {
            send_table(copy, shard);
        }
    }
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static void iteration_end_cb(void *ctx)
{
    struct prefix_copy *copy = ctx;

    if (!copy->is_due || copy->is_stopped || executor_uses_store(group_executor(group_of(copy)))) {
        return;
    }
    copy->is_due = false;
    if (copy->done != NULL) {
        check_wait(copy);
    }
    if (leads_first(copy) && node_groups(shards_node(copy->shards)) > 1 && shards_are_on(copy->shards) &&
        store_prefixes_digest(group_store(group_of(copy))) != 0) {
        send_tables(copy);
    }
}

static void changed_cb(void *ctx)
{
    ((struct prefix_copy *)ctx)->is_due = true;
}

static void reopened_cb(void *ctx, const struct reply_element *reply)
{
    (void)ctx, (void)reply; /* the next tick checks again */
}

/* Reopens a prefix that is frozen without a timeout, in a secondary shard that was restored on its own and so has no
 * first shard to follow any more. */
static void reopen_held(struct prefix_copy *copy)
{
    char revision[STORE_PREFIX_NUMBER_BYTES];
    struct store_prefix row;

    if (leads_first(copy) && find_frozen(group_store(group_of(copy)), &row) &&
        row.until_ms == STORE_PREFIX_NO_TIMEOUT) {
        (void)snprintf(revision, sizeof revision, "%" PRIu64, row.revision);
        const struct iovec argv[] = {arg_of(STORE_PREFIX_COMMAND), arg_of("reopen"), row.prefix, arg_of(revision)};
        (void)executor_change_prefixes(group_executor(group_of(copy)), argv, 4, reopened_cb, NULL);
    }
}

static void tick_cb(void *ctx)
{
    struct prefix_copy *copy = ctx;

    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        copy->followers[i].rests = false;
    }
    reopen_held(copy);
    copy->is_due = true;
    iteration_end_cb(copy); /* shards may have been turned off during a wait */
}

void prefix_copy_await(struct shards *shards, uint64_t freeze, prefix_copy_cb *done, void *ctx)
{
    struct prefix_copy *copy = shards_find(shards, tick_cb);

    end_wait(copy, ERROR_GIVE_LATE, NULL); /* an earlier freeze has ended */
    if (copy->is_stopped) {
        done(ctx, ERROR_STOPPING, 0, 0);
        return;
    }
    copy->done = done;
    copy->ctx = ctx;
    copy->freeze = freeze;
    wake(copy);
}

static void stop_cb(void *ctx)
{
    struct prefix_copy *copy = ctx;

    copy->is_stopped = true;
    end_wait(copy, ERROR_STOPPING, NULL);
    if (copy->answer != NULL) {
        shard_answer_end(copy->answer);
        copy->answer = NULL;
    }
}

bool prefix_copy_attach(struct shards *shards)
{
    struct prefix_copy *copy = malloc(sizeof *copy);

    if (copy == NULL) {
        return false;
    }
    *copy = (struct prefix_copy){.shards = shards,
                                 .module = {.ctx = copy,
                                            .changed = changed_cb,
                                            .iteration_end = iteration_end_cb,
                                            .tick = tick_cb,
                                            .stop = stop_cb,
                                            .free = free},
                                 .calls = {.ended = replied_cb, .ctx = copy},
                                 .service = {.name = SERVICE, .ctx = copy, .serve = serve_cb}};
    shards_attach(shards, &copy->module);
    shard_serve(shards, &copy->service);
    return true;
}
