/* For tests of the production env: one on a loop and in a directory of its own, and requests to it. */
#ifndef LOCKSTEP_TESTS_UNIT_ENV_UV_FIXTURE_H
#define LOCKSTEP_TESTS_UNIT_ENV_UV_FIXTURE_H

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/env/uv.h"

struct world {
    char dir[64];
    uv_loop_t loop;
    struct env *env;
    char log[512];
    bool closed;
};

static struct world w;

static inline void log_cb(void *ctx, int level, const char *text)
{
    struct world *world = ctx;
    (void)level;
    snprintf(world->log, sizeof world->log, "%s", text);
}

static inline void closed_cb(void *ctx)
{
    ((struct world *)ctx)->closed = true;
}

static inline enum env_status try_open(const char *dir, const char **error)
{
    struct env_uv_config config = {.loop = &w.loop, .dir = dir, .log = log_cb, .ctx = &w};
    return env_uv_new(&config, &w.env, error);
}

static inline void reopen(void)
{
    const char *error;
    enum env_status status = try_open(w.dir, &error);
    ck_assert_msg(status == ENV_OK, "%s", error);
    w.closed = false;
}

static inline void close_env(void)
{
    env_uv_close(w.env, closed_cb, &w);
    w.env = NULL;
    uv_run(&w.loop, UV_RUN_DEFAULT);
    ck_assert(w.closed);
}

static inline void setup(void)
{
    memset(&w, 0, sizeof w);
    snprintf(w.dir, sizeof w.dir, "/tmp/test_env_uv.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(w.dir));
    ck_assert_int_eq(uv_loop_init(&w.loop), 0);
    reopen();
}

static inline void teardown(void)
{
    if (w.env != NULL) {
        close_env();
    }
    ck_assert_int_eq(uv_loop_close(&w.loop), 0); /* no handle is left */
    char command[128];
    snprintf(command, sizeof command, "rm -rf '%s'", w.dir);
    ck_assert_int_eq(system(command), 0);
}

struct op {
    struct env_disk_req req;
    bool done;
    enum env_status status;
    unsigned order;
};

static unsigned order_next;

static inline void op_cb(struct env_disk_req *req, enum env_status status)
{
    struct op *op = req->data;
    op->done = true;
    op->status = status;
    op->order = order_next++;
}

static inline void submit(struct op *op, struct env_disk_req req)
{
    memset(op, 0, sizeof *op);
    op->req = req;
    op->req.data = op;
    op->req.cb = op_cb;
    w.env->ops->submit(w.env, &op->req);
    ck_assert(!op->done); /* never from inside the call */
}

static inline enum env_status run(struct op *op, struct env_disk_req req)
{
    submit(op, req);
    while (!op->done) {
        uv_run(&w.loop, UV_RUN_ONCE);
    }
    return op->status;
}

static inline uint8_t *block_new(size_t n, int fill)
{
    uint8_t *buf = aligned_alloc(ENV_BLOCK, n * ENV_BLOCK);
    ck_assert_ptr_nonnull(buf);
    memset(buf, fill, n * ENV_BLOCK);
    return buf;
}

static inline struct env_file *create(const char *name, size_t blocks)
{
    struct op op;
    ck_assert_int_eq(run(&op, (struct env_disk_req){.op = ENV_DISK_CREATE, .name = name, .len = blocks * ENV_BLOCK}),
                     ENV_OK);
    return op.req.file;
}

#endif
