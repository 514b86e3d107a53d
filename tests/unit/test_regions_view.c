/* What operators are told of regions, from what the nodes answer. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/topology/report/regions.h"
#include "tests/unit/suite.h"

#define NODES 7u /* 3 in eu, 2 in us, 2 in asia */

static struct cluster_node nodes[NODES];
static struct cluster_view view;
static struct regions regions;

static const char *region_of_node(unsigned i)
{
    return i < 3 ? "eu" : i < 5 ? "us" : "asia";
}

/* All nodes know the group eu, whose voters are the nodes of `voters`, one bit for each. */
static void setup_group(unsigned voters, bool survives_region)
{
    for (unsigned i = 0; i < NODES; i++) {
        struct node_group *group = &nodes[i].status.groups[0];
        nodes[i] = (struct cluster_node){.member = {.id = i + 1}, .up = true};
        nodes[i].status.n_groups = 1;
        *group = (struct node_group){.name = "eu", .home = "eu", .survives_region = survives_region};
        group->leader = 1;
        group->term = 4;
        group->age_ms = 10 * i;
        group->last = 7;
        (void)snprintf(group->role, sizeof group->role, "%s", i == 0 ? "leader" : "learner");
        group->n_members = NODES;
        for (unsigned k = 0; k < NODES; k++) {
            group->members[k] = (struct group_member){.id = k + 1, .voter = (voters >> k & 1) != 0};
            (void)snprintf(group->members[k].region, sizeof group->members[k].region, "%s", region_of_node(k));
        }
    }
    view = (struct cluster_view){.nodes = nodes, .n = NODES};
}

static void kill_region(const char *name)
{
    for (unsigned i = 0; i < NODES; i++) {
        nodes[i].up = nodes[i].up && strcmp(region_of_node(i), name) != 0;
    }
}

static const char *warning(void)
{
    static char text[REGION_WARNING_MAX];

    regions_of(&view, &regions);
    regions_warn(&regions, regions_group(&regions, "eu"), text);
    return text;
}

START_TEST(counts_nodes_voters_and_lag)
{
    setup_group(0x07, false);
    nodes[4].up = false;
    regions_of(&view, &regions);
    ck_assert_uint_eq(regions.n, 3);
    ck_assert_str_eq(regions.list[1].name, "us");
    ck_assert_uint_eq(regions.list[1].nodes, 2);
    ck_assert_uint_eq(regions.list[1].up, 1);
    const struct region_group *group = regions_group(&regions, "eu");
    ck_assert_uint_eq(group->leader, 1);
    ck_assert_uint_eq(group->n_voters, 3);
    ck_assert_uint_eq(group->voters[0], 3);
    ck_assert_uint_eq(group->age_ms[0], 20); /* the oldest copy */
    ck_assert_uint_eq(group->age_ms[1], 30); /* of the node that is up */
    ck_assert_uint_eq(group->age_ms[2], 60);
    ck_assert_str_eq(warning(), "");
}
END_TEST

START_TEST(voters_must_not_be_too_far_from_each_other)
{
    setup_group(0x3b, true);
    for (unsigned i = 0; i < NODES; i++) { /* node 4, in us, leads another group, and knows how far asia is */
        struct node_group *group = &nodes[i].status.groups[1];
        *group = nodes[i].status.groups[0];
        (void)snprintf(group->name, sizeof group->name, "us");
        (void)snprintf(group->role, sizeof group->role, "%s", i == 3 ? "leader" : "learner");
        nodes[i].status.n_groups = 2;
        nodes[i].status.groups[0].election_timeout_ms = 300;
    }
    nodes[3].status.groups[1].members[5].rtt_us = 75000;
    ck_assert_str_eq(warning(), "");
    nodes[3].status.groups[1].members[5].rtt_us = 76000;
    ck_assert_ptr_nonnull(strstr(warning(), "us and asia takes 76 ms"));
}
END_TEST

START_TEST(voters_in_three_regions_survive_each)
{
    setup_group(0x3b, true); /* 2 + 2 + 1 */
    ck_assert_str_eq(warning(), "");
    const struct region_group *group = regions_group(&regions, "eu");
    ck_assert_uint_eq(regions_failover_target(&regions, group, 0), 1);
    ck_assert_uint_eq(regions_failover_target(&regions, group, 1), 0);
    ck_assert_uint_eq(regions_failover_target(&regions, group, 2), 0);
    setup_group(0x07, false);
    regions_of(&view, &regions);
    ck_assert_uint_eq(regions_failover_target(&regions, regions_group(&regions, "eu"), 0), regions.n); /* nobody */
    ck_assert_uint_eq(regions_failover_target(&regions, regions_group(&regions, "eu"), 1), 0);
}
END_TEST

START_TEST(warns_of_what_would_not_survive)
{
    setup_group(0x01, false);
    ck_assert_ptr_nonnull(strstr(warning(), "eu survives no failure: it needs three nodes at home"));
    setup_group(0x0f, true); /* 3 + 1 */
    ck_assert_ptr_nonnull(strstr(warning(), "does not survive the loss of eu yet: 3 of its 4 voters"));
}
END_TEST

START_TEST(says_what_to_do_without_a_leader)
{
    setup_group(0x07, false);
    kill_region("eu");
    ck_assert_ptr_nonnull(strstr(warning(), "eu has no leader"));
    ck_assert_ptr_nonnull(strstr(warning(), "Start the nodes with its voters again: eu"));
    ck_assert_uint_eq(regions.list[0].up, 0);
    setup_group(0x07, false);
    for (unsigned i = 0; i < NODES; i++) {
        nodes[i].status.groups[0].leader = 0;
        (void)snprintf(nodes[i].status.groups[0].role, sizeof nodes[i].status.groups[0].role, "follower");
    }
    ck_assert_ptr_nonnull(strstr(warning(), "Its nodes are up"));
    nodes[0].status.groups[0].last = nodes[1].status.groups[0].last = 0;
    ck_assert_ptr_nonnull(strstr(warning(), "run: lockstep region recover"));
}
END_TEST

/* Their nodes run, and can't use the files of the group. */
START_TEST(voters_without_a_copy_serve_nobody)
{
    setup_group(0x07, false);
    const struct node_group *state = &nodes[6].status.groups[0];
    nodes[0].status.groups[0].last = 0;
    ck_assert(regions_is_served(&view, state));
    nodes[1].status.groups[0].last = 0;
    ck_assert(!regions_is_served(&view, state));
    (void)snprintf(nodes[1].status.groups[0].role, sizeof nodes[1].status.groups[0].role, "loading");
    ck_assert(regions_is_served(&view, state));
}
END_TEST

START_TEST(a_cluster_without_regions_has_none)
{
    setup_group(0x07, false);
    for (unsigned i = 0; i < NODES; i++) {
        nodes[i].status.n_groups = 0;
    }
    regions_of(&view, &regions);
    ck_assert_uint_eq(regions.n, 0);
    ck_assert_uint_eq(regions.n_groups, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("regions_view");
    TCase *tests = tcase_create("regions_view");
    tcase_add_test(tests, counts_nodes_voters_and_lag);
    tcase_add_test(tests, voters_must_not_be_too_far_from_each_other);
    tcase_add_test(tests, voters_in_three_regions_survive_each);
    tcase_add_test(tests, warns_of_what_would_not_survive);
    tcase_add_test(tests, says_what_to_do_without_a_leader);
    tcase_add_test(tests, a_cluster_without_regions_has_none);
    tcase_add_test(tests, voters_without_a_copy_serve_nobody);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
