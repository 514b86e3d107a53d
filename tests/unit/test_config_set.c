/* CONFIG SET: options of this node change at once, those of the whole cluster as the cluster says. */
#include "base/levels.h"
#include "store/settings.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct client a;

static void setup(void)
{
    fake_setup();
    fake_feature_level = STORE_LEVEL_MAX;
    client_open(&a, 1);
}

static void teardown(void)
{
    if (a.session != NULL) {
        client_close(&a);
    }
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_teardown();
}

/* Let the timers run until there is output. */
static void assert_answer(const char *text)
{
    for (unsigned i = 0; i < 2000 && a.conn.out.len == 0; i++) {
        (void)uv_run(&fake_loop, UV_RUN_ONCE);
    }
    ck_assert_str_eq(client_output(&a), text);
}

START_TEST(own_options_change_at_once)
{
    client_assert(&a, "CONFIG SET snapshot-rate 1mb timeout 5", "+OK\r\n");
    ck_assert_uint_eq(fake_config.snapshot_rate, 1048576);
    ck_assert_uint_eq(fake_config.timeout_s, 5);
    ck_assert_uint_eq(fake_config_changes, 1);
    ck_assert_uint_eq(fake_last, 0);
}
END_TEST

START_TEST(all_change_or_none)
{
    static const struct {
        const char *command, *error;
    } rows[] = {
        {"CONFIG SET log-keep 1mb timeout -1",
         "-ERR CONFIG SET failed (possibly related to argument 'timeout') - argument must be between 0 and "
         "31536000 inclusive\r\n"},
        {"CONFIG SET maxmemory much timeout 5",
         "-ERR CONFIG SET failed (possibly related to argument 'maxmemory') - argument must be a memory value\r\n"},
        {"CONFIG SET log-keep 1mb port 1",
         "-ERR CONFIG SET failed (possibly related to argument 'port') - can't set immutable config\r\n"},
        {"CONFIG SET log-keep 1mb nosuch 1",
         "-ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'\r\n"},
        {"CONFIG SET log-keep 1mb log-keep 2mb",
         "-ERR CONFIG SET failed (possibly related to argument 'log-keep') - duplicate parameter\r\n"},
        {"CONFIG SET timeout 5 tls-cert-file x",
         "-ERR CONFIG SET failed (possibly related to argument 'tls-cert-file') - this node was started without a "
         "certificate: give it one, and restart it\r\n"},
        {"CONFIG SET requirepass p maxmemory 1mb",
         "-ERR CONFIG SET failed (possibly related to argument 'requirepass') - can't be changed together with other "
         "options of the whole cluster\r\n"},
    };
    const uint64_t before = fake_config.log_keep_bytes;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        client_assert(&a, rows[i].command, rows[i].error);
    }
    ck_assert_uint_eq(fake_config.log_keep_bytes, before);
    ck_assert_uint_eq(fake_config_changes, 0);
    ck_assert_uint_eq(fake_last, 0);
}
END_TEST

START_TEST(the_cluster_answers_for_its_options)
{
    client_assert(&a, "CONFIG SET timeout 5 maxmemory 1mb", "");
    fake_assert_oldest("lockstep.settings always maxmemory number 1048576");
    ck_assert_uint_eq(fake_config.timeout_s, 0);
    fake_finish_status("OK");
    assert_answer("+OK\r\n");
    ck_assert_uint_eq(fake_config.timeout_s, 5);
    ck_assert_uint_eq(fake_config.maxmemory, 0); /* the node changes it when the entry is applied */
    ck_assert_uint_eq(a.conn.resumed, 1);
}
END_TEST

/* The revision protects rules of `default` that this node has not got yet. */
START_TEST(a_password_changes_the_user_default_as_this_node_knows_it)
{
    client_assert(&a, "CONFIG SET requirepass p", "");
    fake_assert_oldest("lockstep.users default 0 "
                       "on\t#148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940\t~*\t&*\t+@all");
    fake_finish_elements("-TRYAGAIN");
    assert_answer("-TRYAGAIN\r\n");
}
END_TEST

