/* Clients use things around their deadline, while expiry lags (sim_knobs.h): plainly, in scripts, in transactions and
 * across shards. One script creates the thing, a *sentinel* key with the same deadline, and a backlog of keys that are
 * due just before. So a client needs no clock to check these rules:
 *
 * - A write has happened if, and only if, its reply says so.
 * - The thing is alive for a request after which the sentinel still exists.
 * - It is gone for a request before which the sentinel was gone. Below level 10, that holds only for scripts. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "store/overdue.h"
#include "tests/sim/shards/sharded.h"
#include "tests/sim/sim_knobs.h"

#define CLIENTS 6u
#define BACKLOG_TICKS_MAX 16u
#define BACKLOG_KEYS_MAX 48u
#define EARLY_US_MAX 20000u /* before the deadline, a client begins to poll */
#define TEXT_BYTES 64u

enum {
    ACTS_ALIVE = 1u << 0, /* `use` has its effect if the thing is alive; otherwise if it is gone */
    IN_SECONDS = 1u << 1, /* the lifetime is one second */
    RETAINS = 1u << 2,    /* needs LEVEL_RETENTION */
    IS_LOCK = 1u << 3,
    IS_RECORD = 1u << 4, /* of IDMP. A first `use` creates it, so it is due before the sentinel */
};

static const struct thing {
    const char *create;
    const char *use, *alive, *gone; /* a command, and its two replies; NULL: an id or a token */
    const char *verify, *effect;    /* a read, and its reply if `use` had its effect; NULL: `use` only reads */
    unsigned flags;
} things[] = {
#include "tests/sim/apps/backlogs.def"
};

/* In this order, each one round, except that the two polls of the sentinel repeat. */
enum stage { BEGIN = APP_OWN, RECORD, CREATE, APPROACH, USE, OUTLIVE, VERIFY, REMOVE };
enum finding { FOUND_ALIVE, FOUND_GONE, NOT_EXECUTED };

struct user {
    struct app_client client; /* first */
    enum stage stage;
    const struct thing *thing;
    unsigned episodes, lifetime_ms, polls;
    char key[SIM_KEY_BYTES];
    const char *other_tag; /* `use` also writes a key with this tag; NULL: it does not */
    bool in_script, in_multi, is_overdue;
    enum finding finding;
};

static unsigned level_of(const struct user *u)
{
    const unsigned level = u->client.apps->clusters->nodes[0].config.replica.feature_level_max;

    return level != 0 ? level : STORE_LEVEL_MAX;
}

static bool may_be_evicted(const struct user *u)
{
    return u->client.apps->clusters->workload.config.ttl_max_ms == 0;
}

