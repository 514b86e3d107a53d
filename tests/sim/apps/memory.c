/* Keeps the cluster near maxmemory: again and again the limit is set a little above or below what the dataset takes,
 * and a client writes large values. In some runs those are evicted. The other clients' checks show whether a write that
 * is refused for lack of memory is not executed. */
#include "tests/sim/apps/client.h"
#include "tests/sim/groups/process.h"

#define CHANGE_US 700000u

struct memory {
    struct app_client filler; /* first */
    struct sim_task change;
    enum store_policy policy;
};

/* `room` may be negative. With `is_on` false there is no limit. */
static void set_limits(struct memory *m, bool is_on, int64_t room)
{
    const struct apps *apps = m->filler.apps;

    for (unsigned group = 0; group < apps->n_groups; group++) {
        struct sim_cluster *cluster = &apps->clusters[group];
        const int64_t bytes = (int64_t)store_memory(cluster->witness.store) + room;

        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            if (cluster->nodes[i].state == SIM_NODE_UP) {
                const uint64_t limit = is_on && bytes > 0 ? (uint64_t)bytes : 0;
                executor_set_maxmemory(cluster->nodes[i].group->executor, limit, limit / 4, m->policy);
            }
        }
    }
}

static void change_cb(struct sim_task *task)
{
    struct memory *m = task->data;
    const bool is_on = app_draw(&m->filler, 3) > 0;
    const int64_t room = (int64_t)app_draw(&m->filler, 60000) - 4000;

    sim_world_log(m->filler.apps->world, "maxmemory is %s, %d bytes above the dataset", is_on ? "on" : "off",
                  (int)room);
    set_limits(m, is_on, room);
    sim_world_after(m->filler.apps->world, task, app_draw(&m->filler, 2 * CHANGE_US));
}

static void fill_cb(struct app_client *c)
{
    const char *prefix = apps_prefix(app_draw(c, c->apps->n_groups));
    const unsigned key = app_draw(c, 12);

    app_send(c, APP_IGNORED, 0, "SETRANGE %sfill%u %u x", prefix, key, app_draw(c, 8000));
    app_send(c, APP_IGNORED, 0, "PEXPIRE %sfill%u 1000", prefix, key);
}

static void *start(struct apps *apps)
{
    static const struct app_client_ops ops = {.round = fill_cb, .think_us = 80000, .moves_ppm = 100000};
    struct memory *m = apps_alloc(sizeof *m);

    app_client_start(&m->filler, apps, m, &ops);
    m->policy = app_draw(&m->filler, 2) == 0 ? STORE_VOLATILE_RANDOM : STORE_NOEVICTION;
    apps->clusters->workload.config.ttl_max_ms *= m->policy == STORE_NOEVICTION; /* such keys could go early */
    m->change = (struct sim_task){.data = m, .cb = change_cb};
    sim_world_after(apps->world, &m->change, CHANGE_US);
    return m;
}

static void stop(void *state)
{
    struct memory *m = state;

    sim_world_cancel(m->filler.apps->world, &m->change);
    set_limits(m, false, 0);
}

const struct app app_memory = {
    .name = "memory",
    .doc = "the dataset is near maxmemory; runs in some seeds beside any other application",
    .share_ppm = 250000,
    .start = start,
    .stop = stop,
};
