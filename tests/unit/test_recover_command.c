/* `lockstep region recover` and `region remove`: what they make of the nodes' answers. The cluster has three nodes and
 * two groups. Node 3 was away while the group orders was replaced. */
#include "cmd/lockstep/cluster/regions/recover.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/cluster/regions/steps.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/command.h"
#include "tests/unit/suite.h"

#define NODES 3u
#define OLD "00000000000000000000000000000001"
#define NEW "00000000000000000000000000000002"

static struct cluster_node nodes[NODES];
static unsigned looks;       /* how often the command has looked at the cluster */
static unsigned informed_at; /* then node 3 has caught up with the other group, and knows what was recorded */
static unsigned renewed_at;  /* then node 3 has restarted with the new group */
static unsigned loaded_at;   /* then node 2 has loaded its copy of the group orders */
static unsigned elected_at;  /* then node 1 leads the group orders */
static unsigned returned_at; /* then node 2 has restarted */
static uint64_t now_s = 1;
static char asked[64];    /* the first step that a node was asked for ... */
static unsigned asked_at; /* ... and after how many looks */

/* --- The cluster: these definitions stand in for those of the library --- */

bool cluster_view_get(struct cluster_view *view, const struct seeds *seeds, unsigned timeout_ms,
                      char error[CONNECTION_ERROR_MAX])
{
    (void)seeds, (void)timeout_ms, (void)error;
    if (++looks == informed_at) {
        nodes[2].status.groups[1].successor = (struct group_successor){
            .uuid = NEW, .home = "eu", .source = 1, .is_agreed = true, .runs = true, .generations = 1};
    }
    if (looks == renewed_at) {
        nodes[2].status.groups[1] = nodes[1].status.groups[1];
    }
    if (looks == loaded_at) {
        (void)snprintf(nodes[1].status.groups[1].role, sizeof nodes[1].status.groups[1].role, "follower");
        nodes[1].status.groups[1].last = 20;
    }
    if (looks == returned_at) {
        nodes[1].up = true;
        nodes[0].status.groups[0].leader = nodes[2].status.groups[0].leader = 2;
    }
    if (looks == elected_at) {
        nodes[0].status.groups[1] = nodes[0].status.groups[0];
        (void)snprintf(nodes[0].status.groups[1].name, NODE_GROUP_NAME_MAX, "orders");
    }
    *view = (struct cluster_view){.nodes = nodes, .n = NODES, .leader = &nodes[0]};
    return true;
}
bool cluster_status_get_own(struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms)
{
    static struct cluster_status_shard only = {.view = {.nodes = nodes, .n = NODES, .leader = &nodes[0]}};

    (void)seeds, (void)timeout_ms;
    *cluster_status = (struct cluster_status){.shards = &only, .n = 1, .own = &only, .is_complete = true};
    return true;
}
bool cluster_status_get(struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms)
{
    return cluster_status_get_own(cluster_status, seeds, timeout_ms);
}
bool cluster_status_confirm(struct cluster_status *cluster_status, unsigned timeout_ms)
{
    (void)timeout_ms;
    return cluster_status->is_complete;
}
void cluster_status_free(struct cluster_status *cluster_status)
{
    (void)cluster_status;
}
void cluster_view_seeds(const struct cluster_view *view, struct seeds *seeds)
{
    (void)view, (void)seeds;
}
void cluster_view_free(struct cluster_view *view)
{
    (void)view;
}
/* Refuses each step, so that the command ends. */
bool leader_ask(const struct address *address, unsigned timeout_ms, int argc, const char *const *argv,
                char reply[LEADER_REPLY_MAX])
{
    (void)address, (void)timeout_ms;
    if (asked[0] == '\0' && argc > 2) {
        (void)snprintf(asked, sizeof asked, "%s %s", argv[1], argv[2]);
        asked_at = looks;
    }
    (void)snprintf(reply, LEADER_REPLY_MAX, "-ERR enough");
    return false;
}

/* Each pause takes a second of the time that the command sees. */
void pause_ms(unsigned ms)
{
    (void)ms;
    now_s++;
}
uint64_t now_ms(void)
{
    return now_s * 1000;
}
uint64_t wall_ms(void)
{
    return now_ms();
}

