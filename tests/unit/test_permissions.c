/* Sessions and the users of the cluster: who is let in, and what happens when users change. */
#include "base/levels.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/users/accounting.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct client a, b;
static char dir[64];

static void setup(void)
{
    char error[CONFIG_ERROR_MAX], flag[] = "--dir", *argv[] = {flag, dir};
    fake_setup();
    (void)snprintf(dir, sizeof dir, "/tmp/lockstep-rights-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    ck_assert(config_read_flags(&fake_config, 2, argv, 0, error)); /* for the file of users */
    fake_fresh_us = fake_now_us;
    client_open(&a, 1);
    client_open(&b, 2);
}

static void teardown(void)
{
    char command[128];
    client_close(&a);
    client_close(&b);
    fake_teardown();
    (void)snprintf(command, sizeof command, "rm -r %s", dir);
    ck_assert_int_eq(system(command), 0);
}

/* The log brings a user; "" removes it. */
static void change_user(const char *name, const char *revision, const char *rules)
{
    const struct iovec argv[] = {{(void *)(uintptr_t) "lockstep.users", 14},
                                 {(void *)(uintptr_t)name, strlen(name)},
                                 {(void *)(uintptr_t)revision, strlen(revision)},
                                 {(void *)(uintptr_t)rules, strlen(rules)}};
    fake_apply(argv, 4);
    permissions_sync_users(fake_sessions->permissions);
}

START_TEST(a_client_has_the_rights_of_its_user)
{
    change_user("ann", "0", "on\tnopass\t~a\t+get\t+client|id");
    client_assert(&a, "AUTH ann x", "+OK\r\n");
    client_assert(&a, "CLIENT ID", ":1\r\n");
    client_assert(&a, "CLIENT LIST", "-NOPERM this user has no permissions to run the 'client|list' command\r\n");
    client_assert(&a, "GET b", "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n");
    change_user("ann", "1", "on\tnopass\t~a\t+@all");
    client_assert(&a, "ACL WHOAMI", "$3\r\nann\r\n");
    client_assert(&a, "RESET", "+RESET\r\n");
    client_assert(&a, "ACL WHOAMI", "$7\r\ndefault\r\n");
}
END_TEST

START_TEST(usage_is_counted_for_a_user_until_it_is_deleted)
{
    const struct user_usages *usages = &fake_sessions->observer.users;
    const struct user_usage *standard = user_usages_find(usages, acl_user_id(arg_of("default")));
    const uint64_t id = acl_user_id(arg_of("ann"));

    change_user("ann", "0", "on\tnopass\t+@all");
    ck_assert_uint_eq(standard->connections, 2);
    client_assert(&a, "AUTH ann x", "+OK\r\n");
    client_assert(&a, "ACL WHOAMI", "$3\r\nann\r\n");
    const struct user_usage *ann = user_usages_find(usages, id);
    ck_assert_uint_eq(ann->connections, 1);
    ck_assert_uint_eq(standard->connections, 1);
    ck_assert_uint_gt(ann->cpu_ns, 0);
    client_assert(&a, "RESET", "+RESET\r\n");
    accounting_tick(fake_sessions);
    ck_assert_ptr_eq(user_usages_find(usages, id), ann);
    ck_assert_uint_eq(ann->connections, 0);
    ck_assert_uint_eq(ann->requests, 2);
    ck_assert_uint_eq(standard->requests, 1);
    change_user("ann", "1", "");
    accounting_tick(fake_sessions);
    ck_assert_ptr_null(user_usages_find(usages, id));
}
END_TEST

START_TEST(conditions_of_exec_need_the_right_to_read_their_keys)
{
    change_user("ann", "0", "on\tnopass\t~u:*\t+@all");
    client_assert(&a, "AUTH ann x", "+OK\r\n");
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "SET u:1 2", "+QUEUED\r\n");
    client_assert(&a, "EXEC NX u:1 IFEQ k v",
                  "-EXECABORT Transaction discarded because of: "
                  "NOPERM this user has no permissions to access one of the keys used as arguments\r\n");
    client_assert(&a, "EXEC", "-ERR EXEC without MULTI\r\n");
    (void)client_send(&a, "ACL LOG");
    const char *log = client_output(&a);
    ck_assert_msg(strstr(log, "$7\r\ncontext\r\n$5\r\nmulti\r\n$6\r\nobject\r\n$1\r\nk\r\n") != NULL, "%s", log);
    (void)client_send(&a, "ACL DRYRUN ann EXEC NX k");
    ck_assert_ptr_nonnull(strstr(client_output(&a), "no permissions to access the 'k' key"));
    client_assert(&a, "ACL DRYRUN ann EXEC NX u:1", "+OK\r\n");
}
END_TEST

