/* A disk that hangs blocks neither the caller of a write, nor libuv's thread pool. */
#include <check.h>
#include <errno.h>
#include <semaphore.h>
#include <string.h>

#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/io_thread.h"
#include "tests/unit/suite.h"

#define FOR_EVER_MS 60000u

static sem_t disk; /* each call waits for one post */
static char written[8];

static void setup(void)
{
    ck_assert_int_eq(sem_init(&disk, 0, 0), 0);
    memset(written, 0, sizeof written);
}

static bool write_cb(const char *dir, const char *name, const void *bytes, size_t len)
{
    (void)dir, (void)len;
    (void)sem_wait(&disk);
    written[strlen(written)] = *(const char *)bytes;
    errno = ENOSPC;
    return strcmp(name, "full") != 0;
}

START_TEST(writes_that_hang_go_on_in_order_and_their_failures_are_counted)
{
    int error;

    ck_assert_int_eq(disk_work_write(write_cb, "dir", "file", "a", 1), EINPROGRESS);
    ck_assert_int_eq(disk_work_write(write_cb, "dir", "full", "b", 1), EINPROGRESS);
    ck_assert_int_eq(disk_work_write(write_cb, "dir", "file", "c", 1), EINPROGRESS);
    ck_assert(!disk_work_drain(0));
    for (unsigned i = 0; i < 3; i++) {
        (void)sem_post(&disk);
    }
    ck_assert(disk_work_drain(FOR_EVER_MS));
    ck_assert_str_eq(written, "abc");
    ck_assert_uint_eq(disk_work_late_failures(&error), 1);
    ck_assert_int_eq(error, ENOSPC);
}
END_TEST

static int hang_cb(const void *arg)
{
    (void)arg;
    return sem_wait(&disk);
}

START_TEST(the_queue_of_a_thread_that_hangs_is_bounded)
{
    static struct io_thread thread = IO_THREAD_INIT;
    static const char arg[IO_THREAD_QUEUE_BYTES / 4];

    for (unsigned i = 0; i < 4; i++) {
        ck_assert_int_eq(io_thread_call(&thread, hang_cb, arg, sizeof arg, 0), EINPROGRESS);
    }
    ck_assert_int_eq(io_thread_call(&thread, hang_cb, arg, 1, 0), ENOBUFS);
    for (unsigned i = 0; i < 5; i++) {
        (void)sem_post(&disk);
    }
    ck_assert(io_thread_drain(&thread, FOR_EVER_MS));
    ck_assert_int_eq(io_thread_call(&thread, hang_cb, arg, 1, FOR_EVER_MS), 0);
}
END_TEST

#define WORKS 8u

static void hung_work_cb(uv_work_t *work)
{
    (void)work;
    (void)sem_wait(&disk);
}

static void count_cb(uv_work_t *work, int status)
{
    ck_assert_int_eq(status, 0);
    ++*(unsigned *)work->data;
}

static void release_all_cb(uv_work_t *work)
{
    (void)work;
    for (unsigned i = 0; i < WORKS; i++) {
        (void)sem_post(&disk);
    }
}

START_TEST(work_that_hangs_leaves_threads_for_other_work)
{
    unsigned done = 0;
    struct disk_work works[WORKS];
    uv_work_t other = {.data = &done};
    uv_loop_t loop;

    ck_assert_int_eq(uv_loop_init(&loop), 0);
    for (unsigned i = 0; i < WORKS; i++) {
        works[i].work.data = &done;
        disk_work_queue(&loop, &works[i], hung_work_cb, count_cb);
    }
    ck_assert_int_eq(uv_queue_work(&loop, &other, release_all_cb, count_cb), 0);
    ck_assert_int_eq(uv_run(&loop, UV_RUN_DEFAULT), 0);
    ck_assert_uint_eq(done, WORKS + 1);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("disk_work");
    TCase *cases = tcase_create("disk_work");

    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, setup, NULL);
    tcase_add_test(cases, writes_that_hang_go_on_in_order_and_their_failures_are_counted);
    tcase_add_test(cases, the_queue_of_a_thread_that_hangs_is_bounded);
    tcase_add_test(cases, work_that_hangs_leaves_threads_for_other_work);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
