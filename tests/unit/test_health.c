/* The assessment of members and links, and the comparison of possible leaders. */
#include <string.h>

#include "consensus/election/leader_choice.h"
#include "tests/unit/suite.h"

#define MS 1000u

static struct health_view view;
static struct health_result result;

static void make(unsigned n)
{
    memset(&view, 0, sizeof view);
    view.n = n;
    view.election_timeout_ms = 300;
    for (unsigned a = 0; a < n; a++) {
        view.members[a] = (struct health_member){
            .id = a + 1, .has_metrics = true, .metrics = {.write_us = 500, .loop_us = 100, .cpu_wait_us = 50}};
        for (unsigned b = 0; b < n; b++) {
            view.members[a].rtt[b] = a != b ? (struct round_trip){700, 700} : (struct round_trip){0};
        }
    }
}

static void set_link(unsigned a, unsigned b, uint32_t rtt_us)
{
    view.members[a].rtt[b] = view.members[b].rtt[a] = (struct round_trip){rtt_us, rtt_us};
}

/* All other members are good. */
static void expect(unsigned member, enum health health)
{
    health_classify(&view, &result);
    for (unsigned a = 0; a < view.n; a++) {
        ck_assert_str_eq(health_name(result.members[a]), health_name(a == member ? health : HEALTH_GOOD));
    }
}

START_TEST(a_disk_is_slow_only_beside_faster_ones)
{
    make(3);
    view.members[1].metrics.write_us = HEALTH_SLOW_US - 1;
    expect(1, HEALTH_GOOD);
    view.members[1].metrics.write_us = 100 * MS;
    expect(1, HEALTH_SLOW_DISK);
    view.members[1].metrics.write_us = 4000 * MS; /* also right after a write has ended */
    expect(1, HEALTH_LAGGING);
    view.members[1].metrics.write_us = 100 * MS;
    view.members[0].metrics.write_us = view.members[2].metrics.write_us = 30 * MS;
    expect(1, HEALTH_GOOD);
    view.members[0].metrics.write_us = view.members[2].metrics.write_us = 0; /* not known */
    expect(1, HEALTH_GOOD);
}
END_TEST

START_TEST(a_disk_hangs_sooner_with_a_full_backlog)
{
    make(3);
    view.members[2].metrics.stall_ms = HEALTH_HUNG_MS - 1;
    expect(2, HEALTH_LAGGING);
    view.members[2].metrics.is_backlog_full = true;
    expect(2, HEALTH_HUNG_DISK);
    view.members[2].metrics = (struct health_metrics){.stall_ms = HEALTH_HUNG_MS, .age_ms = 9000};
    expect(2, HEALTH_HUNG_DISK);
}
END_TEST

START_TEST(a_busy_loop_is_neither_a_slow_link_nor_a_slow_cpu)
{
    make(3);
    view.members[0].metrics.loop_us = 60 * MS;
    set_link(0, 1, 80 * MS);
    set_link(0, 2, 80 * MS);
    expect(0, HEALTH_GOOD);
    ck_assert_int_eq(result.links[0][1].health, LINK_GOOD);
    view.members[0].metrics.cpu_wait_us = 55 * MS;
    expect(0, HEALTH_SLOW_CPU);
}
END_TEST

START_TEST(one_slow_link_is_no_slow_node)
{
    make(3);
    set_link(0, 1, 80 * MS);
    expect(0, HEALTH_GOOD);
    ck_assert_int_eq(result.links[1][0].health, LINK_SLOW);
    set_link(0, 2, 80 * MS);
    expect(0, HEALTH_SLOW_LINKS);
    set_link(1, 2, 60 * MS);
    expect(0, HEALTH_GOOD);
    ck_assert_int_eq(result.links[1][0].health, LINK_GOOD);
}
END_TEST

START_TEST(two_slow_nodes_of_five_get_no_other_blamed)
{
    make(5);
    for (unsigned b = 1; b < 5; b++) {
        set_link(0, b, 80 * MS);
        set_link(4, b - 1, 80 * MS);
    }
    health_classify(&view, &result);
    for (unsigned a = 0; a < 5; a++) {
        ck_assert_int_eq(result.members[a], a % 4 == 0 ? HEALTH_SLOW_LINKS : HEALTH_GOOD);
    }
}
END_TEST

START_TEST(far_links_do_not_excuse_a_slow_node)
{
    make(5);
    view.members[3].region = view.members[4].region = 3;
    for (unsigned a = 0; a < 3; a++) {
        set_link(a, 3, 80 * MS);
        set_link(a, 4, 80 * MS);
    }
    set_link(2, 0, 25 * MS);
    set_link(2, 1, 25 * MS);
    expect(2, HEALTH_SLOW_LINKS);
}
END_TEST

