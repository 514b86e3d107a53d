/* How the production env syncs the zeros of a new file. The linker puts a slow disk and a clock in front of it. */
#include <check.h>
#include <errno.h>
#include <stdatomic.h>
#include <unistd.h>

#include "tests/unit/env_uv_fixture.h"
#include "tests/unit/suite.h"

#define PIECES 4u
#define BLOCKS ((size_t)PIECES * 256 * 1024 / ENV_BLOCK)
#define SYNC_NS ((uint64_t)3600 * 1000000000) /* so long that real time does not count */

static _Atomic uint64_t ahead_ns;
static atomic_uint syncs, failing_sync;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
int __real_fdatasync(int fd);
int __wrap_fdatasync(int fd);
uint64_t __real_uv_hrtime(void);
uint64_t __wrap_uv_hrtime(void);

int __wrap_fdatasync(int fd)
{
    ahead_ns += SYNC_NS;
    if (++syncs == failing_sync) {
        errno = EIO;
        return -1;
    }
    return __real_fdatasync(fd);
}

uint64_t __wrap_uv_hrtime(void)
{
    return __real_uv_hrtime() + ahead_ns;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static unsigned syncs_to_create(const char *name)
{
    syncs = 0;
    w.env->ops->close(w.env, create(name, BLOCKS));
    return syncs;
}

START_TEST(zeros_are_synced_in_pieces_unless_files_follow_too_fast)
{
    ck_assert_uint_eq(syncs_to_create("first"), PIECES);
    ck_assert_uint_eq(syncs_to_create("at once"), 0);
    ahead_ns += (2 * PIECES - 1) * SYNC_NS;
    ck_assert_uint_eq(syncs_to_create("a little too soon"), 0);
    ahead_ns += (2 * PIECES + 1) * SYNC_NS;
    ck_assert_uint_eq(syncs_to_create("late enough"), PIECES);
}
END_TEST

/* Linux reports a failed write once: the sync at the end would succeed. */
START_TEST(a_failed_sync_of_a_piece_leaves_no_file)
{
    struct op op;
    char path[128];

    syncs = 0;
    failing_sync = 2;
    ck_assert_int_eq(run(&op, (struct env_disk_req){.op = ENV_DISK_CREATE, .name = "a", .len = BLOCKS * ENV_BLOCK}),
                     ENV_IO);
    failing_sync = 0;
    ck_assert_uint_eq(syncs, 2);
    (void)snprintf(path, sizeof path, "%s/a", w.dir);
    ck_assert_int_ne(access(path, F_OK), 0);
    (void)snprintf(path, sizeof path, "%s/a.tmp", w.dir);
    ck_assert_int_ne(access(path, F_OK), 0);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("env_zeros");
    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, setup, teardown);
    tcase_add_test(cases, zeros_are_synced_in_pieces_unless_files_follow_too_fast);
    tcase_add_test(cases, a_failed_sync_of_a_piece_leaves_no_file);
    Suite *suite = suite_create("env_zeros");
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