static void setup(void)
{
    static const char *const names[] = {"eu", "orders"};

    for (unsigned i = 0; i < NODES; i++) {
        nodes[i] = (struct cluster_node){.member = {.id = i + 1}, .up = true};
        nodes[i].status.n_groups = 2;
        for (unsigned g = 0; g < 2; g++) {
            struct node_group *group = &nodes[i].status.groups[g];
            *group = (struct node_group){.home = "eu", .cluster = NEW, .leader = 1, .term = 4, .last = 9};
            (void)snprintf(group->name, sizeof group->name, "%s", names[g]);
            (void)snprintf(group->role, sizeof group->role, "%s", i == 0 ? "leader" : "follower");
            group->n_members = NODES;
            for (unsigned k = 0; k < NODES; k++) {
                group->members[k] = (struct group_member){.id = k + 1, .region = "eu", .voter = true, .heard = true};
            }
        }
    }
    looks = 0;
    informed_at = 0;
    renewed_at = 0;
    loaded_at = 0;
    elected_at = 0;
    returned_at = 0;
    asked[0] = '\0';
}

/* The nodes are of a version without jobs, so the command does the work. Its first look is for a running job. */
static int recover_without(uint64_t id)
{
    struct recover_options options = {
        .client = {.wait_s = 5, .job = {.request.kind = JOB_REGION_RECOVER, .without = {{id}, id != 0}}}, .yes = true};

    return recover_begin(&options) == EXIT_OK ? recover_finish(&options.client) : EXIT_FAILED;
}

static int recover(void)
{
    return recover_without(0);
}

START_TEST(without_a_lost_group_there_is_nothing_to_do)
{
    ck_assert_int_eq(recover(), EXIT_OK);
    ck_assert_str_eq(asked, "");
    ck_assert_uint_eq(looks, 2);
}
END_TEST

static void retire_orders(void)
{
    struct node_group *orders = &nodes[2].status.groups[1];

    orders->leader = 0;
    (void)snprintf(orders->cluster, sizeof orders->cluster, "%s", OLD);
    (void)snprintf(orders->role, sizeof orders->role, "retired");
}

/* Others have refused the node, so it has retired its copy. It learns a moment later which group takes the place. */
START_TEST(a_node_that_has_just_returned_is_waited_for)
{
    retire_orders();
    informed_at = 3;
    ck_assert_int_eq(recover(), EXIT_FAILED); /* since each step is refused */
    ck_assert_str_eq(asked, "RECOVER RENEW");
}
END_TEST

/* An earlier run has told the node to restart. After that, no node names the new group as a successor any more. */
START_TEST(a_recovery_that_ends_meanwhile_is_not_begun_again)
{
    retire_orders();
    informed_at = 1;
    renewed_at = 3;
    ck_assert_int_eq(recover(), EXIT_OK);
    ck_assert_str_eq(asked, "");
    ck_assert_uint_ge(looks, renewed_at);
}
END_TEST

/* An earlier run has restarted node 2, which is the only voter of the group eu. That group is not lost. */
static void restart_voter(void)
{
    nodes[1].up = false;
    for (unsigned i = 0; i < NODES; i++) {
        struct node_group *eu = &nodes[i].status.groups[0];
        eu->leader = i == 1 ? 2 : 0;
        eu->members[0].voter = eu->members[2].voter = false;
        (void)snprintf(eu->role, sizeof eu->role, "%s", i == 1 ? "leader" : "learner");
        eu->members[1].heard = nodes[i].status.groups[1].members[1].heard = false;
    }
}

enum evidence { HALF_DONE, ANNOUNCED, HEARD, EVIDENCES };

START_TEST(only_the_operator_gives_up_a_node_that_may_be_alive)
{
    restart_voter();
    if (_i == HALF_DONE) {
        retire_orders();
        informed_at = 1;
    }
    nodes[0].status.groups[1].members[1].restarting = _i == ANNOUNCED;
    nodes[0].status.groups[1].members[1].heard = _i == HEARD;
    ck_assert_int_eq(recover(), EXIT_FAILED);
    ck_assert_str_eq(asked, "");
    ck_assert_int_eq(recover_without(2), EXIT_FAILED); /* since each step is refused */
    ck_assert_str_eq(asked, "RECOVER CLOSE");
}
END_TEST

START_TEST(a_recovery_that_is_half_done_waits_for_a_slow_restart)
{
    retire_orders();
    informed_at = 1;
    returned_at = 10; /* after the grace period of a silent node */
    restart_voter();
    ck_assert_int_eq(recover(), EXIT_FAILED); /* since each step is refused */
    ck_assert_str_eq(asked, "RECOVER RENEW");
}
END_TEST

/* Its voters don't answer, and the three nodes follow. */
static void lose_orders(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        struct node_group *orders = &nodes[i].status.groups[1];
        orders->leader = 0;
        (void)snprintf(orders->role, sizeof orders->role, "learner");
        orders->n_members = NODES + 1;
        for (unsigned k = 0; k < NODES; k++) {
            orders->members[k].voter = false;
        }
        orders->members[NODES] = (struct group_member){.id = NODES + 1, .region = "eu", .voter = true};
    }
}

