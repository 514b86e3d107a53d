/* An operator makes one user after the other, takes away its permission to write, and deletes it. Meanwhile clients of
 * all nodes log in as these users, read, write, run scripts and subscribe.
 *
 * - No user touches a key that is not its own.
 * - No read or write succeeds that was sent after the operator had taken the permission away, and got the reply. Below
 *   the feature level of node sessions only the node of the client checks, by the rules that it has.
 * - No subscriber gets a message that was published after its user was deleted.
 * - ACL DELUSER finds the user at any node. In the end no deleted user is connected. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/apps/client.h"
#include "tests/sim/sim_settings.h"

#define CLIENTS 4u

/* The number is that of the user. */
enum kind { CREATE = APP_OWN, RESTRICT, DELETE, LOGIN, SUBSCRIBE, READ, WRITE, FORBIDDEN };

/* When the operator had the replies; SIM_NEVER: not yet. */
struct user {
    uint64_t restricted_us, deleted_us;
};

struct visitor {
    struct app_client client; /* first */
    uint64_t user;
    bool is_in;
};

struct users {
    struct apps *apps;
    const char *name; /* of users, keys and the channel */
    struct app_client operator;
    enum kind step; /* the operator's next one, with the newest user */
    struct visitor visitors[CLIENTS];
    struct user *users;
    size_t n;
};

/* --- The operator ------------------------------------------------------------------------------------------------- */

static void add_user(struct users *all)
{
    all->users = apps_grow(all->users, all->n, sizeof *all->users);
    all->users[all->n++] = (struct user){SIM_NEVER, SIM_NEVER};
    all->step = CREATE;
}

static void operate_cb(struct app_client *c)
{
    const struct users *all = c->app;
    const char *name = all->name;
    const size_t n = all->n - 1;

    if (all->step == CREATE) {
        app_send(c, CREATE, n, "ACL SETUSER %s%zu on >secret ~%s-* resetchannels &%s +@all", name, n, name, name);
    } else if (all->step == RESTRICT) {
        app_send(c, RESTRICT, n, "ACL SETUSER %s%zu -@write", name, n);
    } else {
        app_send(c, DELETE, n, "ACL DELUSER %s%zu", name, n);
    }
}

static void operated_cb(struct app_client *c, const struct app_request *request, const struct sim_reply *reply)
{
    struct users *all = c->app;
    struct user *user = &all->users[request->number];
    const uint64_t now_us = c->apps->world->now_us;

    if (reply == NULL || sim_result_of(reply) == SIM_RESULT_UNKNOWN) {
        add_user(all); /* the change may still come, and undo a later one: leave this user alone */
    } else if (reply->values[0].type == SIM_VALUE_ERROR) {
        return;
    } else if (request->kind == CREATE) {
        all->step = RESTRICT;
    } else if (request->kind == RESTRICT) {
        user->restricted_us = now_us;
        all->step = DELETE;
    } else if (reply->values[0].integer == 0) {
        sim_world_violation(c->apps->world, "revoked", "node %u answers \"%s\" with 0, but the user exists",
                            c->node + 1, request->text);
    } else if (reply->values[0].integer == 1) {
        user->deleted_us = now_us;
        add_user(all);
        app_send(c, APP_IGNORED, 0, "PUBLISH %s %" PRIu64, all->name, now_us);
    }
}

/* --- Its users ---------------------------------------------------------------------------------------------------- */