START_TEST(what_the_cluster_refuses_changes_nothing)
{
    client_assert(&a, "CONFIG SET timeout 5 maxmemory 1mb", "");
    fake_finish_elements("-CLUSTERDOWN");
    assert_answer("-CLUSTERDOWN\r\n");
    ck_assert_uint_eq(fake_config.timeout_s, 0);
    ck_assert_uint_eq(fake_config_changes, 0);
}
END_TEST

/* A client that reads the option after OK must see the new value, also on a follower. */
START_TEST(the_answer_waits_until_this_node_has_the_change)
{
    const struct iovec argv[] = {{(void *)"set", 3}, {(void *)"k", 1}, {(void *)"v", 1}};
    client_assert(&a, "CONFIG SET maxmemory 1mb", "");
    exec_session_saw(fake_oldest()->session, 1);
    fake_finish_status("OK");
    for (unsigned i = 0; i < 10; i++) {
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    }
    ck_assert_str_eq(client_output(&a), "");
    fake_apply(argv, 3);
    assert_answer("+OK\r\n");
}
END_TEST

START_TEST(a_client_may_leave_before_the_answer)
{
    client_assert(&a, "CONFIG SET maxmemory 1mb", "");
    client_close(&a);
    fake_finish_status("OK");
}
END_TEST

START_TEST(before_the_upgrade_each_node_has_its_own_value)
{
    fake_feature_level = 1;
    client_assert(&a, "CONFIG SET maxmemory 1mb", "+OK\r\n");
    ck_assert_uint_eq(fake_config.maxmemory, 1048576);
    ck_assert_uint_eq(fake_last, 0);
}
END_TEST

START_TEST(pipeline_order_batch_waits_for_the_upgrade)
{
    fake_feature_level = 8;
    client_assert(&a, "CONFIG SET pipeline-order batch",
                  "-ERR CONFIG SET failed (possibly related to argument 'pipeline-order') - batch needs feature level "
                  "9: upgrade all nodes, then run lockstep upgrade\r\n");
    fake_feature_level = 9;
    client_assert(&a, "CONFIG SET pipeline-order batch", "");
}
END_TEST

START_TEST(a_transaction_can_change_own_options_only)
{
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "CONFIG SET timeout 5", "+QUEUED\r\n");
    client_assert(&a, "CONFIG SET maxmemory 1mb", "+QUEUED\r\n");
    client_assert(&a, "EXEC",
                  "*2\r\n+OK\r\n-ERR CONFIG SET of an option of the whole cluster can't be part of a transaction\r\n");
    ck_assert_uint_eq(fake_config.timeout_s, 5);
}
END_TEST

/* They would get around the checks of CONFIG SET. */
START_TEST(clients_cannot_use_the_command_of_the_store)
{
    (void)client_send(&a, "lockstep.settings always maxmemory number 1");
    ck_assert_ptr_nonnull(strstr(client_output(&a), "-ERR unknown command 'lockstep.settings'"));
    ck_assert_uint_eq(fake_last, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("config_set");
    TCase *tcase = tcase_create("config_set");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, own_options_change_at_once);
    tcase_add_test(tcase, all_change_or_none);
    tcase_add_test(tcase, a_password_changes_the_user_default_as_this_node_knows_it);
    tcase_add_test(tcase, the_cluster_answers_for_its_options);
    tcase_add_test(tcase, what_the_cluster_refuses_changes_nothing);
    tcase_add_test(tcase, the_answer_waits_until_this_node_has_the_change);
    tcase_add_test(tcase, a_client_may_leave_before_the_answer);
    tcase_add_test(tcase, before_the_upgrade_each_node_has_its_own_value);
    tcase_add_test(tcase, pipeline_order_batch_waits_for_the_upgrade);
    tcase_add_test(tcase, a_transaction_can_change_own_options_only);
    tcase_add_test(tcase, clients_cannot_use_the_command_of_the_store);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
