/* How often a group has ended the process. */
#include "cmd/lockstepd/node/groups/lost/failures.h"

#include <check.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

static uint32_t count(void)
{
    struct failures f;
    failures_open(&f, temp_dir);
    const uint32_t n = failures_count(&f);
    failures_close(&f);
    return n;
}

/* A process of its own crashes in the group's work, or after it. Nobody wants its core file. */
static void crash(int number, bool at_work)
{
    const struct rlimit none = {.rlim_cur = 0, .rlim_max = 0};
    int status;
    const pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        struct failures f;
        (void)setrlimit(RLIMIT_CORE, &none);
        (void)signal(number, SIG_DFL);
        failures_watch();
        failures_open(&f, temp_dir);
        failures_blame(&f);
        if (!at_work) {
            failures_blame(NULL);
        }
        (void)raise(number);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert(WIFSIGNALED(status));
    ck_assert_int_eq(WTERMSIG(status), number);
}

START_TEST(crashes_in_the_groups_work_count)
{
    static const int signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT};
    for (uint32_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        crash(signals[i], true);
        ck_assert_uint_eq(count(), i + 1);
        crash(signals[i], false);
        ck_assert_uint_eq(count(), i + 1);
    }
}
END_TEST

START_TEST(a_sound_group_is_forgiven)
{
    struct failures f;
    failures_open(&f, temp_dir);
    failures_add(&f);
    failures_add(&f);
    ck_assert_uint_eq(failures_count(&f), FAILURES_MAX);
    failures_forget(&f);
    failures_close(&f);
    ck_assert_uint_eq(count(), 0);
}
END_TEST

/* The node may have been off for days between two tries, and a wall clock may jump. */
START_TEST(a_long_time_of_unreadable_files_is_remembered)
{
    static const struct {
        uint64_t now_s;
        uint32_t s;
    } tries[] = {{1000, 0}, {1010, 10}, {1090, 90}, {900000, 190}, {100, 190}, {130, 220}, {210, 300}};
    struct failures f;

    for (unsigned i = 0; i < sizeof tries / sizeof tries[0]; i++) {
        failures_open(&f, temp_dir);
        ck_assert_uint_eq(failures_add_unreadable(&f, tries[i].now_s), tries[i].s);
        failures_close(&f);
    }
    failures_open(&f, temp_dir);
    ck_assert_uint_ge(failures_unreadable_s(&f), FAILURES_UNREADABLE_S);
    failures_try_once_more(&f);
    ck_assert_uint_lt(failures_unreadable_s(&f), FAILURES_UNREADABLE_S);
    ck_assert_uint_eq(failures_add_unreadable(&f, 211), FAILURES_UNREADABLE_S);
    ck_assert_uint_eq(failures_count(&f), 0);
    failures_forget(&f);
    ck_assert_uint_eq(failures_unreadable_s(&f), 0);
    ck_assert_uint_eq(failures_add_unreadable(&f, 1000), 0);
    failures_close(&f);
}
END_TEST

/* The node may start without the group only if no write is lost by that. */
START_TEST(who_has_all_is_remembered)
{
    struct failures f;

    for (unsigned i = 0; i < 4; i++) {
        failures_open(&f, temp_dir);
        ck_assert_int_eq(failures_copies(&f), i == 0       ? FAILURES_COPIES_UNKNOWN
                                              : i % 2 == 0 ? FAILURES_COPIES_HERE
                                                           : FAILURES_COPIES_ELSEWHERE);
        failures_note_copies(&f, i % 2 == 0 ? FAILURES_COPIES_ELSEWHERE : FAILURES_COPIES_HERE);
        failures_add(&f);
        failures_forget(&f);
        failures_close(&f);
    }
}
END_TEST

START_TEST(without_a_folder_nothing_is_counted)
{
    struct failures f;
    failures_open(&f, "/nonexistent");
    failures_add(&f);
    failures_blame(&f);
    failures_blame(NULL);
    ck_assert_uint_eq(failures_count(&f), 0);
    ck_assert_uint_eq(failures_add_unreadable(&f, 1000), 0);
    ck_assert_int_eq(failures_copies(&f), FAILURES_COPIES_UNKNOWN);
    failures_close(&f);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("failures");
    TCase *tc = tcase_create("failures");

    suite_add_tcase(suite, tc);
    tcase_add_checked_fixture(tc, temp_dir_make, temp_dir_remove);
    tcase_add_test(tc, crashes_in_the_groups_work_count);
    tcase_add_test(tc, a_sound_group_is_forgiven);
    tcase_add_test(tc, a_long_time_of_unreadable_files_is_remembered);
    tcase_add_test(tc, who_has_all_is_remembered);
    tcase_add_test(tc, without_a_folder_nothing_is_counted);
    return suite_run(suite);
}
