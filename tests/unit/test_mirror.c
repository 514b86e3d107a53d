/* Small files are restored from their mirrors, but never from an outdated one. */
#include "cmd/lockstepd/util/mirror.h"

#include <check.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/lockstepd/node/dir_claim.h"
#include "cmd/lockstepd/node/groups/lost/failures.h"
#include "cmd/lockstepd/node/small_files/check.h"
#include "cmd/lockstepd/node/small_files/damage.h"
#include "cmd/lockstepd/util/small_file.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

#define PATH_BYTES 160u
#define TEXT_BYTES 256u

static const char two_groups[] = "lockstep-groups 1\n1 eu\n3 us\nend\n";
static struct log *quiet;
static char folder[96];

static const char *path_of(const char *dir, const char *name)
{
    static char path[PATH_BYTES];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return path;
}

/* Without the mirror, as a disk or an older version does it. */
static void put(const char *dir, const char *name, const void *bytes, size_t len)
{
    const int fd = open(path_of(dir, name), O_WRONLY | O_CREAT | O_TRUNC, 0600);

    ck_assert_int_eq(write(fd, bytes, len), (ssize_t)len);
    ck_assert_int_eq(close(fd), 0);
}

static void put_text(const char *dir, const char *name, const char *text)
{
    put(dir, name, text, strlen(text));
}

static const char *text_of(const char *dir, const char *name)
{
    static char text[TEXT_BYTES];

    return small_file_read(dir, name, text, sizeof text) ? text : "(missing)";
}

static uint64_t damaged(void)
{
    const char *last;

    return small_files_damaged(&last);
}

/* These two return how many files they have found damaged. */
static uint64_t start(void)
{
    const uint64_t before = damaged();
    int lock_fd;

    ck_assert_int_eq(dir_claim(temp_dir, quiet, &lock_fd), START_OK);
    dir_release(lock_fd);
    return damaged() - before;
}

static uint64_t scrub(enum small_files_round round)
{
    const uint64_t before = damaged();
    struct small_files_check check = {.dir = temp_dir, .round = round};

    small_files_check(&check);
    ck_assert_int_eq(small_files_log(&check, quiet), 0);
    return damaged() - before;
}

static void setup(void)
{
    temp_dir_make();
    quiet = log_new("/dev/null", LOG_LEVEL_ERROR, 1);
    (void)snprintf(folder, sizeof folder, "%s/group-1", temp_dir);
    ck_assert_uint_eq(start(), 0);
}

static void teardown(void)
{
    log_free(quiet);
    temp_dir_remove();
}

START_TEST(each_file_is_restored_after_each_kind_of_damage)
{
    static const char zeros[5];
    const struct mirrored_file *file = &mirrored_files[_i];
    const char *dir = file->is_of_group ? folder : temp_dir, *last;
    const char *const bad[] = {"tdxt\n", zeros, "te"};
    const size_t lens[] = {5, sizeof zeros, 2};
    char expected[PATH_BYTES];

    ck_assert(small_file_write(dir, file->name, "text\n"));
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        put(dir, file->name, bad[i], lens[i]);
        ck_assert_uint_eq(start(), 1);
        ck_assert_str_eq(text_of(dir, file->name), "text\n");
    }
    (void)snprintf(expected, sizeof expected, "%s%s", file->is_of_group ? "group-1/" : "", file->name);
    (void)small_files_damaged(&last);
    ck_assert_str_eq(last, expected);
    ck_assert_int_eq(unlink(path_of(dir, file->name)), 0);
    ck_assert_uint_eq(start(), file->may_be_removed ? 0 : 1);
    ck_assert_str_eq(text_of(dir, file->name), file->may_be_removed ? "(missing)" : "text\n");
}
END_TEST

START_TEST(no_flipped_bit_of_a_mirror_reaches_the_file)
{
    char good[TEXT_BYTES], bad[TEXT_BYTES];

    ck_assert(small_file_write(temp_dir, "users", "text\n"));
    const size_t len = (size_t)snprintf(good, sizeof good, "%s", text_of(temp_dir, "mirror-users"));
    for (size_t i = 0; i < len; i++) {
        memcpy(bad, good, len);
        bad[i] = (char)(bad[i] ^ 1 << i % 7);
        put(temp_dir, "mirror-users", bad, len);
        ck_assert_uint_eq(scrub(SMALL_FILES_LATER), 1);
        ck_assert_str_eq(text_of(temp_dir, "users"), "text\n");
        ck_assert_str_eq(text_of(temp_dir, "mirror-users"), good);
    }
}
END_TEST