static bool has_shards(const struct apps *apps)
{
    return apps->clusters->options.n_shards != 0;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void begin_episode(struct user *u)
{
    struct app_client *c = &u->client;
    const unsigned unfit = (level_of(u) < LEVEL_RETENTION ? RETAINS : 0u) | (may_be_evicted(u) ? IS_LOCK : 0u);
    const char *tag = has_shards(c->apps) ? mix_draw_tag(c->apps) : apps_prefix(app_draw(c, c->apps->n_groups));

    do {
        u->thing = &things[app_draw(c, sizeof things / sizeof things[0])];
    } while ((u->thing->flags & unfit) != 0);
    (void)snprintf(u->key, sizeof u->key, "%sdue%u", tag,
                   u->episodes++ * CLIENTS + (unsigned)(u - (struct user *)c->app));
    u->lifetime_ms = (u->thing->flags & IN_SECONDS) != 0 ? 1000 : 100 + app_draw(c, 500);
    u->in_script = app_draw(c, 2) == 0;
    u->in_multi = app_draw(c, 3) == 0;
    u->other_tag = NULL;
    /* Locks can't cross shards, and a record would count from the time of another shard than the sentinel. */
    if (has_shards(c->apps) && (u->thing->flags & (IS_LOCK | IS_RECORD)) == 0 && app_draw(c, 3) > 0) {
        do {
            u->other_tag = mix_draw_tag(c->apps);
        } while (u->other_tag[0] != tag[0]); /* of the same group */
        u->in_multi = u->in_multi || !u->in_script;
    }
    u->is_overdue = false;
    u->polls = 0;
    u->stage = (u->thing->flags & IS_RECORD) != 0 ? RECORD : CREATE;
}

static void send_create(struct user *u)
{
    const unsigned backlog = sim_knobs.store.tick_keys * app_draw(&u->client, BACKLOG_TICKS_MAX);

    app_send(
        &u->client, CREATE, 0,
        "EVAL local`t=ARGV[1]local`function`c(n,...)redis.call(n,KEYS[1],...)end`redis.call('SET',KEYS[2],1,'PX',t)"
        "for`i=1,ARGV[2]do`redis.call('SET',KEYS[2]..i,1,'PX',t-1)end`%s`return`1 2 %s %ss %u %u",
        u->thing->create, u->key, u->key, u->lifetime_ms, backlog < BACKLOG_KEYS_MAX ? backlog : BACKLOG_KEYS_MAX);
}

static void send_command(struct user *u, unsigned kind, const char *wrapper, const char *command)
{
    const char *at = strchr(command, '@');

    assert(at != NULL);
    app_send(&u->client, kind, 0, "%s%.*s%s%s", wrapper, (int)(at - command), command, u->key, at + 1);
}

static void send_use(struct user *u)
{
    struct app_client *c = &u->client;
    char guard[TEXT_BYTES] = "", other[TEXT_BYTES] = "", wrapper[4 * TEXT_BYTES];

    if (u->in_multi) {
        app_send(c, APP_IGNORED, 0, "MULTI");
    }
    if ((u->thing->flags & IS_RECORD) != 0 && u->in_multi) {
        app_send(c, APP_IGNORED, 0, "IDMP backlogs %s EX 1", u->key);
    } else if ((u->thing->flags & IS_RECORD) != 0) {
        (void)snprintf(guard, sizeof guard, "IDMP backlogs %s EX 1 ", u->key);
    } else if (u->other_tag != NULL && u->in_multi) {
        app_send(c, APP_IGNORED, 0, "SET %sdue 1", u->other_tag);
    } else if (u->other_tag != NULL) {
        (void)snprintf(other, sizeof other, "redis.call('SET','%sdue',1)", u->other_tag);
    }
    (void)snprintf(wrapper, sizeof wrapper, "%sEVAL %sreturn`redis.pcall(unpack(ARGV)) 1 %s ", guard, other, u->key);
    send_command(u, u->in_multi ? APP_IGNORED : (unsigned)u->stage, u->in_script ? wrapper : guard, u->thing->use);
    if (u->in_multi) {
        app_send(c, u->stage, 0, "EXEC");
    } else if (u->thing->verify == NULL && app_draw(c, 2) == 0) {
        send_command(u, APP_IGNORED, "", "DEL @x"); /* the read rides on its entry */
    }
}

static void round_cb(struct app_client *c)
{
    struct user *u = (struct user *)c;

    if (u->stage == BEGIN) {
        begin_episode(u);
    } else if (u->stage == APPROACH && app_draw(c, 10) == 0) {
        u->stage = USE;
    }
    if (u->stage == CREATE) {
        send_create(u);
    } else if (u->stage == RECORD || u->stage == USE) {
        send_use(u);
    } else if (u->stage == VERIFY) {
        send_command(u, VERIFY, "", u->thing->verify);
    } else if (u->stage == REMOVE) {
        const bool drops = strstr(u->thing->create, "LEDGER") != NULL && level_of(u) >= LEVEL_RETENTION;
        send_command(u, REMOVE, "", drops ? "LEDGER.DROP @ FORCE" : "DEL @");
    } else {
        send_command(u, u->stage, "", "EXISTS @s");
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* The values from `first` on, separated by spaces. Of an error only the code. */
static void describe(const struct sim_reply *reply, unsigned first, char text[TEXT_BYTES])
{
    text[0] = '\0';
    for (unsigned i = first; i < reply->n; i++) {
        const struct sim_value *value = &reply->values[i];
        const char *bytes = value->type == SIM_VALUE_NIL ? "nil" : sim_reply_bytes(reply, i);
        const size_t len = strlen(text);
        const char *space = len > 0 ? " " : "";

        if (value->type == SIM_VALUE_INTEGER) {
            (void)snprintf(text + len, TEXT_BYTES - len, "%s%" PRId64, space, value->integer);
        } else if (value->type != SIM_VALUE_ARRAY) {
            (void)snprintf(text + len, TEXT_BYTES - len, "%s%.*s", space, (int)strcspn(bytes, " "), bytes);
        }
    }
}

static bool matches(const char *text, const char *expected)
{
    return expected != NULL ? strcmp(text, expected) == 0 : text[0] >= '1' && text[0] <= '9';
}

static void require(const struct user *u, bool holds, const char *invariant, const char *but)
{
    static const char *const findings[] = {"finds it alive", "finds it gone", "is refused"};

    if (!holds) {
        sim_world_violation(u->client.apps->world, invariant, "%s: \"%s\"%s%s%s %s at level %u, but %s", u->key,
                            u->thing->use, u->in_script ? " in a script" : "", u->in_multi ? " in MULTI" : "",
                            u->other_tag != NULL ? " with another slot" : "", findings[u->finding], level_of(u), but);
    }
}

static void take_use(struct user *u, const struct app_request *request, const struct sim_reply *reply)
{
    const bool follows_another = u->other_tag != NULL || (u->thing->flags & IS_RECORD) != 0;
    char text[TEXT_BYTES];

    describe(reply, u->in_multi && follows_another ? 2 : 0, text);
    if (sim_result_of(reply) == SIM_RESULT_NOT_EXECUTED || matches(text, "OOM") || matches(text, "NOSPACE")) {
        u->finding = NOT_EXECUTED;
    } else if (matches(text, u->thing->gone)) {
        u->finding = FOUND_GONE;
    } else if (matches(text, u->thing->alive)) {
        u->finding = FOUND_ALIVE;
    } else if (u->thing->verify == NULL && level_of(u) < LEVEL_OVERDUE && !sim_reply_is_error(reply, "")) {
        u->finding = FOUND_ALIVE; /* some of the holds are released */
    } else {
        sim_world_violation(u->client.apps->world, "overdue is gone", "%s: \"%s\" of %.6f s gets \"%s\" (%.100s)",
                            u->key, u->thing->use, (double)request->sent_us / 1e6, text,
                            sim_reply_bytes(reply, reply->n - 1));
    }
    if (u->is_overdue && !may_be_evicted(u) && (u->in_script || level_of(u) >= LEVEL_OVERDUE)) {
        require(u, u->finding != FOUND_ALIVE, "overdue is gone", "a key with the same deadline had expired before");
    }
}

static void take_poll(struct user *u, bool exists)
{
    if (exists) {
        require(u,
                u->stage == APPROACH || u->finding != FOUND_GONE || may_be_evicted(u) ||
                    (u->thing->flags & IS_RECORD) != 0,
                "lifetime", "a key with the same deadline still exists");
        u->client.pause_us = ++u->polls * UINT64_C(1000);
    } else {
        u->is_overdue = true;
        u->stage = u->stage == APPROACH ? USE : u->thing->verify != NULL ? VERIFY : REMOVE;
    }
}

static void take_verification(struct user *u, const char *text)
{
    const bool has_happened = matches(text, u->thing->effect);

    require(u, has_happened == (u->finding == ((u->thing->flags & ACTS_ALIVE) != 0 ? FOUND_ALIVE : FOUND_GONE)),
            "true replies", has_happened ? "the write has happened" : "the write has not happened");
    u->client.apps->verified++;
    u->stage = REMOVE;
}

static void await_deadline(struct user *u, uint64_t sent_us)
{
    const uint64_t at_us = sent_us + u->lifetime_ms * UINT64_C(1000) - app_draw(&u->client, EARLY_US_MAX);
    const uint64_t now_us = u->client.apps->world->now_us;

    u->client.pause_us = at_us > now_us ? at_us - now_us : 1;
    u->stage = APPROACH;
}

/* Reads are retried. A write whose outcome is unknown ends the episode. */
static void reply_cb(struct app_client *c, const struct app_request *request, const struct sim_reply *reply)
{
    const enum sim_result result = reply != NULL ? sim_result_of(reply) : SIM_RESULT_UNKNOWN;
    struct user *u = (struct user *)c;
    const bool polls = u->stage == APPROACH || u->stage == OUTLIVE;
    char text[TEXT_BYTES] = "";

    if (result == SIM_RESULT_OK && u->stage != REMOVE) {
        describe(reply, 0, text);
        c->pause_us = 1;
    }
    if ((u->stage == RECORD || u->stage == USE) && result != SIM_RESULT_UNKNOWN) {
        take_use(u, request, reply);
        u->stage = u->stage == USE ? OUTLIVE : u->finding == FOUND_ALIVE ? CREATE : BEGIN;
    } else if (result != SIM_RESULT_OK || u->stage == REMOVE) {
        u->stage = polls || u->stage == VERIFY ? u->stage : BEGIN;
    } else if (u->stage == VERIFY) {
        take_verification(u, text);
    } else if (sim_reply_is_error(reply, "")) {
        app_wrong_reply(c, request, reply);
    } else if (polls) {
        take_poll(u, matches(text, "1"));
    } else {
        await_deadline(u, request->sent_us);
    }
    if (has_shards(c->apps)) {
        mix_leave_if_outside(c, reply);
    }
}

static void *start(struct apps *apps)
{
    static const struct app_client_ops ops = {
        .round = round_cb, .reply = reply_cb, .think_us = 100000, .moves_ppm = 30000};
    struct user *users = apps_alloc(CLIENTS * sizeof *users);

    for (struct user *u = users; u < users + CLIENTS; u++) {
        (has_shards(apps) ? mix_client_start : app_client_start)(&u->client, apps, users, &ops);
        u->stage = BEGIN;
    }
    return users;
}

const struct app app_backlogs = {
    .name = "backlogs",
    .doc = "replies about things in an expiry backlog are true",
    .share_ppm = 700000,
    .start = start,
};
