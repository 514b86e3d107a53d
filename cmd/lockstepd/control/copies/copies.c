#include "cmd/lockstepd/control/copies/copies.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/control/copies/scripts.h"
#include "cmd/lockstepd/control/copies/service.h"
#include "cmd/lockstepd/control/copies/state.h"
#include "store/arg.h"
#include "store/recovery.h"

#define PULL_MS 1000u      /* interval of requests for a newer state */
#define RETRY_MS 50u       /* the same interval while a change waits */
#define AWAIT_MS_MAX 3000u /* after this time, a caller that still waits asks again */
#define AWAITERS_MAX 4096u

/*   IDLE --- due ---> PULLING --- a newer state ---> COMPARING <---> COMMITTING
 *    ^                   |                               |               |
 *    +-------------------+-------------------------------+---------------+
 *                   nothing newer           no difference is left     an error */
enum stage { IDLE, PULLING, COMPARING, COMMITTING };

/* A call of COPIES_AWAIT. */
struct awaiter {
    struct list link;
    struct shard_answer *answer;
    uint64_t version, deadline_ms;
};

struct copies {
    struct sessions *sessions; /* NULL: the node has stopped */
    struct shards *shards;     /* the shards of the group that has the copy */
    struct shards_module module;
    struct shard_service get, await;
    struct copies_service change;
    /* On the first shard's leader: the shared state last seen, and the revision and term in which it was seen */
    struct copies_mark mark;
    uint64_t version, term;
    /* On a secondary shard's leader */
    enum stage stage;
    struct copies_state *wanted; /* while COMPARING and COMMITTING */
    uint64_t pull_ms;            /* when the next pull is due; on the clock of uv_now */
    unsigned other;              /* the secondary shard that was asked last */
    bool skips_first;            /* the next pull skips the first shard, which did not reply */
    uint64_t failed;             /* the version whose failure was logged last */
    struct list awaiters;
    unsigned n_awaiters;
    bool is_orphan; /* the module was freed while COMMITTING */
};

static struct store *store_of(const struct copies *c)
{
    return group_store(shards_group(c->shards));
}

static struct executor *executor_of(const struct copies *c)
{
    return group_executor(shards_group(c->shards));
}

static bool is_first_group(const struct copies *c)
{
    return c->shards == c->sessions->shards;
}

static bool is_further(const struct copies *c)
{
    return shard_uuid_is_further(shards_uuid(c->shards));
}

/* While the first shard recovers, it pulls the newest state from the other shards, and serves none. */
static bool recovers(const struct copies *c)
{
    return store_is_recovering(store_of(c));
}

static bool is_copy(const struct copies *c)
{
    return is_further(c) || recovers(c) || (!is_first_group(c) && c->sessions->is_sharded);
}

static bool leads(const struct copies *c)
{
    return replica_is_leader(group_replica(shards_group(c->shards)));
}

/* --- Giving the state --------------------------------------------------------------------------------------------- */

/* Returns the version of the first shard's shared state, which is a revision. A revision identifies the same state on
 * every node, so a deposed leader at worst returns an old version. The version stays the same while the state does, so
 * that writes to keys cause no copying. */
static uint64_t version_of_first(struct copies *c, uint64_t need)
{
    const struct copies_mark mark = copies_state_mark(store_of(c));
    const uint64_t term = group_term(c->sessions->first_group);

    if (mark.newest != c->mark.newest || mark.n != c->mark.n || term != c->term || need > c->version) {
        c->mark = mark;
        c->term = term;
        c->version = store_revision(store_of(c));
    }
    return c->version;
}

static void get_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct copies *c = ctx;
    struct store_reply *reply = shard_answer_reply(answer);
    uint64_t have, need;

    if (argc == 3 && arg_digits(argv[1], &have) && arg_digits(argv[2], &need) && leads(c) &&
        (is_further(c) || !recovers(c)) && executor_applying(executor_of(c)) == 0) {
        const uint64_t version = is_further(c) ? copies_state_version(store_of(c)) : version_of_first(c, need);
        if (version > have) {
            copies_state_write(store_of(c), version, reply);
        } else {
            reply->ops->null(reply);
        }
    }
    shard_answer_end(answer);
}

/* --- Copying it --------------------------------------------------------------------------------------------------- */

static void advance(struct copies *c);

static void rest(struct copies *c)
{
    copies_state_free(c->wanted);
    c->wanted = NULL;
    c->stage = IDLE;
}

static void pulled_cb(void *ctx, struct reply_reader *reply)
{
    struct copies *c = ctx;

    if (c->sessions == NULL) {
        return;
    }
    c->skips_first = reply == NULL && !c->skips_first;
    c->wanted = reply != NULL ? copies_state_new(reply) : NULL;
    if (c->wanted != NULL && !is_first_group(c)) {
        copies_state_keep_libraries(c->wanted);
    }
    c->stage = c->wanted != NULL ? COMPARING : IDLE;
    advance(c);
}

static bool is_led(const struct copies *c, unsigned number)
{
    const struct shard *shard = shards_get(c->sessions->shards, number);

    return shard != NULL && shard->is_led;
}

/* Returns the shard to pull from: the first shard if it answers, or else each of the others in turn. */
static unsigned choose_source(struct copies *c)
{
    if (is_led(c, 0) && !c->skips_first && (is_further(c) || !is_first_group(c))) {
        return 0;
    }
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        c->other = c->other % (STORE_SHARDS_MAX - 1) + 1;
        if (c->other != shards_own(c->sessions->shards) && is_led(c, c->other)) {
            return c->other;
        }
    }
    return 0;
}