START_TEST(the_mirror_of_another_file_is_not_used)
{
    ck_assert(small_file_write(temp_dir, "users", "one\n") && small_file_write(temp_dir, "password", "two\n"));
    put_text(temp_dir, "mirror-users", text_of(temp_dir, "mirror-password"));
    ck_assert_uint_eq(start(), 1);
    ck_assert_str_eq(text_of(temp_dir, "users"), "one\n");
}
END_TEST

START_TEST(what_an_older_version_wrote_or_removed_counts)
{
    char holder[DATA_DIR_NAME_BYTES];

    ck_assert(small_file_write(folder, "nodes", "old\n") && small_file_write(temp_dir, "renewal", "order\n"));
    ck_assert_int_eq(close(data_dir_lock(temp_dir, DATA_DIR_WRITE, holder)), 0);
    put_text(folder, "nodes", "new\n");
    ck_assert_int_eq(unlink(path_of(temp_dir, "renewal")), 0);
    ck_assert_uint_eq(start() + start() + scrub(SMALL_FILES_FIRST), 0);
    ck_assert_str_eq(text_of(temp_dir, "renewal"), "(missing)");
    put_text(folder, "nodes", "bad\n");
    ck_assert_uint_eq(start(), 1);
    ck_assert_str_eq(text_of(folder, "nodes"), "new\n");
}
END_TEST

START_TEST(a_removed_file_stays_removed)
{
    ck_assert(small_file_write(temp_dir, "renewal", "order\n") && small_file_remove(temp_dir, "renewal"));
    ck_assert_uint_eq(start(), 0);
    ck_assert(!small_file_exists(temp_dir, "renewal"));
}
END_TEST

/* The start may refuse such a file, and the operator then removes or replaces it. */
START_TEST(a_start_makes_no_mirror)
{
    put_text(temp_dir, "spare-id", "bad\n");
    ck_assert_uint_eq(start(), 0);
    put_text(temp_dir, "spare-id", "7\n");
    ck_assert_uint_eq(start(), 0);
    ck_assert_str_eq(text_of(temp_dir, "spare-id"), "7\n");
}
END_TEST

START_TEST(a_write_that_gets_no_mirror_is_not_undone)
{
    ck_assert(small_file_write(temp_dir, "users", "old\n"));
    ck_assert_int_eq(mkdir(path_of(temp_dir, "mirror-users.new"), 0700), 0);
    ck_assert(small_file_write(temp_dir, "users", "new\n"));
    ck_assert_uint_eq(start() + scrub(SMALL_FILES_LATER), 0);
    ck_assert_str_eq(text_of(temp_dir, "users"), "new\n");
}
END_TEST

START_TEST(a_file_that_cant_be_restored_stops_the_start)
{
    int lock_fd;

    ck_assert(small_file_write(temp_dir, "users", "text\n"));
    put_text(temp_dir, "users", "tdxt\n");
    ck_assert_int_eq(mkdir(path_of(temp_dir, "users.new"), 0700), 0);
    ck_assert_int_eq(dir_claim(temp_dir, quiet, &lock_fd), START_IO);
    dir_release(lock_fd);
}
END_TEST

static void edit_groups(const char *text, time_t modified_s)
{
    const struct timespec times[2] = {{.tv_sec = modified_s}, {.tv_sec = modified_s}};

    put_text(temp_dir, "groups", text);
    ck_assert_int_eq(utimensat(AT_FDCWD, path_of(temp_dir, "groups"), times, 0), 0);
}

