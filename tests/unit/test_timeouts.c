/* The election timeout of a group, changed on a single replica: what is refused, and that the log says what it is. */
#include "base/levels.h"
#include "consensus/members/configuration.h"
#include "tests/unit/replica_toy.h"
#include "tests/unit/suite.h"

static void expect_refused(uint32_t timeout_ms, const char *word)
{
    char why[REPLICA_WHY_MAX] = "";

    ck_assert_int_eq(replica_set_election_timeout(replica, timeout_ms, why), REPLICA_CONFIG);
    ck_assert_msg(strstr(why, word) != NULL, "%s", why);
    ck_assert(!replica_change_pending(replica));
}

static void expect_timeout(uint32_t timeout_ms)
{
    ck_assert_uint_eq(look().election_timeout_ms, timeout_ms);
    ck_assert_uint_eq(look().election_timeout_next_ms, timeout_ms);
}

static void set_timeout(uint32_t timeout_ms)
{
    char why[REPLICA_WHY_MAX] = "";

    ck_assert_msg(replica_set_election_timeout(replica, timeout_ms, why) == REPLICA_OK, "%s", why);
}

START_TEST(a_longer_timeout_holds_when_both_configurations_are_committed)
{
    const uint64_t last = look().last;

    set_timeout(1000);
    turns(200);
    expect_timeout(1000);
    ck_assert_uint_eq(look().last, last + 2);
    set_timeout(1000); /* nothing to do */
    ck_assert_uint_eq(look().last, last + 2);
}
END_TEST

START_TEST(a_shorter_timeout_waits_for_the_old_one)
{
    const uint32_t old_ms = look().election_timeout_ms;
    char why[REPLICA_WHY_MAX] = "";

    set_timeout(100);
    turns(20);
    ck_assert_uint_eq(look().election_timeout_ms, old_ms);
    ck_assert_uint_eq(look().election_timeout_next_ms, 100);
    ck_assert_int_eq(replica_set_election_timeout(replica, 200, why), REPLICA_BUSY);
    turns(2 * old_ms);
    expect_timeout(100);
    ck_assert_uint_le(look().heartbeat_ms, 100 / 3);
}
END_TEST

START_TEST(the_heartbeat_is_as_configured_where_it_fits)
{
    const uint32_t configured_ms = look().heartbeat_ms;

    set_timeout(configured_ms * 2);
    turns(1000);
    expect_timeout(configured_ms * 2);
    ck_assert_uint_le(look().heartbeat_ms, configured_ms * 2 / 3);
    set_timeout(1000);
    turns(200);
    expect_timeout(1000);
    ck_assert_uint_eq(look().heartbeat_ms, configured_ms);
}
END_TEST

START_TEST(the_log_says_what_it_is_after_a_restart)
{
    set_timeout(1000);
    turns(200);
    close_replica();
    config.election_timeout_ms = 60;
    open_replica();
    expect_timeout(1000);
    turns(1200); /* an earlier run might have given grants */
    write_entries(20);
    (void)take();
    close_replica();
    open_replica();
    turns(50); /* it loads the snapshot first */
    expect_timeout(1000);
}
END_TEST

START_TEST(a_change_goes_on_after_a_restart)
{
    const uint32_t old_ms = look().election_timeout_ms;

    set_timeout(100);
    turns(20);
    close_replica();
    open_replica();
    ck_assert_uint_eq(look().election_timeout_ms, old_ms);
    turns(4 * old_ms);
    expect_timeout(100);
}
END_TEST

START_TEST(what_no_group_can_have_is_refused)
{
    expect_refused(0, "20 to 60000");
    expect_refused(19, "20 to 60000");
    expect_refused(60001, "20 to 60000");
    expect_refused(UINT32_MAX, "20 to 60000");
}
END_TEST

START_TEST(an_old_feature_level_refuses_changes)
{
    close_replica();
    mem_env_free(mem);
    mem = mem_env_new(7);
    config.feature_level_max = LEVEL_TIMEOUT_CHANGES - 1;
    open_replica();
    turns(50);
    expect_refused(1000, "lockstep upgrade");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("timeouts");
    TCase *tcase = tcase_create("timeouts");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_longer_timeout_holds_when_both_configurations_are_committed);
    tcase_add_test(tcase, a_shorter_timeout_waits_for_the_old_one);
    tcase_add_test(tcase, the_heartbeat_is_as_configured_where_it_fits);
    tcase_add_test(tcase, the_log_says_what_it_is_after_a_restart);
    tcase_add_test(tcase, a_change_goes_on_after_a_restart);
    tcase_add_test(tcase, what_no_group_can_have_is_refused);
    tcase_add_test(tcase, an_old_feature_level_refuses_changes);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
