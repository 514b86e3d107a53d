/* Parallel writes of the production env (open_lanes). The tests set `direct`, so any file system will do. */
#include <sys/syscall.h>
#include <unistd.h>

#include "consensus/env/internal.h"
#include "tests/unit/env_uv_fixture.h"
#include "tests/unit/suite.h"

static pthread_barrier_t *_Atomic meeting;

/* Replaces the C library's. */
ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    if (meeting != NULL) {
        pthread_barrier_wait(meeting);
    }
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}

START_TEST(buffered_files_get_no_lanes)
{
    ((struct env_uv *)w.env)->direct = false;
    ck_assert_ptr_null(w.env->ops->open_lanes(w.env));
    ck_assert_uint_eq(((struct env_uv *)w.env)->n_threads, DISK_CLASSES);
}
END_TEST

START_TEST(all_lanes_write_at_once)
{
    static pthread_barrier_t barrier;
    struct env_file *file = create("a", ENV_WRITE_LANES);
    uint8_t *buf = block_new(1, 1);
    struct op ops[ENV_WRITE_LANES];

    ((struct env_uv *)w.env)->direct = true;
    ck_assert_ptr_nonnull(w.env->ops->open_lanes(w.env));
    pthread_barrier_init(&barrier, NULL, ENV_WRITE_LANES + 1);
    meeting = &barrier;
    for (unsigned i = 0; i < ENV_WRITE_LANES; i++) {
        submit(
            &ops[i],
            (struct env_disk_req){
                .op = ENV_DISK_WRITE, .lane = i, .file = file, .offset = i * ENV_BLOCK, .buf = buf, .len = ENV_BLOCK});
    }
    pthread_barrier_wait(&barrier);
    meeting = NULL;
    w.env->ops->close(w.env, file);
    close_env(); /* waits for all lanes */
    for (unsigned i = 0; i < ENV_WRITE_LANES; i++) {
        ck_assert(ops[i].done);
        ck_assert_int_eq(ops[i].status, ENV_OK);
    }
    free(buf);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("env_lanes");
    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, setup, teardown);
    tcase_add_test(cases, buffered_files_get_no_lanes);
    tcase_add_test(cases, all_lanes_write_at_once);
    Suite *suite = suite_create("env_lanes");
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