static void pull(struct copies *c)
{
    const uint64_t version = copies_state_version(store_of(c));
    char have[24], need[24];
    uint64_t newest = 0;

    for (const struct list *l = c->awaiters.next; l != &c->awaiters; l = l->next) {
        const uint64_t awaited = LIST_OWNER(l, struct awaiter, link)->version;
        newest = awaited > newest ? awaited : newest;
    }
    (void)snprintf(have, sizeof have, "%" PRIu64, version);
    (void)snprintf(need, sizeof need, "%" PRIu64, newest);
    const struct iovec argv[] = {arg_of(COPIES_GET), arg_of(have), arg_of(need)};
    c->pull_ms = uv_now(c->sessions->loop) + (newest > version || version == 0 || recovers(c) ? RETRY_MS : PULL_MS);
    c->stage = shard_call(c->sessions->shards, choose_source(c), argv, 3, pulled_cb, c) ? PULLING : IDLE;
}

/* Called while an entry is applied. The comparison goes on when the loop iteration ends. */
static void committed_cb(void *ctx, const struct reply_element *reply)
{
    struct copies *c = ctx;

    c->stage = COMPARING;
    if (c->is_orphan) {
        rest(c);
        free(c);
    } else if (reply->kind == REPLY_ERROR) {
        if (c->sessions != NULL && leads(c) && c->failed != c->wanted->version) {
            node_log(c->sessions->node, 1, "the cluster's users, options and functions can't be copied now: %.*s",
                     (int)reply->text.iov_len, (const char *)reply->text.iov_base);
            c->failed = c->wanted->version;
        }
        rest(c);
    } else if (c->sessions != NULL) {
        executor_schedule(executor_of(c));
    }
}

/* Compares the wanted state with the store, and submits one command for the next difference. Each command comes from a
 * new comparison, so it does not matter how far an earlier leader got. */
static void compare(struct copies *c)
{
    struct copies_command command;

    if (leads(c) && is_copy(c) && copies_state_next(c->wanted, store_of(c), &command) &&
        executor_call(executor_of(c), command.argv, command.argc, committed_cb, c)) {
        c->stage = COMMITTING;
    } else {
        rest(c);
    }
}

static void awaiter_end(struct copies *c, struct awaiter *awaiter, bool is_reached)
{
    if (is_reached) {
        struct store_reply *reply = shard_answer_reply(awaiter->answer);
        reply->ops->status(reply, "OK");
    }
    shard_answer_end(awaiter->answer);
    list_remove(&awaiter->link);
    free(awaiter);
    c->n_awaiters--;
}

static void end_awaiters(struct copies *c)
{
    for (struct list *l = c->awaiters.next, *next; l != &c->awaiters; l = next) {
        struct awaiter *awaiter = LIST_OWNER(l, struct awaiter, link);
        const bool is_reached = copies_state_version(store_of(c)) >= awaiter->version;
        next = l->next;
        if (is_reached || !leads(c) || uv_now(c->sessions->loop) >= awaiter->deadline_ms) {
            awaiter_end(c, awaiter, is_reached);
        }
    }
}

static void advance(struct copies *c)
{
    if (c->sessions == NULL || executor_applying(executor_of(c)) != 0) {
        return;
    }
    end_awaiters(c);
    if (c->stage == COMPARING) {
        compare(c);
    }
    if (c->stage == IDLE && uv_now(c->sessions->loop) >= c->pull_ms && is_copy(c) && leads(c)) {
        pull(c);
    }
}

static void await_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct copies *c = ctx;
    uint64_t version;
    const bool is_taken = argc == 2 && arg_digits(argv[1], &version) && c->n_awaiters < AWAITERS_MAX;
    struct awaiter *awaiter = is_taken ? malloc(sizeof *awaiter) : NULL;

    if (awaiter == NULL) {
        shard_answer_end(answer);
        return;
    }
    *awaiter =
        (struct awaiter){.answer = answer, .version = version, .deadline_ms = uv_now(c->sessions->loop) + AWAIT_MS_MAX};
    list_push(&c->awaiters, &awaiter->link);
    c->n_awaiters++;
    c->pull_ms = 0;
    advance(c);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void advance_cb(void *ctx)
{
    advance(ctx);
}

static void stop_cb(void *ctx)
{
    struct copies *c = ctx;

    while (c->n_awaiters > 0) {
        awaiter_end(c, LIST_OWNER(c->awaiters.next, struct awaiter, link), false);
    }
    if (is_first_group(c)) {
        copies_service_stop(&c->change);
    }
    c->sessions = NULL;
}

static void free_cb(void *ctx)
{
    struct copies *c = ctx;

    c->is_orphan = c->stage == COMMITTING;
    if (!c->is_orphan) {
        rest(c);
        free(c);
    }
}

static bool attach(struct sessions *sessions, struct shards *shards)
{
    struct copies *c = malloc(sizeof *c);

    if (c == NULL) {
        return false;
    }
    *c = (struct copies){
        .sessions = sessions,
        .shards = shards,
        .module = {.ctx = c, .iteration_end = advance_cb, .tick = advance_cb, .stop = stop_cb, .free = free_cb},
        .get = {.name = COPIES_GET, .ctx = c, .serve = get_cb},
        .await = {.name = COPIES_AWAIT, .ctx = c, .serve = await_cb}};
    list_init(&c->awaiters);
    if (is_first_group(c)) {
        copies_service_init(&c->change, sessions->shards);
        shard_serve(shards, &c->get);
    }
    shard_serve(shards, &c->await);
    shards_attach(shards, &c->module);
    return true;
}

bool copies_attach(struct sessions *sessions)
{
    for (struct shards *at = sessions->shards; at != NULL; at = shards_next(at)) {
        if (!attach(sessions, at)) {
            return false;
        }
    }
    sessions->takes_shared = copies_scripts_take;
    return true;
}
