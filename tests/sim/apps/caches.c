/* Client-side caching. Clients read and write a few shared keys, keep what they have read, and drop it when they are
 * told to, or have written the key. Once their node has applied a change, no copy from before it is left. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/apps/client.h"

#define CLIENTS 4u
#define KEYS 4u
#define VALUE_BYTES 24u

/* The number is that of the key. */
enum kind { TRACK = APP_OWN, READ, WRITE, WRITE_AND_READ, COMPARE };

struct copy {
    bool is_kept;
    char value[VALUE_BYTES];
    char applied[VALUE_BYTES]; /* what the node had when COMPARE was sent */
};

struct cacher {
    struct app_client client; /* first */
    const char *mode;
    struct copy copies[KEYS];
};

struct caches {
    struct cacher cachers[CLIENTS];
    uint64_t n_values;
};

static unsigned group_of(const struct app_client *c, unsigned key)
{
    return key % c->apps->n_groups;
}

static void name_key(const struct app_client *c, unsigned key, char name[SIM_KEY_BYTES])
{
    (void)snprintf(name, SIM_KEY_BYTES, "%scached%u", apps_prefix(group_of(c, key)), key);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void send_one(struct cacher *cacher)
{
    struct app_client *c = &cacher->client;
    const unsigned key = app_draw(c, KEYS), draw = app_draw(c, 20);
    const uint64_t value = ++((struct caches *)c->app)->n_values;
    char name[SIM_KEY_BYTES];

    name_key(c, key, name);
    if (strstr(cacher->mode, "OPTIN") != NULL) {
        app_send(c, APP_IGNORED, 0, "CLIENT CACHING YES");
    }
    if (draw < 13) {
        app_send(c, READ, key, "GET %s", name);
    } else if (draw < 16) {
        app_send(c, WRITE, key, "SET %s %" PRIu64 "%s", name, value, draw == 13 ? " PX 300" : "");
    } else if (draw < 17) {
        app_send(c, WRITE, key, "DEL %s", name);
    } else if (draw < 18) {
        app_send(c, WRITE_AND_READ, key,
                 "EVAL redis.call('SET',KEYS[1],ARGV[1])`return`redis.call('GET',KEYS[1]) 1 %s %" PRIu64, name, value);
    } else {
        app_send(c, APP_IGNORED, 0, "MULTI");
        app_send(c, APP_IGNORED, 0, "SET %s %" PRIu64, name, value);
        app_send(c, APP_IGNORED, 0, "GET %s", name);
        app_send(c, WRITE_AND_READ, key, "EXEC");
    }
}

/* If the node has applied everything, no copy is newer than its values. Messages about those come before the reply. */
static void send_comparisons(struct cacher *cacher)
{
    struct app_client *c = &cacher->client;
    struct sim_reply reply;

    sim_reply_init(&reply);
    for (unsigned key = 0; key < KEYS; key++) {
        const struct sim_cluster *cluster = &c->apps->clusters[group_of(c, key)];
        const struct sim_node *node = &cluster->nodes[c->node];
        char line[4 + SIM_KEY_BYTES] = "GET ";

        if (cacher->copies[key].is_kept && node->state == SIM_NODE_UP &&
            store_revision(node->store) == store_revision(cluster->witness.store)) {
            name_key(c, key, line + strlen(line));
            apps_read(node->store, line, &reply);
            (void)snprintf(cacher->copies[key].applied, VALUE_BYTES, "%s", sim_reply_bytes(&reply, 0));
            app_send(c, COMPARE, key, "PING");
        }
    }
    sim_reply_fini(&reply);
}

static void round_cb(struct app_client *c)
{
    static const char *const modes[] = {"",
                                        " NOLOOP",
                                        " NOLOOP",
                                        " OPTIN",
                                        " OPTOUT NOLOOP",
                                        " BCAST NOLOOP",
                                        " BCAST PREFIX cached PREFIX b:cached PREFIX c:cached"};
    struct cacher *cacher = (struct cacher *)c;

    if (c->is_new) {
        memset(cacher->copies, 0, sizeof cacher->copies);
        cacher->mode = modes[app_draw(c, sizeof modes / sizeof modes[0])];
        app_send(c, APP_IGNORED, 0, "HELLO 3");
        app_send(c, TRACK, 0, "CLIENT TRACKING ON%s", cacher->mode);
    } else if (app_draw(c, 2) == 0) {
        send_comparisons(cacher);
    } else {
        for (unsigned i = app_draw(c, 4); i < 4; i++) {
            send_one(cacher);
        }
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void reply_cb(struct app_client *c, const struct app_request *request, const struct sim_reply *reply)
{
    struct cacher *cacher = (struct cacher *)c;
    struct copy *copy = &cacher->copies[request->number];

    if (reply == NULL) {
        return;
    }
    if (request->kind == TRACK && reply->values[0].type != SIM_VALUE_STATUS) {
        app_hang_up(c);
    } else if (request->kind == COMPARE && copy->is_kept && strcmp(copy->value, copy->applied) != 0) {
        sim_world_violation(c->apps->world, "no stale copy",
                            "a client with \"TRACKING ON%s\" keeps \"%s\" of key %" PRIu64
                            ", but its node %u had applied \"%s\" at %.6f s",
                            cacher->mode, copy->value, request->number, c->node + 1, copy->applied,
                            (double)request->sent_us / 1e6);
    } else if (request->kind != TRACK && request->kind != COMPARE) {
        copy->is_kept = request->kind != WRITE && reply->values[reply->n - 1].type != SIM_VALUE_ERROR;
        (void)snprintf(copy->value, VALUE_BYTES, "%s", sim_reply_bytes(reply, reply->n - 1));
    }
}

static void push_cb(struct app_client *c, const struct sim_reply *push)
{
    struct cacher *cacher = (struct cacher *)c;
    /* A message with more names than a reply holds here counts as one about all keys. */
    const bool is_all = push->values[2].type == SIM_VALUE_NIL || push->n == SIM_REPLY_VALUES_MAX;

    for (unsigned key = 0; key < KEYS; key++) {
        bool is_named = is_all;
        char name[SIM_KEY_BYTES];

        name_key(c, key, name);
        for (unsigned i = 3; i < push->n; i++) {
            is_named = is_named || strcmp(sim_reply_bytes(push, i), name) == 0;
        }
        cacher->copies[key].is_kept = cacher->copies[key].is_kept && !is_named;
    }
}

static void *start(struct apps *apps)
{
    static const struct app_client_ops ops = {
        .round = round_cb, .reply = reply_cb, .push = push_cb, .think_us = 60000, .moves_ppm = 20000};
    struct caches *all = apps_alloc(sizeof *all);

    for (unsigned i = 0; i < CLIENTS; i++) {
        app_client_start(&all->cachers[i].client, apps, all, &ops);
    }
    return all;
}

const struct app app_caches = {
    .name = "caches",
    .doc = "CLIENT TRACKING: no client keeps a copy that its node knows to be stale",
    .share_ppm = 300000,
    .start = start,
};
