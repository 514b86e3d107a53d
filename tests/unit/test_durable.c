/* Files that the command line reports as written survive a power cut. */
#include "cmd/files/durable.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/staged_file.h"
#include "cmd/lockstep/cluster/feed_positions.h"
#include "tests/unit/suite.h"
#include "tests/unit/tls_files.h"

static bool was_directory; /* what the last sync was for */
static int directory_error;

/* Takes the place of the C library's function. */
int fsync(int fd)
{
    struct stat status;

    ck_assert_int_eq(fstat(fd, &status), 0);
    was_directory = S_ISDIR(status.st_mode);
    errno = was_directory ? directory_error : 0;
    return errno == 0 ? 0 : -1;
}

START_TEST(a_revocation_ends_with_a_sync_of_the_directory)
{
    char error[AUTHORITY_ERROR_MAX];

    ck_assert(authority_init(temp_dir, error));
    issue(temp_dir, "app", 1);
    directory_error = _i == 0 ? 0 : EIO;
    was_directory = false;
    const struct files files = files_of(temp_dir, "app");
    ck_assert(authority_revoke(temp_dir, files.cert, error) == (directory_error == 0));
    ck_assert(was_directory);
    directory_error = 0;
}
END_TEST

START_TEST(saving_a_feed_position_ends_with_a_sync_of_the_directory)
{
    static struct feed_positions positions;
    char path[STAGED_FILE_PATH_BYTES];

    (void)snprintf(path, sizeof path, "%s/position", temp_dir);
    feed_positions_init(&positions, "7-0");
    was_directory = false;
    ck_assert(feed_positions_save(&positions, path));
    ck_assert(was_directory);
}
END_TEST

START_TEST(an_incomplete_staged_file_replaces_nothing)
{
    char path[STAGED_FILE_PATH_BYTES];
    struct staged_file file;
    struct stat status;

    (void)snprintf(path, sizeof path, "%s/file", temp_dir);
    ck_assert(staged_file_replace(temp_dir, "file", "old", 3));
    ck_assert(staged_file_open(&file, path, ".part", 0600));
    ck_assert_int_ge(fputs("longer", file.out), 0);
    errno = ENOSPC;
    ck_assert(!staged_file_finish(&file, false));
    ck_assert_int_eq(errno, ENOSPC);
    ck_assert_int_ne(access(file.temporary, F_OK), 0);
    ck_assert_int_eq(stat(path, &status), 0);
    ck_assert_int_eq(status.st_size, 3);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("durable");
    TCase *tcase = tcase_create("durable");

    tcase_add_checked_fixture(tcase, temp_dir_make, temp_dir_remove);
    tcase_add_loop_test(tcase, a_revocation_ends_with_a_sync_of_the_directory, 0, 2);
    tcase_add_test(tcase, saving_a_feed_position_ends_with_a_sync_of_the_directory);
    tcase_add_test(tcase, an_incomplete_staged_file_replaces_nothing);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
