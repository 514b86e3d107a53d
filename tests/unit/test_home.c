/* The home of a group, set on a single replica: what is refused, and that the setting outlives restarts. */
#include "base/levels.h"
#include "tests/unit/replica_toy.h"
#include "tests/unit/suite.h"

static const struct replica_server in_eu = {.id = 1, .address = "self eu", .voter = true};

/* Start anew, with an empty directory, as the first node of a group whose home is `home`. */
static enum replica_status begin_anew(const char *home)
{
    const char *error = "";

    close_replica();
    mem_env_free(mem);
    mem = mem_env_new(7);
    config.servers = &in_eu;
    (void)snprintf(config.home, sizeof config.home, "%s", home);
    const enum replica_status status = replica_open(mem_env_env(mem), &config, &replica, &error);
    if (status != REPLICA_OK) {
        replica = NULL;
        mem_env_run(mem); /* the disk is still closing its files */
        return status;
    }
    turns(5);
    return status;
}

static void expect_refused(const char *home, bool survives_region, bool reads_everywhere, const char *word)
{
    const char *why = "";

    ck_assert_int_eq(replica_set_home(replica, home, survives_region, reads_everywhere, &why), REPLICA_CONFIG);
    ck_assert_msg(strstr(why, word) != NULL, "%s", why);
    ck_assert(!replica_change_pending(replica));
}

static void expect_home(const char *home)
{
    const struct replica_info info = look();

    ck_assert_str_eq(info.placement.home, home);
}

static void set_home(const char *home, bool reads_everywhere)
{
    const char *why = "";

    ck_assert_int_eq(replica_set_home(replica, home, false, reads_everywhere, &why), REPLICA_OK);
    turns(5);
    ck_assert(!replica_change_pending(replica));
    expect_home(home);
}

START_TEST(the_first_configuration_has_the_home)
{
    ck_assert_int_eq(begin_anew("eu"), REPLICA_OK);
    expect_home("eu");
    ck_assert(!look().placement.survives_region);
    ck_assert_str_eq(look().move, "reached");
}
END_TEST

START_TEST(the_first_home_needs_a_member_and_a_good_name)
{
    ck_assert_int_eq(begin_anew("EU"), REPLICA_CONFIG);
    replica = NULL;
    config.home[0] = '\0';
    open_replica();
    ck_assert_int_eq(begin_anew("us"), REPLICA_CONFIG);
}
END_TEST

START_TEST(what_makes_no_sense_is_refused)
{
    ck_assert_int_eq(begin_anew(""), REPLICA_OK);
    expect_refused("e u", false, false, "name");
    expect_refused("us", false, false, "no node is in that region");
    expect_refused("eu", true, false, "three regions");
    expect_refused("", false, true, "choose a home");
}
END_TEST

START_TEST(the_home_outlives_restarts_and_snapshots)
{
    ck_assert_int_eq(begin_anew(""), REPLICA_OK);
    set_home("eu", true);
    close_replica();
    open_replica();
    turns(400); /* more than an election timeout: an earlier run might have given grants */
    expect_home("eu");
    ck_assert(look().placement.reads_everywhere);
    write_entries(20);
    (void)take();
    close_replica();
    open_replica();
    turns(50);
    expect_home("eu");
    ck_assert(look().placement.reads_everywhere);
}
END_TEST

START_TEST(later_starts_need_no_member_lines_with_regions)
{
    static const struct replica_server somewhere = {.id = 1, .address = "self", .voter = true};

    ck_assert_int_eq(begin_anew("eu"), REPLICA_OK);
    close_replica();
    config.servers = &somewhere;
    open_replica();
    turns(50);
    expect_home("eu");
    ck_assert_str_eq(look().move, "reached");
}
END_TEST

START_TEST(the_same_home_again_adds_no_entry)
{
    ck_assert_int_eq(begin_anew("eu"), REPLICA_OK);
    const uint64_t last = look().last;
    set_home("eu", false);
    ck_assert_uint_eq(look().last, last);
    set_home("", false); /* a group may give up its home */
    ck_assert_uint_gt(look().last, last);
    ck_assert_str_eq(look().move, "");
}
END_TEST

START_TEST(an_old_feature_level_knows_no_home)
{
    config.feature_level_max = LEVEL_PLACEMENT - 1;
    ck_assert_int_eq(begin_anew(""), REPLICA_OK);
    expect_refused("eu", false, false, "lockstep upgrade");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("home");
    TCase *tcase = tcase_create("home");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, the_first_configuration_has_the_home);
    tcase_add_test(tcase, the_first_home_needs_a_member_and_a_good_name);
    tcase_add_test(tcase, what_makes_no_sense_is_refused);
    tcase_add_test(tcase, the_home_outlives_restarts_and_snapshots);
    tcase_add_test(tcase, later_starts_need_no_member_lines_with_regions);
    tcase_add_test(tcase, the_same_home_again_adds_no_entry);
    tcase_add_test(tcase, an_old_feature_level_knows_no_home);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