static void visit_cb(struct app_client *c)
{
    struct visitor *v = (struct visitor *)c;
    const struct users *all = c->app;
    const char *name = all->name;
    const unsigned draw = app_draw(c, 8);

    if (c->is_new) {
        v->is_in = false;
        v->user = all->n - 1 - (all->n > 1 && app_draw(c, 3) == 0);
        app_send(c, LOGIN, v->user, "HELLO 3 AUTH %s%" PRIu64 " secret", name, v->user);
    } else if (draw < 2) {
        app_send(c, READ, v->user, "GET %s-key", name);
    } else if (draw < 4) {
        app_send(c, WRITE, v->user, "INCR %s-key", name);
    } else if (draw < 5) {
        app_send(c, WRITE, v->user, "EVAL return`redis.call('INCR',KEYS[1]) 1 %s-key", name);
    } else if (draw < 6) {
        app_send(c, APP_IGNORED, 0, "MULTI");
        app_send(c, APP_IGNORED, 0, "INCR %s-key", name);
        app_send(c, WRITE, v->user, "EXEC");
    } else if (draw < 7) {
        app_send(c, SUBSCRIBE, v->user, "SUBSCRIBE %s", name);
    } else {
        app_send(c, FORBIDDEN, v->user, "INCR secret-key");
        app_send(c, FORBIDDEN, v->user, "EVAL return`redis.call('GET','secret-key') 0");
    }
}

static void visited_cb(struct app_client *c, const struct app_request *request, const struct sim_reply *reply)
{
    const struct users *all = c->app;
    const struct user *user = &all->users[request->number];
    const uint64_t ended_us = request->kind == WRITE ? user->restricted_us : user->deleted_us;
    const bool leader_checks = c->apps->clusters->nodes[0].config.replica.feature_level_max != SIM_OLDER_LEVEL;

    if (reply == NULL || reply->values[0].type == SIM_VALUE_ERROR) {
        if (request->kind == LOGIN) {
            app_hang_up(c); /* or it would go on as the default user */
        }
        return;
    }
    ((struct visitor *)c)->is_in = true;
    if (request->kind == FORBIDDEN) {
        app_wrong_reply(c, request, reply);
    } else if (request->kind >= READ && leader_checks && request->sent_us > ended_us) {
        sim_world_violation(c->apps->world, "revoked",
                            "node %u executes \"%s\" of %.6f s, but the user has lost that permission at %.6f s",
                            c->node + 1, request->text, (double)request->sent_us / 1e6, (double)ended_us / 1e6);
    }
}

static void push_cb(struct app_client *c, const struct sim_reply *push)
{
    const struct users *all = c->app;
    const uint64_t deleted_us = all->users[((struct visitor *)c)->user].deleted_us;

    if (strtoull(sim_reply_bytes(push, push->n - 1), NULL, 10) >= deleted_us) {
        sim_world_violation(c->apps->world, "revoked",
                            "a subscriber at node %u gets a message from after the deletion of its user at %.6f s",
                            c->node + 1, (double)deleted_us / 1e6);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void *start(struct apps *apps)
{
    static const struct app_client_ops operates = {
        .round = operate_cb, .reply = operated_cb, .think_us = 300000, .moves_ppm = 200000};
    static const struct app_client_ops visits = {
        .round = visit_cb, .reply = visited_cb, .push = push_cb, .think_us = 50000, .moves_ppm = 30000};
    struct users *all = apps_alloc(sizeof *all);

    all->apps = apps;
    all->name = "guest";
    add_user(all);
    app_client_start(&all->operator, apps, all, &operates);
    for (unsigned i = 0; i < CLIENTS; i++) {
        app_client_start(&all->visitors[i].client, apps, all, &visits);
    }
    return all;
}

static void check(void *state)
{
    const struct users *all = state;

    for (unsigned i = 0; i < CLIENTS; i++) {
        const struct visitor *v = &all->visitors[i];

        if (v->client.conn != NULL && !v->client.is_new && v->is_in && all->users[v->user].deleted_us != SIM_NEVER &&
            sim_cluster_is_member(all->apps->clusters, v->client.node)) {
            sim_world_violation(all->apps->world, "revoked",
                                "the deleted user %s%" PRIu64 " stays connected to node %u", all->name, v->user,
                                v->client.node + 1);
        }
    }
}

static void fini(void *state)
{
    free(((struct users *)state)->users);
}

const struct app app_users = {
    .name = "users",
    .doc = "users whose permissions change: no read or write succeeds without its permission, at any node",
    .share_ppm = 300000,
    .start = start,
    .check = check,
    .fini = fini,
};
