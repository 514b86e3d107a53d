/* Files that the command line reports as written survive a power cut. */
#include "cmd/lockstep/storage/durable.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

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

int main(void)
{
    Suite *suite = suite_create("durable");
    TCase *tcase = tcase_create("durable");

    tcase_add_checked_fixture(tcase, temp_dir_make, temp_dir_remove);
    tcase_add_loop_test(tcase, a_revocation_ends_with_a_sync_of_the_directory, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