/* The copy that is still being loaded may be the newest one. */
START_TEST(a_copy_that_is_being_loaded_is_waited_for)
{
    struct node_group *orders = &nodes[1].status.groups[1];

    lose_orders();
    (void)snprintf(orders->role, sizeof orders->role, "loading");
    orders->last = 0;
    loaded_at = 12;
    ck_assert_int_eq(recover(), EXIT_FAILED); /* since each step is refused */
    ck_assert_str_eq(asked, "RECOVER CLOSE");
    ck_assert_uint_ge(asked_at, loaded_at);
}
END_TEST

/* Node 3 stands in for its copy of the other group. It would never learn what that group records. */
START_TEST(a_damaged_copy_of_another_group_is_repaired_first)
{
    struct node_group *eu = &nodes[2].status.groups[0];

    lose_orders();
    eu->leader = 0;
    eu->last = 0;
    ck_assert_int_eq(recover(), EXIT_FAILED);
    ck_assert_str_eq(asked, "");
}
END_TEST

/* Such a node knows its term, but no members. */
static void let_load_orders(unsigned i)
{
    nodes[i].status.groups[1] = (struct node_group){.name = "orders", .role = "loading", .cluster = NEW, .term = 4};
}

START_TEST(a_node_that_loads_hides_no_voters)
{
    struct regions regions;

    (void)snprintf(nodes[0].status.groups[1].role, sizeof nodes[0].status.groups[1].role, "follower");
    let_load_orders((unsigned)_i);
    regions_of(&(struct cluster_view){.nodes = nodes, .n = NODES}, &regions);
    ck_assert_uint_eq(regions.groups[1].n_voters, NODES);
    ck_assert(regions.groups[1].is_served);
}
END_TEST

/* Otherwise the command would refuse because a leader is missing for a moment. The first `_i` nodes are loading. */
START_TEST(the_removal_of_a_region_waits_for_an_election)
{
    struct job_client removal = {.wait_s = 5, .job.request = {.kind = JOB_REGION_REMOVE, .region = "eu"}};

    for (unsigned i = 0; i < NODES; i++) {
        nodes[i].status.groups[1].leader = 0;
    }
    for (unsigned i = 0; i < (unsigned)_i; i++) {
        let_load_orders(i);
    }
    elected_at = 3;
    ck_assert(!job_client_run(&removal)); /* since it is the home of both groups */
    ck_assert_uint_eq(looks, elected_at);
}
END_TEST

struct steps_taken {
    char text[LEADER_REPLY_MAX];
    unsigned n;
    bool gets_on;
};

/* The 20th one is the last. */
static enum plan_result take_step(void *ctx)
{
    struct steps_taken *taken = ctx;

    taken->n++;
    (void)snprintf(taken->text, sizeof taken->text, "step %u", taken->gets_on ? taken->n : 1);
    return taken->n == 20 ? DONE : WAITS;
}

START_TEST(a_command_ends_when_it_gets_no_further)
{
    struct steps_taken slow = {.gets_on = true}, stuck = {.gets_on = false};

    ck_assert_int_eq(steps_run(take_step, &slow, slow.text, 5), DONE);
    ck_assert_int_eq(steps_run(take_step, &stuck, stuck.text, 5), WAITS);
    ck_assert_uint_lt(stuck.n, 10);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("recover_command");
    TCase *cases = tcase_create("recover_command");
    tcase_add_checked_fixture(cases, setup, NULL);
    tcase_add_test(cases, without_a_lost_group_there_is_nothing_to_do);
    tcase_add_test(cases, a_node_that_has_just_returned_is_waited_for);
    tcase_add_test(cases, a_recovery_that_ends_meanwhile_is_not_begun_again);
    tcase_add_test(cases, a_recovery_that_is_half_done_waits_for_a_slow_restart);
    tcase_add_loop_test(cases, only_the_operator_gives_up_a_node_that_may_be_alive, 0, EVIDENCES);
    tcase_add_test(cases, a_copy_that_is_being_loaded_is_waited_for);
    tcase_add_test(cases, a_damaged_copy_of_another_group_is_repaired_first);
    tcase_add_loop_test(cases, a_node_that_loads_hides_no_voters, 0, NODES);
    tcase_add_loop_test(cases, the_removal_of_a_region_waits_for_an_election, 0, NODES + 1);
    tcase_add_test(cases, a_command_ends_when_it_gets_no_further);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
