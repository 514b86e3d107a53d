/* Callbacks only record what has happened, and call `advance`. That does nothing while a change of the goal is on its
 * way, so every decision is made on the goal that is stored. */
#include "cmd/lockstepd/control/balancer/balancer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/control/balancer/admin.h"
#include "cmd/lockstepd/control/balancer/alignment.h"
#include "cmd/lockstepd/control/balancer/status.h"
#include "cmd/lockstepd/control/balancer/watch.h"
#include "consensus/plant.h"

#define SERVICE "shard.admin"
#define REQUESTS_MAX 256u
/* The timeouts of a poll round and of a request, in election timeouts. A call to a shard gives up after 10. */
#define ROUND_TIMEOUTS 3u
#define REQUEST_TIMEOUTS 8u
/* Intervals between poll rounds */
#define WORKING_MS 50u
#define PAUSED_MS 500u
#define LONG_MOVE_BYTES ((uint64_t)1 << 20)
/* The console's cached status is refreshed after FRESH_MS, and is no longer used after RECENT_MS. */
#define FRESH_MS 1000u
#define RECENT_MS 15000u

struct request {
    struct iovec *argv;
    unsigned argc;
    uint64_t round; /* the latest poll round when the request arrived */
    uint64_t came_ms;
    shard_call_cb *done;
    void *ctx;
};

/* The balancer's state for the groups of one name in all shards. The poll rounds of all parts begin together. */
struct part {
    struct shard_poll shard_poll;
    struct job job;
};

struct balancer {
    struct shards_module module;
    struct shard_service service;
    struct node *node;
    struct shards *shards;
    struct group *group;
    bool is_stopped;
    uint64_t term; /* the term in which this node runs the balancer; 0 if it does not run it */
    struct goal goal;
    uint64_t goal_revision;
    bool is_storing; /* a new goal is being stored, until the revision or the term changes */
    uint64_t stored_ms;
    bool has_news;    /* an owner or a leader has changed since the last round began */
    uint64_t news_ms; /* when the last round with news began */
    struct balance_watch watch;
    struct request requests[REQUESTS_MAX]; /* the oldest first */
    unsigned n_requests;
    struct reply_record recent; /* the cached status that balancer_recent_status returns */
    uint64_t recent_ms;
    bool is_asking;
    unsigned n_parts;
    struct part parts[]; /* in the order of node_group */
};

static uint64_t now_ms(const struct balancer *b)
{
    return group_now_us(b->group) / 1000;
}

static bool has_passed(const struct balancer *b, uint64_t since_ms, unsigned timeouts)
{
    return now_ms(b) - since_ms >= (uint64_t)timeouts * replica_election_timeout_ms(group_replica(b->group));
}

static void reset_jobs(struct balancer *b)
{
    for (unsigned i = 0; i < b->n_parts; i++) {
        job_reset(&b->parts[i].job);
    }
}

static bool is_round_open(const struct balancer *b)
{
    bool is_open = false;

    for (unsigned i = 0; i < b->n_parts; i++) {
        is_open = is_open || b->parts[i].shard_poll.is_open;
    }
    return is_open;
}

/* Returns true if this call has ended a poll round. */
static bool end_round(struct balancer *b, bool is_late)
{
    const bool was_open = is_round_open(b);

    for (unsigned i = 0; i < b->n_parts; i++) {
        if (b->parts[i].shard_poll.is_open) {
            (void)shard_poll_end(&b->parts[i].shard_poll, is_late);
        }
    }
    return was_open && !is_round_open(b);
}

/* --- The goal ----------------------------------------------------------------------------------------------------- */

static void read_goal(struct balancer *b)
{
    struct store_setting setting = {.value = arg_of("")};

    (void)store_setting_find(group_store(b->group), GOAL_SETTING, &setting);
    if (setting.revision != b->goal_revision) {
        b->goal_revision = setting.revision;
        b->is_storing = false;
        b->has_news = true;
        goal_parse(&b->goal, setting.value);
        reset_jobs(b);
    }
}

static void store_goal(struct balancer *b, const struct goal *goal)
{
    char text[GOAL_TEXT_BYTES];
    const bool fits = goal_format(goal, text);

    assert(fits);
    assert(!b->is_storing);
    b->is_storing = executor_set_text(group_executor(b->group), "always", GOAL_SETTING, text, EXECUTOR_DROP);
    b->stored_ms = now_ms(b);
    node_log(b->node, goal->kind == GOAL_FAILED ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO, "goal of the balancer: %.400s",
             text);
}