START_TEST(links_between_regions_are_compared_with_each_other)
{
    make(6);
    for (unsigned a = 0; a < 3; a++) {
        view.members[3 + a].region = 3;
        for (unsigned b = 3; b < 6; b++) {
            set_link(a, b, 80 * MS);
        }
    }
    expect(0, HEALTH_GOOD);
    ck_assert_int_eq(result.links[0][3].health, LINK_GOOD);
    set_link(1, 4, 400 * MS);
    expect(0, HEALTH_GOOD);
    ck_assert_int_eq(result.links[1][4].health, LINK_SLOW);
}
END_TEST

START_TEST(a_node_that_others_reach_is_not_unreachable)
{
    make(3);
    view.members[2] = (struct health_member){.id = 3};
    view.members[0].rtt[2].mean_us = HEALTH_SILENT;
    expect(2, HEALTH_UNKNOWN);
    ck_assert_int_eq(result.links[2][0].health, LINK_BROKEN);
    view.members[1].rtt[2].mean_us = HEALTH_SILENT;
    expect(2, HEALTH_UNREACHABLE);
}
END_TEST

START_TEST(a_node_blames_itself_only_if_the_others_reach_each_other)
{
    make(3);
    view.members[1].rtt[0].mean_us = view.members[2].rtt[0].mean_us = HEALTH_SILENT;
    expect(0, HEALTH_UNREACHABLE);
    set_link(1, 2, HEALTH_SILENT);
    health_classify(&view, &result);
    ck_assert_int_eq(result.members[0], HEALTH_GOOD);
}
END_TEST

START_TEST(the_reasons_to_hand_over_have_an_order)
{
    const struct candidate plain = {.metrics = {.write_us = 500}, .majority = {500, 500}, .host_leaders = 1};
    struct candidate leader = plain, other = plain;

    ck_assert_int_eq(leader_choice_compare(&leader, &other), CHOICE_NONE);
    other.host_leaders = 0;
    ck_assert_int_eq(leader_choice_compare(&leader, &other), CHOICE_HOST);
    other.slow_links = 1;
    ck_assert_int_eq(leader_choice_compare(&leader, &other), CHOICE_NONE);
    leader.majority = (struct round_trip){50 * MS, 50 * MS};
    ck_assert_int_eq(leader_choice_compare(&leader, &other), CHOICE_LATENCY);
    other.broken_links = 1;
    ck_assert_int_eq(leader_choice_compare(&leader, &other), CHOICE_NONE);
    ck_assert_int_eq(leader_choice_compare(&other, &leader), CHOICE_LINKS);
}
END_TEST

/* Takes a candidate's properties from the digits of `n`. */
static struct candidate candidate_of(unsigned n)
{
    static const uint32_t us[] = {0, 300, 6 * MS, 90 * MS};

    return (struct candidate){
        .metrics = {.write_us = us[n & 3], .loop_us = us[n >> 2 & 3], .cpu_wait_us = us[n >> 2 & 3]},
        .majority = {us[n >> 4 & 3], us[n >> 4 & 3]},
        .broken_links = n >> 6 & 1,
        .slow_links = n >> 7 & 1,
        .host_leaders = n >> 8 & 1};
}

START_TEST(no_two_nodes_prefer_each_other)
{
    unsigned mutual = 0;

    for (unsigned i = 0; i < 512; i++) {
        for (unsigned k = 0; k <= i; k++) {
            const struct candidate a = candidate_of(i), b = candidate_of(k);
            mutual += leader_choice_compare(&a, &b) != CHOICE_NONE && leader_choice_compare(&b, &a) != CHOICE_NONE;
        }
    }
    ck_assert_uint_eq(mutual, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("health");
    TCase *tcase = tcase_create("all");

    tcase_add_test(tcase, a_disk_is_slow_only_beside_faster_ones);
    tcase_add_test(tcase, a_disk_hangs_sooner_with_a_full_backlog);
    tcase_add_test(tcase, a_busy_loop_is_neither_a_slow_link_nor_a_slow_cpu);
    tcase_add_test(tcase, one_slow_link_is_no_slow_node);
    tcase_add_test(tcase, two_slow_nodes_of_five_get_no_other_blamed);
    tcase_add_test(tcase, far_links_do_not_excuse_a_slow_node);
    tcase_add_test(tcase, links_between_regions_are_compared_with_each_other);
    tcase_add_test(tcase, a_node_that_others_reach_is_not_unreachable);
    tcase_add_test(tcase, a_node_blames_itself_only_if_the_others_reach_each_other);
    tcase_add_test(tcase, the_reasons_to_hand_over_have_an_order);
    tcase_add_test(tcase, no_two_nodes_prefer_each_other);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
