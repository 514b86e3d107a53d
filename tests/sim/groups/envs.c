#include "tests/sim/groups/envs.h"

#include <assert.h>
#include <stdlib.h>

#include "cmd/files/file_env.h"
#include "consensus/env/uv.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/groups/system.h"

/* --- Of running groups -------------------------------------------------------------------------------------------- */

struct sim_node *envs_node(const struct env *env)
{
    return (struct sim_node *)(uintptr_t)((const char *)env - offsetof(struct sim_node, env));
}

/* knob_taps.c has mounted the folder. */
enum env_status env_uv_new(const struct env_uv_config *config, struct env **env, const char **error)
{
    struct sim_node *node = folders_disk(config->dir)->ctx;

    (void)error;
    sim_node_open(node, &(struct sim_env_owner){.ctx = config->ctx, .send = config->send, .log = config->log});
    *env = &node->env.env;
    return ENV_OK;
}

bool env_uv_read_failed(const struct env *env)
{
    (void)env;
    return false;
}

void env_uv_close(struct env *env, void (*closed)(void *ctx), void *ctx)
{
    struct sim_node *node = envs_node(env);

    node->group->real = NULL;
    node->group->executor = NULL;
    sim_node_close(node);
    closed(ctx);
}

/* --- Blocking: such an env works on a copy of the disk, in a world of its own ------------------------------------- */

struct offline {
    struct sim_env env; /* first */
    struct sim_world world;
    struct sim_clock clock;
    struct sim_disk disk;
    struct sim_disk *target; /* gets the files at the end; NULL: they are dropped */
    struct folders *folders; /* that `target` belongs to; NULL: none */
};

static void completed_cb(void *ctx, struct env_disk_req *req, enum env_status status)
{
    (void)ctx;
    req->cb(req, status);
}

static bool timer_cb(void *ctx, struct env_timer *timer, uint64_t *until_us)
{
    (void)ctx;
    *until_us = 0;
    timer->cb(timer);
    return true;
}

static void log_cb(void *ctx, int level, const char *text)
{
    sim_world_log(ctx, "offline %c %s", "EWID"[level & 3], text);
}

static struct offline *offline_new(struct sim_disk *of)
{
    const struct sim_env_owner owner = {.ctx = of->world, .timer = timer_cb, .log = log_cb};
    struct offline *o = calloc(1, sizeof *o);

    assert(o != NULL);
    sim_world_init(&o->world, of->world->events, false);
    sim_clock_init(&o->clock, 0, 0);
    sim_disk_init(&o->disk, &o->world, o->world.random, of->capacity_bytes, completed_cb, NULL);
    sim_disk_copy(&o->disk, of);
    sim_env_init(&o->env, &o->world, &o->disk, &o->clock, o->world.random, 0, &owner);
    return o;
}

struct env *envs_on_disk(struct sim_disk *disk)
{
    struct offline *o = offline_new(disk);

    o->target = disk;
    return &o->env.env;
}

struct env *file_env_new(const struct file_env_config *config, char error[FILE_ENV_ERROR_MAX])
{
    struct offline *o = offline_new(folders_disk(config->dir));

    error[0] = '\0';
    o->target = config->mode == FILE_ENV_WRITE ? folders_disk(config->dir) : NULL;
    o->folders = &system_process_at(config->dir)->folders;
    return &o->env.env;
}

bool file_env_run_one(struct env *env)
{
    struct sim_world *world = &((struct offline *)(void *)env)->world;

    return sim_world_step(world, world->now_us + 10000000);
}

void file_env_free(struct env *env)
{
    struct offline *o = (struct offline *)(void *)env;

    if (env == NULL) {
        return;
    }
    while (file_env_run_one(env)) {
    }
    if (o->target != NULL && (o->folders == NULL || folders_may_change(o->folders))) {
        sim_disk_copy(o->target, &o->disk);
    }
    sim_env_fini(&o->env);
    sim_disk_fini(&o->disk);
    sim_world_fini(&o->world);
    free(o);
}
