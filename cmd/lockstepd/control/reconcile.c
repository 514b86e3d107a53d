/* A round has these steps. Each calls all its shards at once, and any failure begins another round, so a new leader
 * needs nothing of its predecessor.
 *
 *   ROLL_CALL   all others have stored the same list, so none talks to lost nodes. It tells which of them recover.
 *               Meanwhile the own members get their votes
 *   SHARED      none has newer users, options or functions. control/copies/ fetches them meanwhile
 *   FENCE_OWN   before the others: of two shards that fence each other, at most one then resumes
 *   FENCE       their reports decide who owns each slot
 *   SETTLE
 *   RESUME */
#include "cmd/lockstepd/control/reconcile.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/control/fanout.h"
#include "cmd/lockstepd/node/shards/list_changes.h"
#include "cmd/lockstepd/control/move/call.h"
#include "cmd/lockstepd/node/shards/shards_private.h"
#include "store/migration.h"
#include "store/prefixes.h"
#include "store/recovery.h"
#include "store/settings.h"

/* Replies whether the group recovers, the version of the stored list, the text of the newest one, and the version of
 * users, options and functions. */
#define ROLL_CALL_SERVICE "shard.roll-call"
#define SHARED_SERVICE "shared.get"
#define RETRY_TICKS 10u /* pause after a round that has written to logs */
#define WARN_TICKS 50u

enum reconcile_step { IDLE, ROLL_CALL, SHARED, FENCE_OWN, FENCE, RESOLVE, RESUME };

struct reconciler {
    struct shards *shards;
    struct shards_module module;
    struct shard_service service;
    struct fanout calls;
    enum reconcile_step step;
    unsigned rest_ticks, ticks;
    /* The state of the current round. */
    uint64_t list_version;
    uint64_t shared_version; /* the highest version among the other shards */
    struct store_recovery_round round;
    struct store_recovery_plan *verdict;
    struct store_recovery_summary summary;
    char failure[200]; /* empty if nothing has failed so far */
};

static struct store *store_of(const struct reconciler *r)
{
    return group_store(shards_group(r->shards));
}

static uint64_t own_shared_version(const struct reconciler *r)
{
    uint64_t version;

    return store_setting_number(store_of(r), STORE_SHARED_VERSION_SETTING, &version) ? version : 0;
}

/* True if users, options and functions are changed in this group, rather than copied to it. */
static bool is_source(const struct reconciler *r)
{
    return r->round.shard == 0 && shards_has_list(r->shards);
}

static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    const struct reconciler *r = ctx;
    const struct shard_list *list = shards_list(r->shards);
    struct store_reply *reply = shard_answer_reply(answer);
    char *text = list != NULL && shards_are_on(r->shards) ? malloc(SHARD_LIST_BYTES) : NULL;

    (void)argv, (void)argc;
    if (text != NULL) {
        reply->ops->aggregate(reply, STORE_ARRAY, 4);
        reply->ops->integer(reply, store_is_recovering(store_of(r)));
        reply->ops->integer(reply, (int64_t)shard_list_stored_version(group_store(shards_group(r->shards->first))));
        reply->ops->bulk(reply, text, shard_list_format(list, text));
        reply->ops->integer(reply, (int64_t)own_shared_version(r));
    }
    free(text);
    shard_answer_end(answer);
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void fail(struct reconciler *r, unsigned number, struct iovec why)
{
    const struct shard *shard = shards_get(r->shards, number);

    (void)snprintf(r->failure, sizeof r->failure, "shard %s: %.*s", shard != NULL ? shard->name : "?", (int)why.iov_len,
                   (const char *)why.iov_base);
}

/* Takes over another shard's list. A recovered first shard may have missed one, and ignores lists in gossip. */
static void adopt_list(struct shards *shards, struct iovec text)
{
    struct shard_list *list = calloc(1, sizeof *list);

    if (list != NULL && shard_list_parse(list, text)) {
        free(shards->log.plan);
        shards->log.plan = NULL;
        directory_take_list(shards, list);
    }
    free(list);
}

static bool take(struct reply_reader *reader, enum reply_kind kind, struct reply_element *element)
{
    reply_next(reader, element);
    return element->kind == kind;
}

