/* Every query returns what a scan finds. Each client has an index over hashes or JSON documents that only it writes. It
 * writes and reads all of them in one round. In the next, perhaps at another node, it queries, and reads them again.
 * Each write has a new number, from which the fields follow. So a key that has the same number in both scans must be in
 * the result if and only if it matches. Meanwhile keys expire, are evicted and move, and indexes are built again. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/eviction.h"
#include "store/keyspace/keyspace.h"
#include "tests/sim/shards/sharded.h"

#define SEARCHERS 4u
#define KEYS 10u
#define COLOURS 3u
#define NAME_BYTES 64u

enum { BEFORE = APP_OWN, QUERY, AFTER, CREATE };
/* Beside the numbers of writes. */
enum { UNKNOWN = -1, ABSENT = 0 };
/* What has happened to a key before a comparison. */
enum hazard { NO_HAZARD, EXPIRY, FIELD_EXPIRY, EVICTION, BACKFILL, MOVE, HAZARDS };

static const char *const colours[COLOURS] = {"red", "green", "blue"};

struct searcher {
    struct app_client client; /* first */
    struct sharded *sharded;  /* NULL: there are no shards */
    unsigned id;
    bool is_json, is_text;
    char prefix[NAME_BYTES / 2], keys[KEYS][NAME_BYTES];
    bool has_index, has_scanned;
    int64_t writes, before[KEYS];
    enum hazard removals[KEYS];       /* of a key that the last scan had found */
    const struct store *owners[KEYS]; /* at the last write */
    int64_t writes_before_index;
    bool has_met[HAZARDS];
    /* The query, and its result. */
    int64_t least;
    unsigned colour;
    bool negates, has_result, found[KEYS];
};

/* --- Writes ------------------------------------------------------------------------------------------------------- */

static void create_index(struct searcher *s)
{
    app_send(&s->client, CREATE, (uint64_t)s->writes,
             "FT.CREATE index%u ON %s PREFIX 1 %s SCHEMA %sn AS n NUMERIC %sc AS c %s", s->id,
             s->is_json ? "JSON" : "HASH", s->prefix, s->is_json ? "$." : "", s->is_json ? "$." : "",
             s->is_text ? "TEXT" : "TAG");
    s->has_index = true;
}

struct eviction {
    struct executor *executor;
    struct iovec argv[3];
};

static void evict_cb(void *ctx)
{
    const struct eviction *eviction = ctx;

    (void)executor_command(eviction->executor, eviction->argv, 3, EXECUTOR_DROP);
}

/* As a leader does that is short of memory. */
static void evict(const struct searcher *s, const char *name)
{
    const struct apps *apps = s->client.apps;
    const unsigned n_clusters = s->sharded != NULL ? s->sharded->n_clusters : apps->n_groups;
    char revision[24];

    for (struct sim_cluster *c = apps->clusters; c < apps->clusters + n_clusters; c++) {
        const struct store *store = c->nodes->witness->store;
        const bool owns = s->sharded == NULL || sharded_store_of(s->sharded, name) == store;
        const struct key *key = owns ? keyspace_find_in(store, 0, arg_of(name)) : NULL;
        for (struct sim_node *node = c->nodes; key != NULL && node < c->nodes + c->n_nodes; node++) {
            if (sim_node_leads(node) && node->group->process->is_up && !process_is_paused(node->group->process)) {
                (void)snprintf(revision, sizeof revision, "%" PRIu64, key_revision(key));
                process_event(node->group->process, evict_cb,
                              &(struct eviction){node->group->executor,
                                                 {arg_of(STORE_EVICT_COMMAND), arg_of(name), arg_of(revision)}});
                return;
            }
        }
    }
}

static const struct store *owner_of(const struct searcher *s, uint64_t i)
{
    return s->sharded != NULL ? sharded_store_of(s->sharded, s->keys[i]) : NULL;
}

