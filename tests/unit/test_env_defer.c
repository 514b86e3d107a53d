/* Writes of the production env that don't wake the loop (defer_writes). */
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <unistd.h>

#include "consensus/env/internal.h"
#include "tests/unit/env_uv_fixture.h"
#include "tests/unit/suite.h"

/* Did a thread wake the loop? */
static bool loop_is_woken(int timeout_ms)
{
    struct pollfd backend = {.fd = uv_backend_fd(&w.loop), .events = POLLIN};
    return poll(&backend, 1, timeout_ms) == 1;
}

/* Returns when the write has ended, before it is called back. */
static void write_deferred(struct op *op, struct env_file *file, void *buf)
{
    uv_run(&w.loop, UV_RUN_NOWAIT);
    w.env->ops->defer_writes(w.env, true);
    submit(op, (struct env_disk_req){.op = ENV_DISK_WRITE, .file = file, .buf = buf, .len = ENV_BLOCK});
    while (!atomic_load(&((struct env_uv *)w.env)->has_done)) {
        sched_yield();
    }
}

START_TEST(a_deferred_write_is_reported_with_the_next_event)
{
    struct env_file *file;
    uint8_t *buf = block_new(1, 1);
    struct op op;

    ck_assert_int_eq(w.env->ops->create(w.env, "a", ENV_BLOCK, &file), ENV_OK);
    write_deferred(&op, file, buf);
    const uint64_t ended_us = w.env->ops->now_us(w.env);
    ck_assert(!loop_is_woken(20));
    uv_run(&w.loop, UV_RUN_NOWAIT);
    ck_assert(op.done);
    ck_assert_uint_gt(op.req.ended_us, 0);
    ck_assert_uint_le(op.req.ended_us, ended_us);

    write_deferred(&op, file, buf);
    w.env->ops->defer_writes(w.env, false); /* it is awaited after all */
    ck_assert(!op.done);
    ck_assert(loop_is_woken(0));
    uv_run(&w.loop, UV_RUN_NOWAIT);
    ck_assert(op.done);
    w.env->ops->close(w.env, file);
    free(buf);
}
END_TEST

START_TEST(a_failed_write_is_never_deferred)
{
    struct env_file *file;
    uint8_t *buf = block_new(1, 1);
    struct op op;

    ck_assert_int_eq(w.env->ops->create(w.env, "a", ENV_BLOCK, &file), ENV_OK);
    const int read_only = open(w.dir, O_RDONLY);
    ck_assert_int_eq(dup2(read_only, file->fd), file->fd);
    close(read_only);
    write_deferred(&op, file, buf);
    ck_assert(loop_is_woken(-1));
    uv_run(&w.loop, UV_RUN_NOWAIT);
    ck_assert(op.done);
    ck_assert_int_ne(op.status, ENV_OK);
    w.env->ops->close(w.env, file);
    free(buf);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("env_defer");
    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, setup, teardown);
    tcase_add_test(cases, a_deferred_write_is_reported_with_the_next_event);
    tcase_add_test(cases, a_failed_write_is_never_deferred);
    Suite *suite = suite_create("env_defer");
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
