#include "tests/sim/shards/mix.h"

#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "tests/sim/shards/sharded.h"

enum { WRITERS, READERS, HOARDERS, TRANSACTIONS, SEARCHERS, BACKLOGS, N_APPS };

static const struct app *const table[N_APPS] = {&app_writers,      &app_readers,           &app_hoarders,
                                                &app_transactions, &app_sharded_searchers, &app_backlogs};

void mix_start(struct sharded *s)
{
    const struct sim_options *options = &s->clusters[0].options;
    struct apps *apps = &s->apps;

    *apps = (struct apps){.clusters = s->clusters, .n_groups = s->n_groups, .world = &s->world};
    apps->random = sim_random_fork(&s->world.random, 520);
    for (unsigned i = 0; i < N_APPS; i++) {
        if (options->transactions  ? i == TRANSACTIONS || i == BACKLOGS
            : options->app != NULL ? i == SEARCHERS
                                   : sim_random_chance(&apps->random, table[i]->share_ppm)) {
            sim_world_log(&s->world, "application %s runs: %s", table[i]->name, table[i]->doc);
            apps->states[i] = table[i]->start(apps);
        }
    }
}

const void *mix_start_searchers(struct sharded *s)
{
    s->clusters[0].options.app = app_sharded_searchers.name;
    mix_start(s);
    return s->apps.states[SEARCHERS];
}

static bool are_answered(struct sharded *s, void *unused)
{
    const struct app_client *client = s->apps.clients;

    (void)unused;
    while (client != NULL && !app_client_waits(client)) {
        client = client->next;
    }
    return client == NULL;
}

void mix_finish(struct sharded *s)
{
    s->apps.stopped = true;
    (void)sharded_until(s, are_answered, NULL, "all applications have their replies");
    for (unsigned i = 0; i < N_APPS && !s->world.violated; i++) {
        if (s->apps.states[i] != NULL && table[i]->check != NULL) {
            table[i]->check(s->apps.states[i]);
        }
    }
}

void mix_fini(struct sharded *s)
{
    for (struct app_client *client = s->apps.clients; client != NULL; client = client->next) {
        app_client_fini(client);
    }
    for (unsigned i = 0; i < N_APPS; i++) {
        if (s->apps.states[i] != NULL && table[i]->fini != NULL) {
            table[i]->fini(s->apps.states[i]);
        }
        free(s->apps.states[i]);
    }
}

void mix_executed(struct sharded *s, const struct iovec *argv, unsigned argc)
{
    if (s->apps.states[TRANSACTIONS] != NULL) {
        transactions_executed(s->apps.states[TRANSACTIONS], argv, argc);
    }
    if (s->apps.states[WRITERS] != NULL) {
        writers_executed(s->apps.states[WRITERS], argv, argc);
    }
}

void mix_client_start(struct app_client *client, struct apps *apps, void *app, const struct app_client_ops *ops)
{
    app_client_start(client, apps, app, ops);
    client->shard = app_draw(client, sharded_of(apps->clusters)->n_shards);
}

void mix_leave_if_outside(struct app_client *client, const struct sim_reply *reply)
{
    if (reply != NULL && sim_reply_is_error(reply, ERROR_OUTSIDE)) {
        app_hang_up(client);
        client->shard = app_draw(client, sharded_of(client->apps->clusters)->n_shards);
    }
}

const char *mix_draw_tag(struct apps *apps)
{
    const struct tags *tags = &sharded_of(apps->clusters)->tags;

    return tags->of[sim_random_below(&apps->random, tags->n)].text;
}