/* This function and the following reply handlers return NULL, or why the round fails. */
static const char *hear_roll_call(struct reconciler *r, unsigned number, struct reply_reader *reader)
{
    struct reply_element recovers, version, list, shared;

    if (!take(reader, REPLY_INTEGER, &recovers) || !take(reader, REPLY_INTEGER, &version) ||
        !take(reader, REPLY_BULK, &list) || !take(reader, REPLY_INTEGER, &shared)) {
        return "its reply is malformed";
    }
    if (is_source(r) && (uint64_t)version.integer > r->shards->directory->list.version) {
        adopt_list(r->shards, list.text);
    }
    r->shared_version = (uint64_t)shared.integer > r->shared_version ? (uint64_t)shared.integer : r->shared_version;
    r->round.lost |= (uint64_t)(recovers.integer != 0) << number;
    if (recovers.integer != 0 && number < r->round.shard) {
        return "it recovers first";
    }
    return (uint64_t)version.integer == r->list_version ? NULL : "it has another list of shards";
}

static const char *hear(struct reconciler *r, unsigned number, const struct reply_element *reply,
                        struct reply_reader *rest)
{
    switch (r->step) {
    case ROLL_CALL:
        return reply->kind == REPLY_ARRAY && reply->n >= 4 ? hear_roll_call(r, number, rest) : "its reply is malformed";
    case SHARED:
        return reply->kind != REPLY_ARRAY ? NULL : "its users, options and functions are being copied";
    case FENCE_OWN:
    case FENCE:
        return reply->kind == REPLY_BULK && store_recovery_plan_add_report(r->verdict, number, reply->text)
                   ? NULL
                   : "it was lost or recovered meanwhile";
    default:
        return NULL;
    }
}

static void replied_cb(void *ctx, const struct fanout_result *result)
{
    const char *why = result->outcome == FANOUT_REPLIED
                          ? hear(ctx, result->shard, &result->first, result->rest)
                          : "it has no leader that answers. Start its nodes, or recover it, too";

    if (why != NULL) {
        fail(ctx, result->shard, result->outcome == FANOUT_FAILED ? result->first.text : arg_of(why));
    }
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

static void format_lost(uint64_t lost, char text[3 * STORE_SHARDS_MAX])
{
    size_t len = 0;

    text[0] = '\0';
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if ((lost >> number & 1) != 0) {
            len += (size_t)snprintf(text + len, 3 * STORE_SHARDS_MAX - len, "%s%u", len > 0 ? "," : "", number);
        }
    }
}

static void call(struct reconciler *r, unsigned number)
{
    static_assert(STORE_RECOVERY_PLAN_ARGS <= MOVE_ARGS_MAX, "the words fit");
    char lost[3 * STORE_SHARDS_MAX];
    struct move_args words;

    if (r->step == ROLL_CALL) {
        move_args_init(&words, ROLL_CALL_SERVICE, NULL);
    } else if (r->step == SHARED) {
        move_args_init(&words, SHARED_SERVICE, NULL);
        move_args_add_number(&words, own_shared_version(r));
        move_args_add_number(&words, 0);
    } else if (r->step == FENCE_OWN || r->step == FENCE) {
        format_lost(r->round.lost, lost);
        move_args_init(&words, STORE_SLOTS_COMMAND, "fence");
        move_args_add_number(&words, r->round.ballot);
        move_args_add(&words, arg_of(lost));
    } else {
        words.argc = store_recovery_plan_command(r->verdict, number, words.argv);
    }
    struct shards *via = r->step == SHARED ? r->shards->first : r->shards;
    if (fanout_send(&r->calls, via, fanout_bit(number), words.argv, words.argc) == 0) {
        fail(r, r->round.shard, arg_of("out of memory"));
    }
}

/* Returns the shards to call in this step. In SHARED, only the group that is the source of the shared state asks
 * all. */
static uint64_t callees_of(const struct reconciler *r)
{
    const uint64_t own = UINT64_C(1) << r->round.shard;

    if (r->step == SHARED && !is_source(r)) {
        return 1;
    }
    return r->step == FENCE_OWN || r->step == RESUME ? own : r->round.listed & ~own;
}

/* Lowers this copy's version of the shared state below that of a surviving shard, which has every confirmed change.
 * This copy can seem newer only by writes that were never committed. */
static void yield_shared_state(struct reconciler *r)
{
    struct move_args words;

    if (r->round.lost == r->round.listed || r->shared_version == 0 || own_shared_version(r) <= r->shared_version) {
        return;
    }
    move_args_init(&words, STORE_SETTINGS_COMMAND, "always");
    move_args_add(&words, arg_of(STORE_SHARED_VERSION_SETTING));
    move_args_add(&words, arg_of("number"));
    move_args_add_number(&words, r->shared_version - 1);
    (void)executor_command(group_executor(shards_group(r->shards)), words.argv, words.argc, EXECUTOR_DROP);
    fail(r, 0, arg_of("it takes the users, options and functions of the others"));
}

