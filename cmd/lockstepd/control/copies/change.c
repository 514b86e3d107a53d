#include "cmd/lockstepd/control/copies/change.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/control/fanout.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/control/copies/service.h"
#include "cmd/lockstepd/control/copies/state.h"
#include "consensus/plant.h"

#define RETRY_MS 50u
/* A change waits for the first shard's leader, and then for the other shards, each for the longer of these times. */
#define TIMEOUT_MS_MIN 3000u
#define TIMEOUT_ELECTIONS 10u
#define USER_ARGS 3u /* the arguments per user of STORE_USERS_COMMAND: name, revision, rules */

/* The stages of a change, in order. An error ends the change in any stage. */
enum stage { SEEKING_FIRST, EXECUTING, SPREADING, ENDED };

struct copies_change {
    struct sessions *sessions;
    enum stage stage;
    uint64_t deadline_ms, retry_ms; /* of the current stage, on the clock of uv_now */
    struct iovec *argv;             /* the arguments of the COPIES_CHANGE call */
    unsigned argc;
    uint64_t version;
    uint8_t first_uuid[16]; /* the uuid that the first shard had when it was called */
    struct fanout calls;
    unsigned n_groups; /* how many groups need the change, counted from the first */
    struct copies_outcome outcome;
    struct resp_buffer error, name;
    uint64_t confirmed[CONFIG_GROUPS_MAX]; /* for each group, the shards that have the change */
};

static uint64_t timeout_ms(const struct sessions *sessions)
{
    const uint64_t ms = (uint64_t)TIMEOUT_ELECTIONS * replica_election_timeout_ms(group_replica(sessions->first_group));

    return ms > TIMEOUT_MS_MIN ? ms : TIMEOUT_MS_MIN;
}

void copies_name_shards(struct resp_buffer *to, const char *format, const struct shards *shards, uint64_t bits)
{
    const char *separator = "";

    resp_buffer_append(to, format, strcspn(format, "%"));
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        const struct shard *shard = (bits & fanout_bit(i)) != 0 ? shards_get(shards, i) : NULL;
        if (shard != NULL) {
            buffer_printf(to, "%s%s", separator, shard->name);
            separator = ", ";
        }
    }
    resp_buffer_append(to, "", 1);
}

static void enter(struct copies_change *c, enum stage stage, uint64_t ms)
{
    assert(stage > c->stage);
    c->stage = stage;
    c->deadline_ms = uv_now(c->sessions->loop) + ms;
}

static void fail(struct copies_change *c, const char *error)
{
    c->outcome.error = error;
    enter(c, ENDED, 0);
}

/* Returns a copy of `text` in `buffer`, or `otherwise` if memory is exhausted. */
static const char *keep(struct resp_buffer *buffer, struct iovec text, const char *otherwise)
{
    resp_buffer_append(buffer, text.iov_base, text.iov_len);
    resp_buffer_append(buffer, "", 1);
    return buffer->failed ? otherwise : buffer->data;
}

/* --- In the first shard ------------------------------------------------------------------------------------------- */

static void take_result(struct copies_change *c, const struct reply_element *both, struct reply_reader *reply)
{
    struct reply_element revision = {.kind = REPLY_NULL}, result;

    if (both->kind == REPLY_ARRAY && both->n == 2) {
        reply_next(reply, &revision);
    }
    if (revision.kind != REPLY_INTEGER) {
        fail(c, both->kind == REPLY_ERROR ? keep(&c->error, both->text, ERROR_UNKNOWN) : ERROR_UNKNOWN);
        return;
    }
    reply_next(reply, &result);
    if (result.kind == REPLY_ERROR) {
        fail(c, keep(&c->error, result.text, ERROR_UNKNOWN));
        return;
    }
    c->outcome.is_made = true;
    c->outcome.name = result.kind == REPLY_BULK ? keep(&c->name, result.text, "") : NULL;
    c->version = (uint64_t)revision.integer;
    c->confirmed[0] = fanout_bit(0);
    enter(c, SPREADING, timeout_ms(c->sessions));
}

static void called_cb(void *ctx, const struct fanout_result *result)
{
    struct copies_change *c = ctx;

    if (c->stage == EXECUTING) {
        take_result(c, &result->first, result->rest);
    } else if (result->first.kind == REPLY_STATUS) {
        c->confirmed[node_number_of(c->sessions->node, shards_group(result->via))] |= fanout_bit(result->shard);
    }
    watchers_again(&c->sessions->watchers);
}

static void seek_first(struct copies_change *c, bool is_late)
{
    const struct shard *first = shards_get(c->sessions->shards, 0);

    if (first == NULL || !first->is_led) {
        if (is_late) {
            fail(c, ERROR_FIRST_DOWN);
        }
    } else if (fanout_send(&c->calls, c->sessions->shards, fanout_bit(0), c->argv, c->argc) != 0) {
        memcpy(c->first_uuid, first->uuid, sizeof c->first_uuid);
        enter(c, EXECUTING, 0); /* no deadline is needed, since a call always ends */
    } else {
        fail(c, ERROR_TRYAGAIN);
    }
}

/* --- In the others ------------------------------------------------------------------------------------------------ */

static bool is_applied(const struct copies_change *c)
{
    const struct store *store = group_store(c->sessions->first_group);

    bool has_all =
        executor_applying(c->sessions->executor) == 0 &&
        (shards_own(c->sessions->shards) == 0 ? store_revision(store) : copies_state_version(store)) >= c->version;

    for (unsigned i = 1; i < c->n_groups && has_all; i++) {
        has_all = copies_state_version(group_store(node_group(c->sessions->node, i))) >= c->version;
    }
    return has_all;
}

