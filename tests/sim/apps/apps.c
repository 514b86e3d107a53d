#include "tests/sim/apps/apps.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/apps/client.h"
#include "tests/sim/sim_command.h"

/* Generous bounds: they catch a request that is stuck. */
#define REPLY_US 40000000u
#define CONVERGE_US 20000000u
#define DELIVER_US 20000u /* from a node to its client */

extern const struct app app_pipelines, app_blockers, app_channels, app_caches, app_users, app_dialogs, app_memory,
    app_lifetimes, app_searchers, app_backlogs;

static const struct app *const table[] = {&app_pipelines, &app_blockers, &app_channels,  &app_caches,    &app_users,
                                          &app_dialogs,   &app_memory,   &app_lifetimes, &app_searchers, &app_backlogs};

static_assert(sizeof table / sizeof table[0] <= APPS_MAX, "each has a place for its state");

const struct app *app_at(unsigned i)
{
    return i < sizeof table / sizeof table[0] ? table[i] : NULL;
}

const struct app *app_find(const char *name)
{
    unsigned i = 0;

    while (app_at(i) != NULL && strcmp(app_at(i)->name, name) != 0) {
        i++;
    }
    return app_at(i);
}

void apps_start(struct apps *apps, struct sim_cluster *clusters, unsigned n_groups, const char *only)
{
    const struct app *app;

    *apps = (struct apps){.clusters = clusters, .n_groups = n_groups, .world = clusters->world};
    apps->random = sim_random_fork(&apps->world->random, 500);
    for (unsigned i = 0; (app = app_at(i)) != NULL; i++) {
        const bool is_drawn = sim_random_chance(&apps->random, app->share_ppm);

        if (only == NULL ? is_drawn : app == app_find(only) || (app == &app_memory && is_drawn)) {
            sim_world_log(apps->world, "application %s runs", app->name);
            apps->states[i] = app->start(apps);
        }
    }
}

void apps_stop(struct apps *apps)
{
    apps->stopped = true;
    for (unsigned i = 0; i < APPS_MAX; i++) {
        if (apps->states[i] != NULL && app_at(i)->stop != NULL) {
            app_at(i)->stop(apps->states[i]);
        }
    }
}

/* A node that was removed while it was down may never find a leader. A command without a timeout then waits for ever.
 */
static bool must_be_answered(const struct app_client *client)
{
    return app_client_waits(client) && (strstr(client->requests[client->n_answered].text, "BLOCK 0") == NULL ||
                                        sim_cluster_is_member(client->apps->clusters, client->node));
}

/* NULL: all requests have their replies. */
static const struct app_client *find_waiting(const struct apps *apps)
{
    const struct app_client *client = apps->clients;

    while (client != NULL && !must_be_answered(client)) {
        client = client->next;
    }
    return client;
}

static bool are_answered(struct sim_cluster *cluster, void *apps)
{
    (void)cluster;
    return find_waiting(apps) == NULL;
}

void apps_check(struct apps *apps)
{
    if (apps->clients == NULL) {
        return;
    }
    if (!sim_cluster_run_until(apps->clusters, are_answered, apps, REPLY_US) && !apps->world->violated) {
        app_client_report_stuck(find_waiting(apps));
    }
    for (unsigned i = 0; i < apps->n_groups; i++) {
        sim_cluster_expect(&apps->clusters[i], sim_cluster_is_converged, NULL, CONVERGE_US, "convergence",
                           "all nodes are equal after the last reply");
    }
    sim_cluster_run(apps->clusters, DELIVER_US);
    for (unsigned i = 0; i < APPS_MAX && !apps->world->violated; i++) {
        if (apps->states[i] != NULL && app_at(i)->check != NULL) {
            app_at(i)->check(apps->states[i]);
        }
    }
}

void apps_fini(struct apps *apps)
{
    for (struct app_client *client = apps->clients; client != NULL; client = client->next) {
        app_client_fini(client);
    }
    for (unsigned i = 0; i < APPS_MAX; i++) {
        if (apps->states[i] != NULL && app_at(i)->fini != NULL) {
            app_at(i)->fini(apps->states[i]);
        }
        free(apps->states[i]);
    }
}

const char *apps_prefix(unsigned group)
{
    static const char *const prefixes[] = {"", "b:", "c:"};

    assert(group < sizeof prefixes / sizeof prefixes[0]);
    return prefixes[group];
}

void apps_read(struct store *store, const char *line, struct sim_reply *reply)
{
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);

    sim_reply_reset(reply);
    sim_command_read(store, argv, argc, reply);
}

void *apps_alloc(size_t bytes)
{
    void *memory = calloc(1, bytes);

    assert(memory != NULL);
    return memory;
}

void *apps_grow(void *items, size_t n, size_t item_bytes)
{
    if ((n & (n - 1)) == 0) { /* the room doubles at each power of two */
        items = realloc(items, (n == 0 ? 1 : 2 * n) * item_bytes);
        assert(items != NULL);
    }
    return items;
}