START_TEST(clients_of_a_removed_user_are_disconnected)
{
    change_user("ann", "0", "on\tnopass\t+ping");
    client_assert(&a, "AUTH ann x", "+OK\r\n");
    change_user("ann", "1", "");
    ck_assert(a.conn.closed);
    ck_assert(!b.conn.closed);
    client_assert(&a, "PING", "-NOAUTH Authentication required.\r\n");
}
END_TEST

/* `_i` 1: the leader has newer rules. */
START_TEST(a_node_that_lags_asks_the_leader_before_a_login)
{
    change_user("ann", "0", "on\tnopass\t+@all");
    fake_fresh_us = 0;
    fake_is_led = true;
    client_assert(&a, "AUTH ann x", "");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_assert_oldest("DBSIZE");
    struct store_reply *reply = fake_begin();
    if (_i == 1) {
        reply->ops->error(reply, ERROR_STALE_USER, strlen(ERROR_STALE_USER));
    } else {
        reply->ops->integer(reply, 0);
    }
    fake_end();
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_int_eq(strncmp(client_output(&a), _i == 1 ? "-TRYAGAIN" : "+OK\r\n", 5), 0);
    client_assert(&a, "ACL WHOAMI", _i == 1 ? "$7\r\ndefault\r\n" : "$3\r\nann\r\n");
}
END_TEST

/* `_i` 1: the leader is too old to compare rules. */
START_TEST(a_login_that_the_leader_has_confirmed_outlives_its_password)
{
    change_user("ann", "0", "on\tnopass\t+@all");
    fake_feature_level = _i == 1 ? 7 : STORE_LEVEL_MAX;
    fake_fresh_us = 0;
    fake_is_led = true;
    client_assert(&a, "AUTH ann x", "");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    struct store_reply *reply = fake_begin();
    reply->ops->integer(reply, 0);
    fake_end();
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    change_user("ann", "1", "on\t+@all");
    client_assert(&a, "PING", _i == 1 ? "-NOAUTH Authentication required.\r\n" : "+PONG\r\n");
}
END_TEST

/* This node may lag, so only the leader can say that there is no such user. */
START_TEST(an_unknown_user_is_deleted_through_the_log)
{
    client_assert(&a, "ACL DELUSER ann", "");
    fake_assert_oldest("lockstep.users ann 0 ");
    fake_finish_status("OK");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_str_eq(client_output(&a), ":0\r\n");
}
END_TEST

START_TEST(a_node_that_loads_does_not_deny_a_user)
{
    fake_loading = true;
    (void)client_send(&a, "ACL DELUSER ann");
    ck_assert_int_eq(strncmp(client_output(&a), "-LOADING", 8), 0);
}
END_TEST