static void write_key(struct searcher *s, unsigned i)
{
    const char *key = s->keys[i];
    enum hazard removal = NO_HAZARD;
    struct app_client *client = &s->client;
    const unsigned choice = app_draw(client, 12);
    const int64_t n = ++s->writes;

    if (choice == 0) {
        app_send(client, APP_IGNORED, 0, "UNLINK %s", key);
    } else if (choice == 1) {
        app_send(client, APP_IGNORED, 0, "PEXPIRE %s %u", key, 1 + app_draw(client, 300));
        removal = EXPIRY;
    } else if (choice == 2) {
        evict(s, key);
        removal = EVICTION;
    } else if (choice == 3) { /* a large value moves in pieces */
        app_send(client, APP_IGNORED, 0, "EVAL redis.call(ARGV[1],KEYS[1],'pad','\"'..('x'):rep(5000)..'\"') 1 %s %s",
                 key, s->is_json ? "JSON.SET" : "HSET");
    } else if (s->is_json) {
        app_send(client, APP_IGNORED, 0, "JSON.%s %s $ {\"n\":%" PRId64 ",\"c\":\"%s\"}", choice == 4 ? "SET" : "MERGE",
                 key, n, colours[n % COLOURS]);
    } else if (choice == 4) {
        app_send(client, APP_IGNORED, 0, "HPEXPIRE %s %u FIELDS 1 n", key, 1 + app_draw(client, 300));
        removal = FIELD_EXPIRY;
    } else {
        app_send(client, APP_IGNORED, 0, "HSET %s n %" PRId64 " c %s", key, n, colours[n % COLOURS]);
    }
    s->removals[i] = s->before[i] > ABSENT ? removal : NO_HAZARD;
    s->owners[i] = owner_of(s, i);
}

/* --- Queries ------------------------------------------------------------------------------------------------------ */

static void query(struct searcher *s)
{
    s->least = s->writes - app_draw(&s->client, 4 * KEYS);
    s->colour = app_draw(&s->client, COLOURS);
    s->negates = app_draw(&s->client, 2) == 0;
    app_send(&s->client, QUERY, 0, "FT.SEARCH index%u @n:[%" PRId64 "`+inf]`%s@c:%c%s%c NOCONTENT LIMIT 0 20 DIALECT 2",
             s->id, s->least, s->negates ? "-" : "", s->is_text ? '(' : '{', colours[s->colour],
             s->is_text ? ')' : '}');
}

static void round_cb(struct app_client *client)
{
    struct searcher *s = (struct searcher *)client;

    if (s->has_scanned) {
        query(s);
    } else if (!s->has_index) {
        create_index(s);
    } else if (app_draw(client, 15) == 0) {
        app_send(client, APP_IGNORED, 0, "FT.DROPINDEX index%u", s->id);
        s->has_index = false;
    }
    for (unsigned i = 0; !s->has_scanned && i < 4; i++) {
        write_key(s, app_draw(client, KEYS));
    }
    for (unsigned i = 0; i < KEYS; i++) {
        app_send(client, s->has_scanned ? AFTER : BEFORE, i, "%s %s n", s->is_json ? "JSON.GET" : "HGET", s->keys[i]);
    }
    s->has_scanned = !s->has_scanned;
}

/* False: the count is wrong, or a key is not the searcher's, or comes twice. */
static bool take_result(struct searcher *s, const struct sim_reply *reply)
{
    int64_t n = 0;

    for (unsigned key = 0; key < KEYS; key++) {
        s->found[key] = false;
        for (unsigned i = 2; i < reply->n; i++) {
            s->found[key] = s->found[key] || strcmp(sim_reply_bytes(reply, i), s->keys[key]) == 0;
        }
        n += s->found[key];
    }
    return reply->n == n + 2 && reply->values[1].integer == n;
}

static enum hazard hazard_of(const struct searcher *s, uint64_t key, int64_t n)
{
    const struct store *owner = owner_of(s, key);

    if (!s->found[key]) {
        return n == ABSENT ? s->removals[key] : NO_HAZARD;
    }
    if (n <= s->writes_before_index) {
        return BACKFILL;
    }
    return owner != NULL && s->owners[key] != NULL && owner != s->owners[key] ? MOVE : NO_HAZARD;
}