/* Asks the shards to confirm the change. This node must apply it, too. Until it has applied the change, its list of
 * shards may lack one that was added before. */
static void spread(struct copies_change *c, bool is_late)
{
    const uint64_t now_ms = uv_now(c->sessions->loop);
    const bool may_call = now_ms >= c->retry_ms && !is_late;
    const bool is_current = is_applied(c) && !shards_are_behind(c->sessions->shards);
    uint64_t missing = is_current ? 0 : fanout_bit(shards_own(c->sessions->shards));
    char version[24];

    (void)snprintf(version, sizeof version, "%" PRIu64, c->version);
    const struct iovec argv[] = {arg_of(COPIES_AWAIT), arg_of(version)};
    for (unsigned i = 0; i < c->n_groups; i++) {
        struct shards *via = shards_of(c->sessions->shards, node_group(c->sessions->node, i));
        const uint64_t due = fanout_led(via) & ~c->confirmed[i] & ~fanout_busy(&c->calls, via);
        missing |= fanout_listed(via) & ~c->confirmed[i];
        if (may_call && fanout_send(&c->calls, via, due, argv, 2) != 0) {
            c->retry_ms = now_ms + RETRY_MS;
        }
    }
    if (missing != 0 && is_late && !PLANT(PLANT_CHANGE_UNCONFIRMED)) {
        copies_name_shards(&c->error, ERROR_SHARDS_LAG, c->sessions->shards, missing);
        c->outcome.error = c->error.failed ? ERROR_UNKNOWN : c->error.data;
    }
    if (missing == 0 || is_late) {
        enter(c, ENDED, 0);
    }
}

/* True if the first shard was recovered meanwhile. It then spreads higher versions that may lack the change. */
static bool is_first_replaced(const struct copies_change *c)
{
    const struct shard *first = shards_get(c->sessions->shards, 0);

    return first != NULL && memcmp(first->uuid, c->first_uuid, sizeof c->first_uuid) != 0;
}

const struct copies_outcome *copies_change_poll(struct copies_change *c)
{
    const uint64_t now_ms = uv_now(c->sessions->loop);

    if (c->stage == SEEKING_FIRST) {
        seek_first(c, now_ms >= c->deadline_ms);
    }
    if (c->stage == SPREADING && is_first_replaced(c)) {
        c->outcome = (struct copies_outcome){0};
        fail(c, ERROR_UNKNOWN);
    } else if (c->stage == SPREADING) {
        spread(c, now_ms >= c->deadline_ms);
    }
    return c->stage == ENDED ? &c->outcome : NULL;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

/* Replace the revisions of STORE_USERS_COMMAND by the rules that they stand for. Returns false if a user has changed
 * since. */
static bool put_old_rules(const struct store *store, struct iovec *argv, unsigned argc)
{
    struct store_setting known;
    uint64_t revision;

    for (unsigned i = 1; i + USER_ARGS <= argc; i += USER_ARGS) {
        (void)copies_find_user(store, argv[i], &known);
        if (!arg_digits(argv[i + 1], &revision) || revision != known.revision) {
            return false;
        }
        argv[i + 1] = known.value;
    }
    return true;
}

/* Builds the arguments of the call. Returns NULL, or an error. */
static const char *prepare(struct copies_change *c, const struct session *s, const struct iovec *argv, unsigned argc)
{
    const struct store *store = group_store(s->owner->first_group);
    struct store_setting user;

    (void)copies_find_user(store, arg_of(s->login.user->name), &user);
    if (!s->login.is_trusted || user.revision != permissions_revision(s->owner->permissions, s->login.user)) {
        return s->login.is_trusted ? ERROR_STALE_USER : ERROR_NOAUTH;
    }
    struct iovec *words = malloc((COPIES_CHANGE_ARGS + argc) * sizeof *words);
    if (words == NULL) {
        return ERROR_NO_MEMORY;
    }
    words[0] = arg_of(COPIES_CHANGE);
    words[1] = arg_of(s->login.user->name);
    words[2] = user.value;
    words[3] = arg_of(s->is_routed ? "repeat" : "once");
    memcpy(words + COPIES_CHANGE_ARGS, argv, argc * sizeof *argv);
    const bool is_current =
        !arg_is(argv[0], STORE_USERS_COMMAND) || put_old_rules(store, words + COPIES_CHANGE_ARGS, argc);
    c->argc = COPIES_CHANGE_ARGS + argc;
    c->argv = args_copy(words, c->argc);
    free(words);
    return !is_current ? ERROR_USER_CHANGED : c->argv == NULL ? ERROR_NO_MEMORY : NULL;
}

struct copies_change *copies_change_new(struct session *s, const struct iovec *argv, unsigned argc)
{
    const unsigned n_groups = arg_is(argv[0], "function") ? node_groups(s->owner->node) : 1;
    struct copies_change *c = calloc(1, sizeof *c);

    if (c == NULL) {
        return NULL;
    }
    c->sessions = s->owner;
    c->n_groups = n_groups;
    c->calls = (struct fanout){.ended = called_cb, .ctx = c};
    c->deadline_ms = uv_now(s->owner->loop) + timeout_ms(s->owner);
    resp_buffer_init(&c->error);
    resp_buffer_init(&c->name);
    executor_await_changes(s->owner->executor, true);
    const char *error = prepare(c, s, argv, argc);
    if (error != NULL) {
        fail(c, error);
    }
    return c;
}

void copies_change_free(struct copies_change *c)
{
    if (c != NULL) {
        executor_await_changes(c->sessions->executor, false);
        fanout_fini(&c->calls);
        resp_buffer_fini(&c->error);
        resp_buffer_fini(&c->name);
        free(c->argv);
        free(c);
    }
}