START_TEST(listeners_must_keep_their_channels)
{
    change_user("ann", "0", "on\tnopass\t&news\t+subscribe");
    client_assert(&a, "AUTH ann x", "+OK\r\n");
    client_assert(&a, "SUBSCRIBE news", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    change_user("ann", "1", "on\tnopass\t&n*\t+subscribe");
    ck_assert(!a.conn.closed);
    change_user("ann", "2", "on\tnopass\t&x\t+subscribe");
    ck_assert(a.conn.closed);
}
END_TEST

START_TEST(a_new_password_shuts_out_new_clients_only)
{
    struct client c;
    change_user("default", "0", "on\t~*\t&*\t+@all");
    client_assert(&a, "ACL WHOAMI", "$7\r\ndefault\r\n");
    client_open(&c, 3);
    client_assert(&c, "ACL WHOAMI", "-NOAUTH Authentication required.\r\n");
    change_user("default", "1", "on\tnopass\t~*\t&*\t+@all");
    client_assert(&c, "ACL WHOAMI", "$7\r\ndefault\r\n");
    client_close(&c);
}
END_TEST

/* The password may have been set while the node was down. */
START_TEST(clients_that_came_while_the_copy_was_old_need_the_password)
{
    struct client c, d, e, f;
    fake_fresh_us = 0;
    client_open(&c, 3);
    client_open(&d, 4);
    client_assert(&c, "ACL WHOAMI", "$7\r\ndefault\r\n");
    change_user("ann", "0", "on\tnopass\t+acl");
    client_open(&e, 5);
    client_open(&f, 6);
    client_assert(&e, "AUTH default x", "+OK\r\n"); /* any password will do */
    client_assert(&f, "AUTH ann x", "+OK\r\n");
    fake_fresh_us = 1; /* nobody can subscribe earlier */
    client_assert(&d, "SUBSCRIBE news", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n");
    change_user("default", "0", "on\t~*\t&*\t+@all");
    client_assert(&c, "ACL WHOAMI", "-NOAUTH Authentication required.\r\n");
    client_assert(&e, "ACL WHOAMI", "-NOAUTH Authentication required.\r\n");
    change_user("ann", "1", "on\t+acl");
    client_assert(&f, "ACL WHOAMI", "-NOAUTH Authentication required.\r\n");
    ck_assert(d.conn.closed);
    client_assert(&a, "ACL WHOAMI", "$7\r\ndefault\r\n");
    client_close(&c);
    client_close(&d);
    client_close(&e);
    client_close(&f);
}
END_TEST

START_TEST(an_old_password_is_checked_again)
{
    static const char p[] = "on\t#148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940\t+acl";
    struct client c;
    change_user("ann", "0", p);
    client_assert(&a, "AUTH ann p", "+OK\r\n");
    fake_fresh_us = 0;
    client_open(&c, 3);
    client_assert(&c, "AUTH ann p", "+OK\r\n");
    change_user("ann", "1", p);
    client_assert(&c, "ACL WHOAMI", "$3\r\nann\r\n");
    change_user("ann", "2", "on\t+acl");
    client_assert(&c, "ACL WHOAMI", "-NOAUTH Authentication required.\r\n");
    client_assert(&a, "ACL WHOAMI", "$3\r\nann\r\n"); /* it came in time */
    client_close(&c);
}
END_TEST

START_TEST(clients_are_not_doubtful_for_ever)
{
    struct client c;
    fake_fresh_us = 0;
    client_open(&c, 3);
    fake_fresh_us = ++fake_now_us;
    permissions_tick(fake_sessions->permissions);
    change_user("default", "0", "on\t~*\t&*\t+@all");
    client_assert(&c, "ACL WHOAMI", "$7\r\ndefault\r\n");
    client_close(&c);
}
END_TEST

/* A snapshot and half of the log may bring back a user that was removed, or an open `default`. */
START_TEST(old_content_does_not_replace_the_file_of_users)
{
    struct client c;
    change_user("default", "0", "on\t~*\t&*\t+@all");
    fake_fresh_us = 0;
    permissions_attach(fake_sessions->permissions); /* as after a restart */
    change_user("default", "1", "on\tnopass\t~*\t&*\t+@all");
    client_open(&c, 3);
    client_assert(&c, "ACL WHOAMI", "-NOAUTH Authentication required.\r\n");
    fake_fresh_us = fake_now_us;
    permissions_sync_users(fake_sessions->permissions);
    client_assert(&c, "ACL WHOAMI", "$7\r\ndefault\r\n");
    client_close(&c);
}
END_TEST

/* The cluster has a password, which a node that joins can't know before it has the cluster's data. */
START_TEST(a_node_that_joined_lets_nobody_in_before_it_knows_the_users)
{
    static const char wait[] = "-LOADING Redis is loading the dataset in memory\r\n";
    struct client c;
    fake_fresh_us = 0;
    fake_config.n_joined = 1;
    permissions_attach(fake_sessions->permissions);
    client_open(&c, 3);
    client_assert(&c, "GET k", wait);
    client_assert(&c, "CONFIG SET timeout 5", wait);
    client_assert(&c, "AUTH default x", wait);
    client_assert(&c, "HELLO 3 AUTH default x", wait);
    ck_assert_ptr_null(permissions_admit_anonymous(fake_sessions->permissions, "127.0.0.1:1"));
    change_user("default", "0", "on\t~*\t&*\t+@all"); /* part of the log */
    client_assert(&c, "GET k", wait);
    (void)client_send(&c, "LOCKSTEP STATUS");
    ck_assert_int_eq(client_output(&c)[0], '$');
    fake_fresh_us = fake_now_us;
    permissions_sync_users(fake_sessions->permissions);
    client_assert(&c, "GET k", "-NOAUTH Authentication required.\r\n");
    client_close(&c);
}
END_TEST

START_TEST(a_large_request_at_a_node_that_joined_can_be_retried)
{
    struct client c;
    fake_fresh_us = 0;
    fake_config.n_joined = 1;
    permissions_attach(fake_sessions->permissions);
    client_open(&c, 3);
    session_malformed(c.session, NULL, "ERR Protocol error: unauthenticated multibulk length");
    ck_assert_str_eq(client_output(&c), "-LOADING Redis is loading the dataset in memory\r\n");
    client_close(&c);
}
END_TEST

START_TEST(a_node_that_joined_a_cluster_without_passwords_serves_all)
{
    char text[8];
    struct client c;
    fake_fresh_us = 0;
    fake_config.n_joined = 1;
    permissions_attach(fake_sessions->permissions);
    client_open(&c, 3);
    fake_fresh_us = fake_now_us;
    permissions_sync_users(fake_sessions->permissions);
    client_assert(&c, "ACL WHOAMI", "$7\r\ndefault\r\n");
    ck_assert(small_file_read(dir, "users", text, sizeof text));
    fake_fresh_us = 0;
    permissions_attach(fake_sessions->permissions); /* started again, without a leader */
    client_assert(&c, "ACL WHOAMI", "$7\r\ndefault\r\n");
    client_close(&c);
}
END_TEST

START_TEST(a_node_that_stops_writes_the_newest_users)
{
    char text[1024];
    change_user("ann", "0", "on");
    change_user("ann", "1", "off"); /* too soon for the file */
    ck_assert(small_file_read(dir, "users", text, sizeof text));
    ck_assert_ptr_nonnull(strstr(text, "ann\ton"));
    permissions_detach(fake_sessions->permissions);
    ck_assert(small_file_read(dir, "users", text, sizeof text));
    ck_assert_ptr_nonnull(strstr(text, "ann\toff"));
}
END_TEST

/* Ids from 100 on stand for clients on other machines. */
START_TEST(protected_mode_refuses_other_machines)
{
    struct client c;
    fake_config.protected_mode = true;
    client_open(&c, 3);
    ck_assert_str_eq(client_output(&c), "");
    client_close(&c);
    client_open(&c, 100);
    ck_assert(strncmp(client_output(&c), "-DENIED ", 8) == 0);
    ck_assert(c.conn.closing);
    client_close(&c);
    change_user("default", "0", "on\t~*\t&*\t+@all");
    client_open(&c, 100);
    ck_assert_str_eq(client_output(&c), "");
    client_close(&c);
}
END_TEST

START_TEST(a_node_may_keep_its_own_default_user)
{
    fake_sessions->permissions->users.own_default = true;
    change_user("default", "0", "off");
    client_assert(&a, "RESET", "+RESET\r\n");
    client_assert(&a, "ACL WHOAMI", "$7\r\ndefault\r\n");
    /* That is for a cluster which nobody can enter any more. So the node must be able to change the cluster's user. */
    client_assert(&a, "CONFIG SET requirepass p", "");
    fake_assert_oldest("lockstep.users default 1 "
                       "on\t#148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940\t~*\t&*\t+@all");
    fake_finish_status("OK");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rights");
    TCase *tests = tcase_create("rights");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, a_client_has_the_rights_of_its_user);
    tcase_add_test(tests, usage_is_counted_for_a_user_until_it_is_deleted);
    tcase_add_test(tests, conditions_of_exec_need_the_right_to_read_their_keys);
    tcase_add_test(tests, clients_of_a_removed_user_are_disconnected);
    tcase_add_loop_test(tests, a_node_that_lags_asks_the_leader_before_a_login, 0, 2);
    tcase_add_loop_test(tests, a_login_that_the_leader_has_confirmed_outlives_its_password, 0, 2);
    tcase_add_test(tests, an_unknown_user_is_deleted_through_the_log);
    tcase_add_test(tests, a_node_that_loads_does_not_deny_a_user);
    tcase_add_test(tests, listeners_must_keep_their_channels);
    tcase_add_test(tests, a_new_password_shuts_out_new_clients_only);
    tcase_add_test(tests, clients_that_came_while_the_copy_was_old_need_the_password);
    tcase_add_test(tests, an_old_password_is_checked_again);
    tcase_add_test(tests, clients_are_not_doubtful_for_ever);
    tcase_add_test(tests, old_content_does_not_replace_the_file_of_users);
    tcase_add_test(tests, a_node_that_joined_lets_nobody_in_before_it_knows_the_users);
    tcase_add_test(tests, a_large_request_at_a_node_that_joined_can_be_retried);
    tcase_add_test(tests, a_node_that_joined_a_cluster_without_passwords_serves_all);
    tcase_add_test(tests, a_node_that_stops_writes_the_newest_users);
    tcase_add_test(tests, protected_mode_refuses_other_machines);
    tcase_add_test(tests, a_node_may_keep_its_own_default_user);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
