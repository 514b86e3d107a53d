/* Writing a node's data directory beside old files: whichever step fails or is interrupted, also while an earlier run
 * is undone, no node starts on half of the files, and none of the old ones is lost. */
#include "cmd/lockstep/files/restore/target_dir.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/files/restored_dir.h"
#include "consensus/env/data_dir.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

/* --- The system calls that change a directory: one of them fails, or ends the process --- */

enum trouble { TROUBLE_NONE, TROUBLE_FAIL, TROUBLE_KILL };
enum outcome { DONE, FAILED, KILLED, UNTROUBLED };

static enum trouble trouble;
static int calls_left; /* until the trouble */

static bool fails(void)
{
    if (trouble == TROUBLE_NONE || calls_left-- != 0) {
        return false;
    }
    if (trouble == TROUBLE_KILL) {
        _exit(KILLED);
    }
    errno = EIO;
    return true;
}

/* The linker puts these in the place of the real functions (--wrap). */
int __real_renameat(int from_fd, const char *from, int to_fd, const char *to);
int __real_mkdirat(int fd, const char *path, mode_t mode);
int __real_unlinkat(int fd, const char *path, int flags);
int __wrap_renameat(int from_fd, const char *from, int to_fd, const char *to);
int __wrap_mkdirat(int fd, const char *path, mode_t mode);
int __wrap_unlinkat(int fd, const char *path, int flags);
int __wrap_fsync(int fd);

int __wrap_renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    return fails() ? -1 : __real_renameat(from_fd, from, to_fd, to);
}

int __wrap_mkdirat(int fd, const char *path, mode_t mode)
{
    return fails() ? -1 : __real_mkdirat(fd, path, mode);
}

int __wrap_unlinkat(int fd, const char *path, int flags)
{
    return fails() ? -1 : __real_unlinkat(fd, path, flags);
}

int __wrap_fsync(int fd)
{
    (void)fd;
    return fails() ? -1 : 0;
}

/* --- Files --- */

/* A name that ends with a slash is a folder. */
static const char *const no_files[] = {NULL};
static const char *const with_groups[] = {"group-1/", "group-1/wal-00000001", "group-3/", "group-3/state",
                                          "groups",   "mirror-groups",        "state",    NULL};
static const char *const without_groups[] = {"state", "wal-00000001", "nodes", NULL}; /* of an older version */
static const char *const *const old_files[] = {no_files, with_groups, without_groups};
static const char *const new_files[] = {"groups", "group-1/state", "group-2/", "group-2/state", NULL};
static const char *const other_files[] = {"lost+found/", "lockstep.conf", NULL};

static char dir[] = "volume";

static bool is_folder(const char *name)
{
    return name[strlen(name) - 1] == '/';
}

/* Each file holds `origin`, three letters that say where it comes from. */
static bool create(const char *const *names, const char *origin)
{
    char path[128];

    for (; *names != NULL; names++) {
        (void)snprintf(path, sizeof path, "%s/%s", dir, *names);
        const int fd = is_folder(path) || fails() ? -1 : open(path, O_WRONLY | O_CREAT | O_EXCL, 0600);
        if (is_folder(path) ? mkdir(path, 0700) != 0 : fd < 0 || write(fd, origin, 3) != 3 || close(fd) != 0) {
            return false;
        }
    }
    return true;
}

static bool has(const char *folder, const char *const *names, const char *origin)
{
    char path[128], text[3];
    bool has_all = true;

    for (; *names != NULL && has_all; names++) {
        (void)snprintf(path, sizeof path, "%s/%s/%s", dir, folder, *names);
        const int fd = open(path, O_RDONLY);
        has_all = fd >= 0 && (is_folder(path) || (read(fd, text, 3) == 3 && memcmp(text, origin, 3) == 0));
        (void)close(fd);
    }
    return has_all;
}

static unsigned n_entries;

static int count_cb(const char *path, const struct stat *st, int type, struct FTW *place)
{
    (void)st;
    (void)type;
    n_entries += place->level > 0 && strcmp(path + place->base, "lock") != 0;
    return 0;
}

static unsigned length(const char *const *names)
{
    unsigned n = 0;

    while (names[n] != NULL) {
        n++;
    }
    return n;
}

/* Has the directory the other files, and this many more? */
static bool has_only(unsigned n)
{
    n_entries = 0;
    return nftw(dir, count_cb, 8, FTW_PHYS) == 0 && n_entries == n + length(other_files) &&
           has(".", other_files, "own");
}

/* Without old files the marker must stay. */
static bool is_as_before(const char *const *old)
{
    const bool was_empty = old[0] == NULL;

    return has(".", old, "old") && has_only(length(old) + was_empty) && restored_dir_is_unfinished(dir) == was_empty;
}

