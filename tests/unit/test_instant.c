/* Restore points, with two fake leaders and a client that writes to them in turn whenever a request is on its way. */
#include "cmd/lockstep/autobackup/instant.h"

#include <check.h>

#include "cmd/lockstep/cluster/view/one_group.h"
#include "tests/unit/suite.h"

struct connection {
    unsigned last, term, holds, polls_to_commit;
    bool is_held, resumes_early;
    char reply[64];
};

static struct connection leaders[2];
static unsigned writes_per_request;
static struct cluster_logs cluster_logs;
static struct instant instant;

struct connection *connection_open(const struct address *address, unsigned timeout_ms, bool reads_too,
                                   char error[CONNECTION_ERROR_MAX])
{
    (void)timeout_ms, (void)reads_too;
    error[0] = '\0';
    return &leaders[address->port];
}

bool connection_send(struct connection *c, int argc, const char *const *argv, const size_t *lens)
{
    (void)lens;
    for (unsigned i = 0; i < writes_per_request; i++) {
        struct connection *next = &leaders[leaders[0].last > leaders[1].last];
        next->last += !next->is_held;
    }
    if (argc == 4) {
        c->is_held = strcmp(argv[3], "0") != 0 && !c->resumes_early;
        c->holds += c->is_held;
    }
    (void)snprintf(c->reply, sizeof c->reply, "*3\r\n:%u\r\n:1\r\n:%u\r\n", c->last,
                   cluster_logs.shards != 0 ? 3u : 0u);
    return true;
}

bool connection_read(struct connection *c, struct reply_cursor *cursor)
{
    reply_begin(cursor, c->reply, strlen(c->reply));
    return true;
}

const char *connection_error(const struct connection *c)
{
    return c->reply;
}

bool cluster_logs_read_status(struct connection *c, const struct log_name *name, struct node_status *status,
                              char error[CONNECTION_ERROR_MAX])
{
    (void)name;
    error[0] = '\0';
    *status = (struct node_status){.term = c->term, .commit = c->last - (c->polls_to_commit > 0)};
    c->polls_to_commit -= c->polls_to_commit > 0;
    return true;
}

const char *log_name_title(const struct log_name *name, char title[LOG_TITLE_MAX])
{
    return memcpy(title, name->shard, sizeof name->shard);
}

int group_append_args(const char **argv, int argc, const char *group)
{
    (void)argv, (void)group;
    return argc;
}

bool group_merges(const char *owner)
{
    return owner[0] == '+';
}

static void setup(void)
{
    cluster_logs.n = 2;
    cluster_logs.shards = 3;
    cluster_logs.timeout_ms = 600000;
    writes_per_request = 4;
    for (unsigned i = 0; i < 2; i++) {
        leaders[i] = (struct connection){.last = 1, .term = 1};
        cluster_logs.logs[i] = (struct cluster_log){.leader = {.port = i}, .term = 1};
    }
}

START_TEST(a_point_has_a_prefix_of_the_writes)
{
    ck_assert(instant_take(&instant, &cluster_logs));
    ck_assert_uint_ge(instant.indexes[0], instant.indexes[1]);
    ck_assert_uint_le(instant.indexes[0], instant.indexes[1] + 1);
    ck_assert(!leaders[0].is_held && !leaders[1].is_held);
}
END_TEST

START_TEST(a_hold_that_has_ended_gives_no_point)
{
    leaders[1].resumes_early = true;
    ck_assert(!instant_take(&instant, &cluster_logs));
    ck_assert(!leaders[0].is_held);
}
END_TEST

START_TEST(a_deposed_leader_gives_no_point)
{
    leaders[1].term = 2;
    ck_assert(!instant_take(&instant, &cluster_logs));
}
END_TEST

START_TEST(a_new_shard_gives_no_point)
{
    cluster_logs.shards = 1;
    ck_assert(!instant_take(&instant, &cluster_logs));
}
END_TEST

START_TEST(idle_leaders_are_not_held_but_must_commit)
{
    writes_per_request = 0;
    leaders[0].polls_to_commit = 3;
    ck_assert(instant_take(&instant, &cluster_logs));
    ck_assert_uint_eq(leaders[0].holds + leaders[1].holds, 0);
    ck_assert_uint_eq(leaders[0].polls_to_commit, 0);
}
END_TEST

START_TEST(one_group_beside_merge_groups_is_not_held)
{
    cluster_logs.shards = 0;
    cluster_logs.logs[1].name.group[0] = '+';
    ck_assert(instant_take(&instant, &cluster_logs));
    ck_assert_uint_eq(leaders[0].holds + leaders[1].holds, 0);
}
END_TEST

START_TEST(merge_groups_of_shards_are_held)
{
    cluster_logs.logs[0].name.group[0] = cluster_logs.logs[1].name.group[0] = '+';
    ck_assert(instant_take(&instant, &cluster_logs));
    ck_assert(leaders[0].holds > 0 && leaders[1].holds > 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("instant");
    TCase *tc = tcase_create("instant");
    tcase_add_checked_fixture(tc, setup, NULL);
    tcase_add_test(tc, a_point_has_a_prefix_of_the_writes);
    tcase_add_test(tc, a_hold_that_has_ended_gives_no_point);
    tcase_add_test(tc, a_deposed_leader_gives_no_point);
    tcase_add_test(tc, a_new_shard_gives_no_point);
    tcase_add_test(tc, idle_leaders_are_not_held_but_must_commit);
    tcase_add_test(tc, one_group_beside_merge_groups_is_not_held);
    tcase_add_test(tc, merge_groups_of_shards_are_held);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