static void begin_step(struct reconciler *r, enum reconcile_step step)
{
    r->step = step;
    if (step == FENCE_OWN && (r->verdict = store_recovery_plan_new(&r->round)) == NULL) {
        fail(r, r->round.shard, arg_of("out of memory"));
        return;
    }
    if (step == SHARED && is_source(r)) {
        yield_shared_state(r);
    }
    if (step == RESOLVE) {
        r->summary = store_recovery_plan_decide(r->verdict);
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if ((callees_of(r) >> number & 1) != 0) {
            call(r, number);
        }
    }
}

/* Promotes the learners, since the group begins with one voter, and clients' writes must not depend on one disk. With
 * regions, the voters follow the group's home automatically. */
static void promote_members(struct reconciler *r)
{
    struct replica *replica = group_replica(shards_group(r->shards));
    struct replica_info info;
    const char *why = "";

    replica_info(replica, &info);
    for (unsigned i = 0; i < info.n_servers && info.placement.home[0] == '\0'; i++) {
        if (!info.servers[i].voter) {
            (void)snprintf(r->failure, sizeof r->failure,
                           "node %" PRIu64 " of this shard to get the data. Start it with --join, or remove it",
                           info.servers[i].id);
            if (replica_change(replica, REPLICA_PROMOTE, info.servers[i].id, "", &why) == REPLICA_OK) {
                return;
            }
        }
    }
}

static void begin_round(struct reconciler *r)
{
    struct env *env = group_env(shards_group(r->shards));
    const unsigned own = shards_own(r->shards);

    r->failure[0] = '\0';
    r->shared_version = 0;
    r->list_version = r->shards->directory->list.version;
    r->round = (struct store_recovery_round){.ballot = env->ops->random(env) >> 8 | 1, .shard = own};
    r->round.lost = fanout_bit(own);
    r->round.listed = fanout_bit(own) | fanout_listed(r->shards);
    promote_members(r);
    begin_step(r, ROLL_CALL);
}

static void end_round(struct reconciler *r)
{
    const char *group = group_name(shards_group(r->shards)), *colon = group[0] != '\0' ? ": " : "";

    if (r->failure[0] == '\0') {
        node_log(r->shards->node, LOG_LEVEL_WARNING,
                 "%s%sthis shard has recovered: it serves %u slots from its copy, and %u without keys; %u slots of its "
                 "copy belong to other shards",
                 group, colon, r->summary.kept, r->summary.empty, r->summary.left);
    } else if (r->ticks >= WARN_TICKS) {
        node_log(r->shards->node, LOG_LEVEL_WARNING, "%s%sthe recovery waits for %s", group, colon, r->failure);
        r->ticks = 0;
    }
    r->rest_ticks = r->step >= FENCE_OWN ? RETRY_TICKS : 0;
    r->step = IDLE;
    free(r->verdict);
    r->verdict = NULL;
}

static void advance_cb(void *ctx)
{
    struct reconciler *r = ctx;

    while (r->step != IDLE && fanout_is_done(&r->calls)) {
        if (r->step != RESUME && r->shards->directory->list.version != r->list_version) {
            fail(r, 0, arg_of("it has changed the list of shards"));
        }
        if (r->failure[0] != '\0' || r->step == RESUME) {
            end_round(r);
        } else {
            begin_step(r, r->step + 1);
        }
    }
}

/* True if a round may begin: the mover has dropped leftover keys, and with several groups this one has its prefixes,
 * without which it would claim all keys. */
static bool is_due(const struct reconciler *r)
{
    const struct shards *shards = r->shards;

    return store_is_recovering(store_of(r)) && replica_is_leader(group_replica(shards_group(shards))) &&
           shards_are_on(shards) && shards->directory != NULL && shards->directory->list.version != 0 &&
           store_leftover_keys(store_of(r)) == 0 &&
           (shards->first->next == NULL || store_prefixes_digest(store_of(r)) != 0);
}

static void tick_cb(void *ctx)
{
    struct reconciler *r = ctx;

    r->ticks += is_due(r);
    if (r->rest_ticks > 0) {
        r->rest_ticks--;
    } else if (r->step == IDLE && is_due(r)) {
        begin_round(r);
    }
    advance_cb(r);
}

static void free_cb(void *ctx)
{
    struct reconciler *r = ctx;

    free(r->verdict);
    free(r);
}

bool reconcile_attach(struct shards *shards)
{
    struct reconciler *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return false;
    }
    r->shards = shards;
    r->module = (struct shards_module){.ctx = r, .iteration_end = advance_cb, .tick = tick_cb, .free = free_cb};
    r->service = (struct shard_service){.name = ROLL_CALL_SERVICE, .ctx = r, .serve = serve_cb};
    r->calls = (struct fanout){.ended = replied_cb, .ctx = r};
    shards_attach(shards, &r->module);
    shard_serve(shards, &r->service);
    return true;
}