/* Beside the files of the lists there are the mark, the first group's folder, and the folder with the old files. */
static bool is_complete(const char *const *old)
{
    return has(".", new_files, "new") && data_dir_is_marked(dir) && has("old-1", old, "old") &&
           has_only(length(new_files) + 2 + length(old) + (old[0] != NULL));
}

static int remove_cb(const char *path, const struct stat *st, int type, struct FTW *place)
{
    (void)st;
    (void)type;
    (void)place;
    return remove(path);
}

static void reset(const char *const *old)
{
    ck_assert_int_eq(chdir(temp_dir), 0);
    (void)nftw(dir, remove_cb, 8, FTW_PHYS | FTW_DEPTH);
    ck_assert(mkdir(dir, 0700) == 0 && create(old, "old") && create(other_files, "own"));
}

/* --- Runs --- */

static bool fill_cb(void *ctx, const char *path, char error[TARGET_DIR_ERROR_MAX])
{
    (void)ctx;
    (void)path;
    (void)snprintf(error, TARGET_DIR_ERROR_MAX, "no room");
    return create(new_files, "new");
}

/* In a process of its own. Without `writes`, it only undoes an interrupted run. */
static enum outcome run(bool writes, enum trouble kind, int calls)
{
    struct target_dir target = {.path = dir, .set_aside = true};
    char error[TARGET_DIR_ERROR_MAX];
    const pid_t child = fork();
    int status;

    if (child == 0) {
        (void)close(STDERR_FILENO);
        (void)open("/dev/null", O_WRONLY);
        trouble = kind;
        calls_left = calls;
        const bool ok =
            target_dir_prepare(&target, error) && (!writes || target_dir_write(&target, fill_cb, NULL, error));
        _exit(!ok ? FAILED : kind != TROUBLE_NONE && calls_left >= 0 ? UNTROUBLED : DONE);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(WIFEXITED(status));
    return (enum outcome)WEXITSTATUS(status);
}

static void assert_can_be_repeated(const char *const *old)
{
    if (is_complete(old)) {
        ck_assert(!restored_dir_is_unfinished(dir));
        return;
    }
    ck_assert(restored_dir_is_unfinished(dir) || is_as_before(old));
    ck_assert_int_eq(run(false, TROUBLE_NONE, 0), DONE);
    ck_assert(is_as_before(old));
    ck_assert_int_eq(run(true, TROUBLE_NONE, 0), DONE);
    ck_assert(is_complete(old));
}

START_TEST(a_failure_leaves_the_old_files_or_all_new_ones)
{
    const char *const *old = old_files[_i];
    enum outcome outcome;
    int calls = 0;

    while (reset(old), (outcome = run(true, TROUBLE_FAIL, calls)) != UNTROUBLED) {
        ck_assert_msg(outcome == FAILED, "the failure of call %d is not reported", calls);
        ck_assert_msg(is_as_before(old) || is_complete(old), "after the failure of call %d", calls);
        calls++;
    }
    ck_assert_int_gt(calls, 10);
    ck_assert(is_complete(old));
}
END_TEST

START_TEST(a_run_and_its_undoing_may_be_interrupted_at_any_step)
{
    const char *const *old = old_files[_i];
    unsigned n_undoings = 0;

    for (int first = 0; reset(old), run(true, TROUBLE_KILL, first) == KILLED; first++) {
        assert_can_be_repeated(old);
        for (int second = 0;
             reset(old), run(true, TROUBLE_KILL, first) == KILLED && run(false, TROUBLE_KILL, second) == KILLED;
             second++) {
            assert_can_be_repeated(old);
            n_undoings++;
        }
    }
    ck_assert(is_complete(old));
    ck_assert_uint_gt(n_undoings, 50);
}
END_TEST

START_TEST(an_undoing_that_fails_loses_nothing)
{
    static const char *const in_the_way[] = {"groups", NULL};
    int calls = 0;

    do {
        reset(with_groups);
        ck_assert_int_eq(run(true, TROUBLE_KILL, calls++), KILLED);
    } while (!has("old-1", in_the_way, "old"));
    ck_assert(create(in_the_way, "own"));
    ck_assert_int_eq(run(true, TROUBLE_NONE, 0), FAILED);
    ck_assert(restored_dir_is_unfinished(dir));
    ck_assert(has(".", in_the_way, "own") && has("old-1", in_the_way, "old"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("target_dir");
    TCase *tc = tcase_create("target_dir");
    const int n = (int)(sizeof old_files / sizeof old_files[0]);

    suite_add_tcase(suite, tc);
    tcase_set_timeout(tc, 120);
    tcase_add_checked_fixture(tc, temp_dir_make, temp_dir_remove);
    tcase_add_loop_test(tc, a_failure_leaves_the_old_files_or_all_new_ones, 0, n);
    tcase_add_loop_test(tc, a_run_and_its_undoing_may_be_interrupted_at_any_step, 0, n);
    tcase_add_test(tc, an_undoing_that_fails_loses_nothing);
    return suite_run(suite);
}