static void compare(struct searcher *s, uint64_t key, int64_t n)
{
    const bool matches = n != ABSENT && n >= s->least && (n % COLOURS == s->colour) != s->negates;
    const enum hazard hazard = hazard_of(s, key, n);

    s->has_met[hazard] = true;
    sim_world_log(s->client.apps->world, "query and scan are compared for %s: %d, hazard %d", s->keys[key], matches,
                  hazard);
    if (matches != s->found[key]) {
        sim_world_violation(s->client.apps->world, "queries equal scans",
                            "a query at node %u %s %s, whose number is %" PRId64, s->client.node + 1,
                            matches ? "misses" : "finds", s->keys[key], n);
    }
}

static void reply_cb(struct app_client *client, const struct app_request *request, const struct sim_reply *reply)
{
    struct searcher *s = (struct searcher *)client;
    const bool ok = reply != NULL && !sim_reply_is_error(reply, "");
    const int64_t n = ok ? strtoll(sim_reply_bytes(reply, 0), NULL, 10) : UNKNOWN;

    if (request->kind == BEFORE) {
        s->before[request->number] = n;
    } else if (request->kind == CREATE) {
        s->writes_before_index = ok ? (int64_t)request->number : s->writes_before_index;
    } else if (request->kind == QUERY) {
        s->has_result = ok;
        s->has_index = s->has_index && ok;
        if (ok ? !take_result(s, reply) : reply != NULL && strstr(sim_reply_bytes(reply, 0), "yntax") != NULL) {
            app_wrong_reply(client, request, reply);
        }
    } else if (s->has_result && ok && n == s->before[request->number]) {
        compare(s, request->number, n);
    }
    if (s->sharded != NULL) {
        mix_leave_if_outside(client, reply);
    }
}

/* --- Interface ---------------------------------------------------------------------------------------------------- */

static void *start_in(struct apps *apps, struct sharded *sharded)
{
    static const struct app_client_ops ops = {
        .round = round_cb, .reply = reply_cb, .think_us = 60000, .moves_ppm = 300000};
    struct searcher *all = apps_alloc(SEARCHERS * sizeof *all);

    for (unsigned id = 0; id < SEARCHERS; id++) {
        struct searcher *s = &all[id];
        char prefix[sizeof s->prefix];
        *s = (struct searcher){.sharded = sharded, .id = id, .is_json = id % 2 == 1, .is_text = id >= 2};
        (void)snprintf(prefix, sizeof prefix,
                       "%s" SIM_MIXER_PREFIX "found%u:", sharded != NULL ? "" : apps_prefix(id % apps->n_groups), id);
        memcpy(s->prefix, prefix, sizeof prefix);
        for (unsigned i = 0; i < KEYS; i++) {
            (void)snprintf(s->keys[i], NAME_BYTES, "%s%s%u", prefix, sharded != NULL ? mix_draw_tag(apps) : "", i);
        }
        (sharded != NULL ? mix_client_start : app_client_start)(&s->client, apps, all, &ops);
    }
    return all;
}

static void *start(struct apps *apps)
{
    return start_in(apps, NULL);
}

static void *start_sharded(struct apps *apps)
{
    return start_in(apps, sharded_of(apps->clusters));
}

bool searchers_have_met_all(const void *state)
{
    const struct searcher *all = state;
    bool have = true;

    for (enum hazard hazard = NO_HAZARD; hazard < HAZARDS && have; hazard++) {
        have = false;
        for (unsigned id = 0; id < SEARCHERS; id++) {
            have = have || all[id].has_met[hazard];
        }
    }
    return have;
}

#define SEARCHERS_APP .name = "searchers", .doc = "every query returns what a scan finds", .share_ppm = 250000

const struct app app_searchers = {SEARCHERS_APP, .start = start};
const struct app app_sharded_searchers = {SEARCHERS_APP, .start = start_sharded};
