/* Session tokens and read modes on a node with three groups: eu, ap and us. */
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct client a, b;

static void setup(void)
{
    fake_n_groups = 3;
    fake_setup();
    client_open(&a, 1);
    client_open(&b, 2);
}

static void teardown(void)
{
    if (a.session != NULL) {
        client_close(&a);
    }
    client_close(&b);
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_teardown();
}

static struct exec_session *exec_in(struct client *client, unsigned group)
{
    return &parts_get(client->session, node_group(NULL, group))->exec;
}

#define EU "abcd0102030405060708090a0b0c0d0e"
#define US "abcd0102030405060708090a0b0c0d0f"
#define AP "abcd0102030405060708090a0b0c0d10"

START_TEST(the_token_names_groups_by_uuid)
{
    exec_session_saw(exec_in(&a, 0), 7);
    exec_session_saw(exec_in(&a, 2), 9);
    (void)client_send(&a, "READMODE");
    ck_assert_str_eq(client_output(&a), "*6\r\n$4\r\nmode\r\n$12\r\nlinearizable\r\n$6\r\nmax-ms\r\n$-1\r\n"
                                        "$8\r\nrevision\r\n$69\r\n" EU ":7," AP ":9\r\n");
}
END_TEST

START_TEST(a_token_is_taken_by_group)
{
    client_assert(&a, "READMODE SESSION " AP ":9," EU ":7", "+OK\r\n");
    ck_assert_uint_eq(exec_in(&a, 0)->revision, 7);
    ck_assert_uint_eq(exec_in(&a, 1)->revision, 0);
    ck_assert_uint_eq(exec_in(&a, 2)->revision, 9);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(exec_in(&a, i)->mode, EXEC_SESSION);
    }
}
END_TEST

/* The second group was replaced: its revisions have begun anew, and the token does not know the new group. */
START_TEST(reads_of_a_group_that_may_have_been_replaced_are_linearizable)
{
    fake_groups[1].uuid[0] = 0xff;
    client_assert(&a, "READMODE SESSION " EU ":7," US ":9", "+OK\r\n");
    ck_assert_int_eq(exec_in(&a, 0)->mode, EXEC_SESSION);
    ck_assert_int_eq(exec_in(&a, 1)->mode, EXEC_LINEARIZABLE);
    ck_assert_uint_eq(exec_in(&a, 1)->revision, 0);
    ck_assert_int_eq(exec_in(&a, 2)->mode, EXEC_LINEARIZABLE);
}
END_TEST

/* The client has written "k" when it had been given to the third group. Here neither copy knows that yet. */
START_TEST(keys_may_belong_to_a_group_whose_copy_is_behind)
{
    client_assert(&a, "READMODE SESSION " EU ":0," US ":0," AP ":9", "+OK\r\n");
    (void)client_send(&a, "GET k");
    fake_assert_in_group(0, "GET k");
    ck_assert_int_eq(fake_oldest()->mode, EXEC_LINEARIZABLE);
    fake_finish_status("1");
    client_assert(&b, "READMODE SESSION " EU ":0," US ":0," AP ":0", "+OK\r\n");
    (void)client_send(&b, "GET k");
    ck_assert_int_eq(fake_oldest()->mode, EXEC_SESSION);
}
END_TEST

START_TEST(a_number_is_a_revision_of_the_first_group)
{
    client_assert(&a, "READMODE SESSION 5", "+OK\r\n");
    ck_assert_uint_eq(exec_in(&a, 0)->revision, 5);
    ck_assert_uint_eq(exec_in(&a, 1)->revision, 0);
}
END_TEST

START_TEST(the_mode_holds_in_all_groups)
{
    (void)exec_in(&a, 1);
    client_assert(&a, "READMODE STALE 100", "+OK\r\n");
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(exec_in(&a, i)->mode, EXEC_STALE);
        ck_assert_uint_eq(exec_in(&a, i)->stale_max_us, 100000);
    }
    client_assert(&a, "RESET", "+RESET\r\n");
    ck_assert_int_eq(exec_in(&a, 2)->mode, EXEC_LINEARIZABLE);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_tokens");
    TCase *seen = tcase_create("seen");

    tcase_add_checked_fixture(seen, setup, teardown);
    tcase_add_test(seen, the_token_names_groups_by_uuid);
    tcase_add_test(seen, a_token_is_taken_by_group);
    tcase_add_test(seen, reads_of_a_group_that_may_have_been_replaced_are_linearizable);
    tcase_add_test(seen, keys_may_belong_to_a_group_whose_copy_is_behind);
    tcase_add_test(seen, a_number_is_a_revision_of_the_first_group);
    tcase_add_test(seen, the_mode_holds_in_all_groups);
    suite_add_tcase(suite, seen);
    return suite_run(suite);
}