/* Marks the shards that the goal removes as draining in the list of shards, and unmarks all others. */
static void mark_draining(struct balancer *b)
{
    for (unsigned number = 1; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = shards_get(b->shards, number);
        if (shard != NULL && shard->is_draining != ((b->goal.leaving >> number & 1) != 0)) {
            struct shard changed = *shard;
            changed.is_draining = !shard->is_draining;
            (void)shards_put(b->shards, &changed); /* the next tick tries again */
        }
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* Ends the oldest request, and replies with `record` unless that is NULL. */
static void end_request(struct balancer *b, const struct reply_record *record)
{
    const struct request request = b->requests[0];
    const bool has_reply = record != NULL && !record->failed;
    struct reply_reader reader;

    memmove(b->requests, b->requests + 1, --b->n_requests * sizeof *b->requests);
    if (has_reply) {
        reply_reader_init(&reader, record->data, record->len);
    }
    request.done(request.ctx, has_reply ? &reader : NULL);
    free(request.argv);
}

static enum admin_outcome try_request(struct balancer *b, const struct request *request)
{
    struct reply_record record;
    struct goal wanted;

    reply_record_init(&record);
    const struct admin_request admin = {.argv = request->argv,
                                        .argc = request->argc,
                                        .job = &b->parts[0].job,
                                        .goal = &b->goal,
                                        .has_fresh_poll =
                                            !is_round_open(b) && b->parts[0].shard_poll.round > request->round,
                                        .now_ms = now_ms(b),
                                        .reply = &record.reply};
    const enum admin_outcome outcome = admin_try(&admin, &wanted);
    if (outcome == ADMIN_REPLIED) {
        end_request(b, &record);
    } else if (outcome == ADMIN_NEEDS_GOAL) {
        store_goal(b, &wanted);
    }
    reply_record_fini(&record);
    return outcome;
}

/* Serves the requests in arrival order. Returns true if the next one waits for a poll round. */
static bool serve_requests(struct balancer *b)
{
    enum admin_outcome outcome = ADMIN_REPLIED;

    while (b->n_requests > 0 && outcome == ADMIN_REPLIED && !b->is_storing) {
        outcome = try_request(b, &b->requests[0]);
    }
    return outcome == ADMIN_NEEDS_POLL;
}

static bool add_request(struct balancer *b, const struct iovec *argv, unsigned argc, shard_call_cb *done, void *ctx)
{
    struct iovec *copy = !b->is_stopped && b->n_requests < REQUESTS_MAX ? args_copy(argv, argc) : NULL;

    if (copy != NULL) {
        b->requests[b->n_requests++] = (struct request){.argv = copy,
                                                        .argc = argc,
                                                        .round = b->parts[0].shard_poll.round,
                                                        .came_ms = now_ms(b),
                                                        .done = done,
                                                        .ctx = ctx};
    }
    return copy != NULL;
}

/* --- Rounds ------------------------------------------------------------------------------------------------------- */

static bool is_watching(const struct balancer *b)
{
    return !goal_is_active(&b->goal) && balance_watch_is_due(&b->watch, &b->parts[0].job, now_ms(b));
}

static void watch(struct balancer *b)
{
    const bool has_wanted = balancer_wants_shard(b);
    struct goal goal = b->goal;

    if (balance_watch_check(&b->watch, &b->parts[0].job, now_ms(b), &goal)) {
        store_goal(b, &goal);
    }
    if (!has_wanted && balancer_wants_shard(b)) {
        node_log(b->node, LOG_LEVEL_INFO, "the shards are nearly full or busy: the cluster needs another one");
    }
}

static void work(struct balancer *b)
{
    struct goal outcome = {.kind = GOAL_FAILED};
    bool is_done = true;

    for (struct job *job = &b->parts[0].job; job != NULL; job = job->next) {
        const enum job_state state = job_step(job, &b->goal, now_ms(b));
        if (state == JOB_FAILED) {
            status_name_group(job, job->message, outcome.message);
            store_goal(b, &outcome);
            return;
        }
        is_done = is_done &&
                  (state == JOB_DONE || (job != &b->parts[0].job && b->goal.leaving != 0 && PLANT(PLANT_RETIRE_EARLY)));
    }
    if (is_done && job_retire(&b->parts[0].job, &b->goal, now_ms(b)) == JOB_DONE) {
        outcome.kind = GOAL_DONE;
        store_goal(b, &outcome);
    }
}

/* True if the last round found moves, and each had much left to send. */
static bool moves_are_long(const struct balancer *b)
{
    bool has_long = false;

    for (unsigned i = 0; i < b->n_parts * STORE_SHARDS_MAX; i++) {
        const struct polled_shard *s = shard_poll_of(&b->parts[i / STORE_SHARDS_MAX].shard_poll, i % STORE_SHARDS_MAX);
        if (s == NULL || s->report.numbers[REPORT_MOVE_STAGE] == STORE_MOVE_NONE ||
            s->report.numbers[REPORT_MOVE_TARGET] == i % STORE_SHARDS_MAX) {
            continue;
        }
        if (s->report.numbers[REPORT_MOVE_BYTES] < s->report.numbers[REPORT_MOVE_BYTES_SENT] + LONG_MOVE_BYTES) {
            return false;
        }
        has_long = true;
    }
    return has_long;
}

static bool is_round_due(const struct balancer *b)
{
    if (!goal_is_active(&b->goal)) {
        return (shards_are_on(b->shards) && is_watching(b)) ||
               (now_ms(b) - b->parts[0].shard_poll.begun_ms >= PAUSED_MS && alignment_is_due(&b->parts[0].job));
    }
    /* Poll less often during long moves: a round costs each leader about 1 ms. A move's end sets `has_news`. */
    const bool waits = status_is_paused(&b->parts[0].job) || now_ms(b) - b->news_ms >= PAUSED_MS || moves_are_long(b);
    return b->has_news || now_ms(b) - b->parts[0].shard_poll.begun_ms >= (waits ? PAUSED_MS : WORKING_MS);
}

/* True if this node runs the balancer. */
static bool follow_leadership(struct balancer *b)
{
    const bool works = replica_is_leader(group_replica(b->group)) && group_is_current(b->group) &&
                       shards_own(b->shards) == 0 && !shards_is_outside(b->shards);
    const uint64_t term = works ? group_term(b->group) : 0;

    if (term != b->term) {
        b->term = term;
        b->is_storing = false;
        b->watch = (struct balance_watch){0};
        reset_jobs(b);
        (void)end_round(b, true); /* the round's reports may be of any age */
    }
    return works;
}

static void advance(struct balancer *b)
{
    if (b->is_stopped || !follow_leadership(b)) {
        return;
    }
    read_goal(b);
    if (b->is_storing && !has_passed(b, b->stored_ms, REQUEST_TIMEOUTS)) {
        return;
    }
    b->is_storing = false;
    const bool has_ended = end_round(b, has_passed(b, b->parts[0].shard_poll.begun_ms, ROUND_TIMEOUTS));
    const bool is_asked = serve_requests(b);
    if (has_ended) {
        alignment_step(&b->parts[0].job, now_ms(b));
    }
    if (has_ended && !b->is_storing && goal_is_active(&b->goal)) {
        work(b);
    } else if ((has_ended || !shards_are_on(b->shards)) && !b->is_storing && is_watching(b)) {
        watch(b);
    }
    if (!is_round_open(b) && !b->is_storing && (is_asked || is_round_due(b))) {
        b->news_ms = b->has_news ? now_ms(b) : b->news_ms;
        b->has_news = false;
        for (unsigned i = 0; i < b->n_parts; i++) {
            shard_poll_begin(&b->parts[i].shard_poll, now_ms(b));
        }
    }
}

/* --- Callbacks ---------------------------------------------------------------------------------------------------- */

static void answered_poll_cb(void *ctx)
{
    advance(ctx);
}

static void changed_cb(void *ctx)
{
    struct balancer *b = ctx;

    b->has_news = true;
}

/* Changes of the directory are handled here, and not inside the directory's own update. */
static void iteration_end_cb(void *ctx)
{
    struct balancer *b = ctx;

    if (b->term != 0 && (b->is_storing || (b->has_news && goal_is_active(&b->goal) && !is_round_open(b)))) {
        advance(b);
    }
}

static void tick_cb(void *ctx)
{
    struct balancer *b = ctx;

    advance(b);
    if (b->term != 0 && shards_are_on(b->shards)) {
        mark_draining(b);
    }
    while (b->n_requests > 0 && has_passed(b, b->requests[0].came_ms, REQUEST_TIMEOUTS)) {
        end_request(b, NULL);
    }
}

static void answer_cb(void *ctx, struct reply_reader *reply)
{
    if (reply != NULL) {
        reply_play(reply, shard_answer_reply(ctx));
    }
    shard_answer_end(ctx);
}

static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    if (argc > 1 && add_request(ctx, argv + 1, argc - 1, answer_cb, answer)) {
        advance(ctx);
    } else {
        shard_answer_end(answer);
    }
}

static void stop_cb(void *ctx)
{
    struct balancer *b = ctx;

    b->is_stopped = true;
    while (b->n_requests > 0) {
        end_request(b, NULL);
    }
}

static void free_cb(void *ctx)
{
    struct balancer *b = ctx;

    reply_record_fini(&b->recent);
    free(b);
}

struct balancer *balancer_attach(struct node *node)
{
    struct balancer *b = calloc(1, sizeof *b + node_groups(node) * sizeof b->parts[0]);

    if (b == NULL) {
        return NULL;
    }
    b->module = (struct shards_module){.ctx = b,
                                       .changed = changed_cb,
                                       .iteration_end = iteration_end_cb,
                                       .tick = tick_cb,
                                       .stop = stop_cb,
                                       .free = free_cb};
    b->service = (struct shard_service){.name = SERVICE, .ctx = b, .is_linearizable = true, .serve = serve_cb};
    b->node = node;
    b->shards = node_shards(node);
    b->group = node_first_group(node);
    reply_record_init(&b->recent);
    struct job *pilot = NULL;
    for (struct shards *at = b->shards; at != NULL; at = shards_next(at)) {
        struct part *part = &b->parts[b->n_parts++];
        const bool merges = group_merges(shards_group(at));
        pilot = pilot == NULL && merges ? &part->job : pilot;
        shard_poll_init(&part->shard_poll, at, answered_poll_cb, b);
        job_init(&part->job, &part->shard_poll, shards_next(at) != NULL ? &part[1].job : NULL, merges ? pilot : NULL);
    }
    shards_attach(b->shards, &b->module);
    shard_serve(b->shards, &b->service);
    return b;
}

bool balancer_call(struct balancer *b, const struct iovec *argv, unsigned argc, shard_call_cb *done, void *ctx)
{
    struct iovec words[1 + BALANCER_ARGS_MAX] = {arg_of(SERVICE)};

    assert(argc >= 1);
    assert(argc <= BALANCER_ARGS_MAX);
    if (!shards_are_on(b->shards)) {
        return add_request(b, argv, argc, done, ctx);
    }
    memcpy(words + 1, argv, argc * sizeof *argv);
    return shard_call(b->shards, 0, words, 1 + argc, done, ctx);
}

bool balancer_wants_shard(const struct balancer *b)
{
    return !b->is_stopped && b->term != 0 && !goal_is_active(&b->goal) &&
           balance_watch_wants_shard(&b->watch, &b->parts[0].job);
}

void balancer_own_status(struct balancer *b, bool is_unconfirmed, struct store_reply *reply)
{
    read_goal(b);
    status_write(&(struct status_source){.node = b->node, .goal = &b->goal, .is_unconfirmed = is_unconfirmed}, reply);
}

static void recent_cb(void *ctx, struct reply_reader *reply)
{
    struct balancer *b = ctx;

    b->is_asking = false;
    if (b->is_stopped) {
        return;
    }
    b->recent_ms = now_ms(b);
    reply_record_clear(&b->recent);
    if (reply != NULL) {
        reply_play(reply, &b->recent.reply);
    } else {
        balancer_own_status(b, true, &b->recent.reply);
    }
}

struct iovec balancer_recent_status(struct balancer *b)
{
    const struct shard *first = shards_are_on(b->shards) ? shards_get(b->shards, 0) : NULL;
    const struct iovec word = arg_of("status");
    struct reply_element element = {.kind = REPLY_NULL};
    struct reply_reader reader;

    if (first != NULL && !b->is_asking && now_ms(b) - b->recent_ms >= FRESH_MS) {
        b->is_asking = first->is_led && balancer_call(b, &word, 1, recent_cb, b);
        if (!b->is_asking) {
            recent_cb(b, NULL);
        }
    }
    if (first != NULL && b->recent.len > 0 && !b->recent.failed && now_ms(b) - b->recent_ms < RECENT_MS) {
        reply_reader_init(&reader, b->recent.data, b->recent.len);
        reply_next(&reader, &element);
    }
    return element.kind == REPLY_BULK ? element.text : (struct iovec){.iov_len = 0};
}