START_TEST(an_operator_may_give_a_group_another_folder)
{
    static const char edited[] = "lockstep-groups 1\n1 eu\n2 us\nend\n";
    const time_t later_s = time(NULL) + 10;

    ck_assert(small_file_write(temp_dir, "groups", two_groups));
    edit_groups(edited, later_s); /* no such folder */
    ck_assert_uint_eq(start(), 1);
    ck_assert_int_eq(mkdir(path_of(temp_dir, "group-2"), 0700), 0);
    edit_groups(edited, 1); /* a flipped bit does not change the time */
    ck_assert_uint_eq(start(), 1);
    edit_groups("lockstep-groups 1\n1 eu\n2 ur\nend\n", later_s);
    ck_assert_uint_eq(start(), 1);
    ck_assert_str_eq(text_of(temp_dir, "groups"), two_groups);
    edit_groups(edited, later_s);
    ck_assert_uint_eq(start() + start(), 0);
    ck_assert_str_eq(text_of(temp_dir, "groups"), edited);
}
END_TEST

START_TEST(a_newer_mirror_is_no_damage)
{
    static const char rest[] = "lockstep-mirror 2 users\nother\n";
    char text[TEXT_BYTES];

    ck_assert(small_file_write(temp_dir, "users", "text\n"));
    (void)snprintf(text, sizeof text, "%016" PRIx64 " %s", (uint64_t)XXH3_64bits(rest, sizeof rest - 1), rest);
    put_text(temp_dir, "mirror-users", text);
    ck_assert_uint_eq(start(), 0);
    ck_assert_str_eq(text_of(temp_dir, "users"), "text\n");
    ck_assert(!small_file_exists(temp_dir, "mirror-users"));
}
END_TEST

/* As in the directory of a waiting spare. */
START_TEST(a_damaged_mark_without_a_group_is_not_taken_for_old_data)
{
    put_text(temp_dir, "state", "bad");
    ck_assert_uint_eq(start(), 1);
    ck_assert(data_dir_is_marked(temp_dir));
    ck_assert(!small_file_exists(temp_dir, "group-1"));
}
END_TEST

START_TEST(a_removed_lock_is_taken_again)
{
    char holder[DATA_DIR_NAME_BYTES];

    ck_assert_int_eq(unlink(path_of(temp_dir, "lock")), 0);
    ck_assert_uint_eq(scrub(SMALL_FILES_LATER), 1);
    ck_assert_int_eq(data_dir_lock(temp_dir, DATA_DIR_WRITE, holder), -1);
    ck_assert_int_eq(errno, EWOULDBLOCK);
}
END_TEST

START_TEST(no_flipped_bit_makes_a_node_give_up_a_group)
{
    struct failures f;
    struct failures_record good;

    ck_assert(failures_open(&f, temp_dir));
    failures_add(&f);
    good = f.record;
    for (unsigned bit = 0; bit < 8 * sizeof good; bit++) {
        struct failures_record bad = good;
        ((unsigned char *)&bad)[bit / 8] ^= (unsigned char)(1u << bit % 8);
        put(temp_dir, "failures", &bad, sizeof bad);
        (void)failures_open(&f, temp_dir);
        ck_assert_uint_lt(failures_count(&f), FAILURES_MAX);
        ck_assert_uint_eq(failures_unreadable_s(&f), 0);
    }
    put(temp_dir, "failures", &good, offsetof(struct failures_record, check)); /* as older versions write it */
    ck_assert(failures_open(&f, temp_dir));
    ck_assert_uint_eq(failures_count(&f), 1);
    failures_close(&f);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mirror");
    TCase *tc = tcase_create("all");

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, each_file_is_restored_after_each_kind_of_damage, 0, (int)MIRRORED_FILES);
    tcase_add_test(tc, no_flipped_bit_of_a_mirror_reaches_the_file);
    tcase_add_test(tc, the_mirror_of_another_file_is_not_used);
    tcase_add_test(tc, what_an_older_version_wrote_or_removed_counts);
    tcase_add_test(tc, a_removed_file_stays_removed);
    tcase_add_test(tc, a_start_makes_no_mirror);
    tcase_add_test(tc, a_write_that_gets_no_mirror_is_not_undone);
    tcase_add_test(tc, a_file_that_cant_be_restored_stops_the_start);
    tcase_add_test(tc, an_operator_may_give_a_group_another_folder);
    tcase_add_test(tc, a_newer_mirror_is_no_damage);
    tcase_add_test(tc, a_damaged_mark_without_a_group_is_not_taken_for_old_data);
    tcase_add_test(tc, a_removed_lock_is_taken_again);
    tcase_add_test(tc, no_flipped_bit_makes_a_node_give_up_a_group);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
