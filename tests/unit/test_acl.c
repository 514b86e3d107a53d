/* Users and their rights: rules, decisions, what is stored, and the log of refusals. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/acl/log.h"
#include "cmd/lockstepd/acl/users.h"
#include "cmd/lockstepd/commands/own.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static struct command_table *table;

static void setup(void)
{
    table = command_table_new(&own_commands);
    ck_assert_ptr_nonnull(table);
}

static void teardown(void)
{
    command_table_free(table);
}

static struct iovec text_of(const char *text)
{
    return (struct iovec){(void *)(uintptr_t)text, strlen(text)};
}

/* Applies rules that are separated by commas. Gives the first error; NULL: there is none. */
static const char *apply(struct acl_user *user, const char *rules)
{
    char copy[1024];
    const char *error = NULL;
    (void)snprintf(copy, sizeof copy, "%s", rules);
    for (char *rule = strtok(copy, ","); rule != NULL && error == NULL; rule = strtok(NULL, ",")) {
        error = acl_user_apply(user, table, text_of(rule));
    }
    return error;
}

static const char *written(const struct acl_user *user, char separator)
{
    static char text[4096];
    struct resp_buffer buffer;
    resp_buffer_init(&buffer);
    acl_user_write(user, &buffer, separator);
    ck_assert_uint_lt(buffer.len, sizeof text);
    memcpy(text, buffer.data, buffer.len);
    text[buffer.len] = '\0';
    resp_buffer_fini(&buffer);
    return text;
}

#define HASH_OF_P "148de9c5a7a44d19e56cd9ae1a554bf67847afb0c58f6e12fa29ac7ddfca9940"
#define NOTHING "resetchannels -@all"

static const struct {
    const char *rules, *text;
} rules[] = {
    {"", "off " NOTHING},
    {"+@all,-migrate,-REPLICAOF,-module|load,-cluster|reset",
     "off resetchannels +@all -migrate -replicaof -module|load -cluster|reset"},
    {"-psync,+psync,+@json,-JSON.SET,-sentinel", "off " NOTHING " +psync +@json -json.set -sentinel"},
    {"on,>p,#" HASH_OF_P, "on #" HASH_OF_P " " NOTHING},
    {"nopass,>p", "off #" HASH_OF_P " " NOTHING},
    {">p,nopass", "off nopass " NOTHING},
    {">p,<p", "off " NOTHING},
    {"db=2,DB=01,(resetdbs),(db=1 alldbs)",
     "off resetchannels db=1 -@all (resetchannels resetdbs -@all) (" NOTHING ")"},
    {"db=1,reset", "off " NOTHING},
    {"allkeys,allchannels,allcommands", "off ~* &* +@all"},
    {"~a,%R~b,%W~b,%r~c", "off ~a ~b %R~c " NOTHING},
    {"%RW~*,~b", "off %RW~* ~b " NOTHING},
    {"&a,&a,&b", "off resetchannels &a &b -@all"},
    {"+GET,+config|get,+@read,-get", "off " NOTHING " +config|get +@read -get"},
    {"+config|get,-config", "off " NOTHING " -config"},
    {"+select|0,+select|1", "off " NOTHING " +select|0 +select|1"},
    {"+get,+@all", "off resetchannels +@all"},
    {"(~a +get),(&b)", "off " NOTHING " (~a " NOTHING " +get) (resetchannels &b -@all)"},
    {"(~a +get),clearselectors,on", "on " NOTHING},
    {"on,nopass,~a,+get,(~b),reset", "off " NOTHING},
};

/* What is stored gives the same user again. */
START_TEST(rules_become_a_text_and_back)
{
    struct acl_user *user = acl_user_new(text_of("ann")), *copy = acl_user_new(text_of("ann"));
    char stored[4096];
    ck_assert_ptr_null(apply(user, rules[_i].rules));
    ck_assert_str_eq(written(user, ' '), rules[_i].text);
    (void)snprintf(stored, sizeof stored, "%s", written(user, '\t'));
    ck_assert_ptr_null(acl_user_read(copy, table, text_of(stored)));
    ck_assert_str_eq(written(copy, '\t'), stored);
    ck_assert_mem_eq(copy->parts[0]->commands, user->parts[0]->commands, sizeof copy->parts[0]->commands);
    acl_user_free(user);
    acl_user_free(copy);
}
END_TEST

static const struct {
    const char *rules, *error;
} errors[] = {
    {"+nothing", "Unknown command"},
    {"-migrat", "Unknown command"},
    {"-", "Unknown command"},
    {"-json.set\t+@all", "Unknown command"},
    {"+@nothing", "Unknown command"},
    {"-select|0", "Unknown command"},
    {"+config|nothing", "Unknown command"},
    {"+config|get|x", "first-arg"},
    {"+config|", "Syntax error"},
    {"nonsense", "Syntax error"},
    {"%~a", "Syntax error"},
    {"%R", "Syntax error"},
    {"%X~a", "Syntax error"},
    {"~a b", "Syntax error"},
    {"&a b", "Syntax error"},
    {"+select|0\tfoo", "Syntax error"},
    {"+select|0 foo", "Syntax error"},
    {"+select|\x01", "Syntax error"},
    {"~*,~a", "'allkeys'"},
    {"&*,&a", "'allchannels'"},
    {"<p", "does not exist"},
    {"#abc", "64 characters"},
    {"(~a +nothing)", "Unknown command"},
    {"(on)", "Syntax error"},
};

/* So that a user who was removed and created again is another one. */
/* While a cluster is upgraded, an old node changes a user that a new one has made. */
START_TEST(rules_of_newer_versions_are_kept)
{
    static const char stored[] =
        "on\t~*\t&*\t+@all\t-newer.command\t-@newer\t(~a resetchannels -@all +get +newer.command)";
    struct acl_user *user = acl_user_new(text_of("ann"));
    ck_assert_ptr_null(acl_user_read(user, table, text_of(stored)));
    ck_assert_str_eq(written(user, '\t'), stored);
    ck_assert(!user->allows_all);
    ck_assert_ptr_eq(acl_user_apply(user, table, text_of("-newer.command")), acl_unknown_command);
    ck_assert_ptr_null(acl_user_apply(user, table, text_of("-get")));
    ck_assert_ptr_nonnull(strstr(written(user, '\t'), "+@all\t-newer.command\t-@newer\t-get"));
    acl_user_free(user);
}
END_TEST

START_TEST(a_new_user_has_a_serial_number)
{
    struct acl_users users;
    ck_assert(acl_users_init(&users, table));
    struct acl_user *a = acl_users_copy(&users, text_of("ann")), *b = acl_users_copy(&users, text_of("ann"));
    struct acl_user *read = acl_user_new(text_of("ann"));
    ck_assert_uint_ne(a->serial, 0);
    ck_assert_uint_ne(a->serial, b->serial);
    const char *text = written(a, '\t');
    ck_assert_uint_eq(acl_user_serial(text_of(text)), a->serial);
    ck_assert_ptr_null(acl_user_read(read, table, text_of(text)));
    ck_assert_uint_eq(read->serial, a->serial);
    ck_assert_str_eq(written(a, ' '), "off " NOTHING);
    ck_assert_ptr_nonnull(apply(a, "serial:000000000000000a"));
    acl_user_free(a);
    acl_user_free(b);
    acl_user_free(read);
    acl_users_fini(&users);
}
END_TEST

START_TEST(wrong_rules_are_explained)
{
    struct acl_user *user = acl_user_new(text_of("ann"));
    const char *error = apply(user, errors[_i].rules);
    ck_assert_ptr_nonnull(error);
    ck_assert_msg(strstr(error, errors[_i].error) != NULL, "%s: %s", errors[_i].rules, error);
    acl_user_free(user);
}
END_TEST

static const struct {
    const char *rules, *command;
    enum acl_result verdict;
} decisions[] = {
    {"+get,~a*", "GET ab", ACL_ALLOWED},
    {"+get,~a*", "GET b", ACL_NO_KEY},
    {"+get,~a*", "SET a v", ACL_NO_COMMAND},
    {"+@all,%R~a", "COPY a b", ACL_NO_KEY},
    {"+@all,%R~a,%W~b", "COPY a b", ACL_ALLOWED},
    {"+@all,%W~a", "SET a v", ACL_ALLOWED},
    {"+@all,%W~a", "SET a v GET", ACL_NO_KEY},
    {"+@all,%R~a", "BITFIELD a GET u8 0", ACL_ALLOWED},
    {"+@all,%W~a", "BITFIELD a SET u8 0 1", ACL_NO_KEY},
    {"+@all,%R~a,%W~a", "RENAME a a", ACL_ALLOWED},
    {"+@all,~a", "EVAL x 2 a b", ACL_NO_KEY},
    {"+@all,~a", "XREAD STREAMS a b 0 0", ACL_NO_KEY},
    {"+@all,~a", "SORT a STORE b", ACL_NO_KEY},
    {"+@all,&a*", "PUBLISH ab x", ACL_ALLOWED},
    {"+@all,&a*", "SUBSCRIBE ab b", ACL_NO_CHANNEL},
    {"+@all,&a*", "PSUBSCRIBE a*", ACL_ALLOWED},
    {"+@all,&a*", "PSUBSCRIBE ab*", ACL_NO_CHANNEL},
    {"+@all,&a*", "UNSUBSCRIBE b", ACL_ALLOWED},
    {"+config|get", "CONFIG GET x", ACL_ALLOWED},
    {"+config|get", "CONFIG SET x y", ACL_NO_COMMAND},
    {"+config,-config|set", "CONFIG SET x y", ACL_NO_COMMAND},
    {"+config|get", "CONFIG HELP", ACL_ALLOWED},
    {"+get", "CONFIG HELP", ACL_NO_COMMAND},
    {"+select|1", "SELECT 1", ACL_ALLOWED},
    {"+select|1", "SELECT 0", ACL_NO_COMMAND},
    {"", "AUTH x", ACL_ALLOWED},
    {"db=1", "GET a", ACL_NO_DATABASE}, /* all these commands run in database 0 */
    {"db=1,+@all,~*", "SELECT 1", ACL_ALLOWED},
    {"db=1,+@all,~*", "SELECT 16", ACL_ALLOWED}, /* it gets its own error */
    {"db=1,+@all,~*", "MOVE a 1", ACL_NO_DATABASE},
    {"db=1,+@all,~*", "SWAPDB 1 1", ACL_ALLOWED},
    {"db=1,+@all,~*", "EVAL x 0", ACL_NO_DATABASE},
    {"db=1,+@all,~*", "EXEC", ACL_ALLOWED},
    {"db=1,+@all,~*,&*", "SPUBLISH a x", ACL_ALLOWED},
    {"db=0,+@all,~*", "COPY a b REPLACE DB 1", ACL_NO_DATABASE},
    {"db=0,+@all,~*", "CHECK XX a MOVE a 1", ACL_NO_DATABASE},
    {"db=0,+@all,~*", "CLIENT TRACKING on PREFIX bcast", ACL_ALLOWED},
    {"db=0,+@all,~*,(db=1 +@all ~*)", "MOVE a 1", ACL_NO_DATABASE},
    {"db=1,+get,~a,(db=0 +ping)", "GET a", ACL_NO_COMMAND},
    {"db=16,+@all,~*", "GET a", ACL_NO_DATABASE},
    {"+get,(~a +set)", "SET a v", ACL_ALLOWED},
    {"+get,(~a +set)", "GET a", ACL_NO_KEY},
    {"+idmp,~a,~p", "IDMP p 1 SET a v", ACL_NO_COMMAND},
    {"+idmp,+set,~a,~p", "IDMP p 1 SET a v", ACL_ALLOWED},
    {"+idmp,+set,~a,~p", "IDMP p 1 SET b v", ACL_NO_KEY},
    {"+idmp,+set,~a,%R~p", "IDMP p 1 SET a v", ACL_NO_KEY},
    {"+idmp,+set,~a,~p", "IDMP q 1 SET a v", ACL_NO_KEY},
    {"+idmp,+check,+set,~a", "CHECK NX a IDMP q 1 SET a v", ACL_NO_KEY},
    {"+idmp,~a", "IDMP q 1", ACL_NO_KEY},
    {"+check,+set,~a", "CHECK NX b SET a v", ACL_NO_KEY},
    {"+check,~a", "CHECK NX a SET a v", ACL_NO_COMMAND},
    {"+xread,~a[x]*", "XREAD STREAMS __feed__:ax 0", ACL_ALLOWED},
    {"+xread,~a[x\\]*", "XREAD STREAMS __feed__:ax 0", ACL_NO_KEY}, /* the set has no end: only two bytes fit */
    {"+xread,~a[x-]*", "XREAD STREAMS __feed__:ax 0", ACL_NO_KEY},
    {"+xread,~a\\*", "XREAD STREAMS __feed__:a* 0", ACL_NO_KEY},
    {"+@all,~a*", "CHECK XX a XREAD STREAMS __feed__:a 0", ACL_NO_KEY}, /* there it is a key */
    {"+@all,~b,~__feed__:*", "CHECK XX b XREAD STREAMS __feed__:a 0", ACL_ALLOWED},
};

START_TEST(commands_are_allowed_or_not)
{
    struct acl_user *user = acl_user_new(text_of("ann"));
    struct iovec argv[16] = {{.iov_len = 0}};
    char copy[256];
    unsigned argc = 0;
    ck_assert_ptr_null(apply(user, decisions[_i].rules));
    (void)snprintf(copy, sizeof copy, "%s", decisions[_i].command);
    for (char *word = strtok(copy, " "); word != NULL; word = strtok(NULL, " ")) {
        argv[argc++] = text_of(word);
    }
    const struct command_entry *entry = command_table_find(table, argv[0].iov_base, argv[0].iov_len);
    ck_assert_msg(acl_check(user, table, entry, &(struct store_queued){argv, argc, 0}).verdict == decisions[_i].verdict,
                  "%s: %s", decisions[_i].rules, decisions[_i].command);
    acl_user_free(user);
}
END_TEST

/* There the name of a change feed is that of a key. */
START_TEST(scripts_read_no_change_feeds)
{
    const struct iovec argv[] = {text_of("XREAD"), text_of("STREAMS"), text_of("__feed__:a"), text_of("0")};
    const struct command_entry *xread = command_table_find(table, "xread", 5);
    struct acl_user *user = acl_user_new(text_of("ann"));
    ck_assert_ptr_null(apply(user, "+@all,~a*"));
    ck_assert_int_eq(acl_check(user, table, xread, &(struct store_queued){argv, 4, 0}).verdict, ACL_ALLOWED);
    ck_assert_int_eq(acl_check_called(user, table, xread, &(struct store_queued){argv, 4, 0}).verdict, ACL_NO_KEY);
    acl_user_free(user);
}
END_TEST

START_TEST(a_disabled_user_is_not_let_in)
{
    struct acl_user *user = acl_user_new(text_of("ann"));
    ck_assert_ptr_null(apply(user, ">p,>q"));
    ck_assert(!acl_user_check_password(user, text_of("p")));
    ck_assert_ptr_null(apply(user, "on"));
    ck_assert(acl_user_check_password(user, text_of("p")));
    ck_assert(acl_user_check_password(user, text_of("q")));
    ck_assert(!acl_user_check_password(user, text_of("r")));
    ck_assert(!acl_user_check_password(user, text_of("")));
    ck_assert_ptr_null(apply(user, "nopass"));
    ck_assert(acl_user_check_password(user, text_of("r")));
    acl_user_free(user);
}
END_TEST

/* --- Users of the cluster ----------------------------------------------------------------------------------------- */

static char events[256];

static void changed(void *ctx, struct acl_user *user)
{
    (void)ctx;
    (void)snprintf(events + strlen(events), sizeof events - strlen(events), "+%s ", user->name);
}

static void removed(void *ctx, struct acl_user *user)
{
    (void)ctx;
    (void)snprintf(events + strlen(events), sizeof events - strlen(events), "-%s ", user->name);
}

static const char *follow(struct acl_users *users, struct probe *probe, const char *commands)
{
    const struct acl_listener listener = {.changed = changed, .removed = removed};
    events[0] = '\0';
    ck_assert_str_eq(probe_script(probe, commands), "+OK");
    ck_assert(acl_users_follow(users, probe->store, &listener) == (events[0] != '\0'));
    return events;
}

START_TEST(users_follow_the_settings_of_the_cluster)
{
    struct acl_users users;
    struct probe probe;
    probe_init(&probe);
    ck_assert(acl_users_init(&users, table));
    ck_assert(users.standard->allows_all);
    ck_assert_str_eq(follow(&users, &probe, "lockstep.users bob 0 on ann 0 on"), "+ann +bob ");
    ck_assert_str_eq(users.at[0]->name, "ann");
    ck_assert_ptr_eq(acl_users_find_id(&users, acl_user_id(text_of("bob"))), users.at[1]);
    const struct acl_user *ann = users.at[0];
    ck_assert_str_eq(follow(&users, &probe, "lockstep.users ann 1 off"), "+ann ");
    ck_assert_ptr_eq(users.at[0], ann); /* clients point to it */
    ck_assert(!ann->enabled);
    ck_assert_str_eq(follow(&users, &probe, "lockstep.settings always other number 1"), "");
    ck_assert_str_eq(follow(&users, &probe, "lockstep.users ann 2 ''"), "-ann ");
    ck_assert_str_eq(follow(&users, &probe, "lockstep.users ann 0 serial:000000000000000a\ton"), "+ann ");
    ck_assert_str_eq(follow(&users, &probe, "lockstep.users ann 5 serial:000000000000000a\toff"), "+ann ");
    ck_assert_str_eq(
        follow(&users, &probe, "lockstep.users ann 6 ''; lockstep.users ann 0 serial:000000000000000b\ton"),
        "-ann +ann "); /* clients of the first one must not get the rights of the second one */
    ck_assert_str_eq(follow(&users, &probe, "lockstep.users default 0 on"), "+default ");
    ck_assert(!users.standard->allows_all);
    acl_users_set_password(&users, "#" HASH_OF_P); /* the cluster's rules count */
    ck_assert_uint_eq(users.standard->passwords.n, 0);
    acl_users_fini(&users);
    probe_fini(&probe);
}
END_TEST

START_TEST(a_file_keeps_the_users)
{
    char dir[] = "/tmp/lockstep-acl-XXXXXX", command[64];
    struct acl_users users;
    struct probe probe;
    ck_assert_ptr_nonnull(mkdtemp(dir));
    probe_init(&probe);
    ck_assert(acl_users_init(&users, table));
    acl_users_load(&users, dir); /* there is none */
    (void)follow(&users, &probe, "lockstep.users bob 0 on default 0 off");
    ck_assert(acl_users_save(&users, dir));
    acl_users_fini(&users);
    ck_assert(acl_users_init(&users, table));
    acl_users_load(&users, dir);
    ck_assert_uint_eq(users.n, 2);
    ck_assert(acl_users_find(&users, text_of("bob"))->enabled);
    ck_assert_uint_eq(acl_users_find(&users, text_of("bob"))->version, 1); /* as other nodes know it */
    ck_assert(!users.standard->enabled);
    ck_assert_str_eq(follow(&users, &probe, "lockstep.users bob 1 ''"), "+default -bob ");
    acl_users_fini(&users);
    probe_fini(&probe);
    (void)snprintf(command, sizeof command, "rm -r %s", dir);
    ck_assert_int_eq(system(command), 0);
}
END_TEST

/* --- The log ------------------------------------------------------------------------------------------------------ */

START_TEST(equal_refusals_are_one_entry)
{
    static struct acl_log log;
    struct acl_refusal like = {.reason = ACL_NO_KEY, .updated_ms = 1000, .object = "k", .user = "ann"};
    acl_log_add(&log, &like);
    like.updated_ms = 2000;
    acl_log_add(&log, &like);
    ck_assert_uint_eq(log.n, 1);
    ck_assert_uint_eq(log.entries[0]->count, 2);
    ck_assert_uint_eq(log.entries[0]->created_ms, 1000);
    like.updated_ms = 70000;
    acl_log_add(&log, &like);
    ck_assert_uint_eq(log.n, 2);
    for (unsigned i = 0; i < 2 * ACL_LOG_ENTRIES_MAX; i++) {
        (void)snprintf(like.object, sizeof like.object, "%u", i);
        acl_log_add(&log, &like);
    }
    ck_assert_uint_eq(log.n, ACL_LOG_ENTRIES_MAX);
    ck_assert_str_eq(log.entries[0]->object, "255");
    ck_assert_uint_eq(log.totals[ACL_NO_KEY], 3 + 2 * ACL_LOG_ENTRIES_MAX);
    acl_log_clear(&log);
    ck_assert_uint_eq(log.n, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("acl");
    TCase *tests = tcase_create("acl");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(tests, rules_become_a_text_and_back, 0, (int)(sizeof rules / sizeof rules[0]));
    tcase_add_loop_test(tests, wrong_rules_are_explained, 0, (int)(sizeof errors / sizeof errors[0]));
    tcase_add_loop_test(tests, commands_are_allowed_or_not, 0, (int)(sizeof decisions / sizeof decisions[0]));
    tcase_add_test(tests, rules_of_newer_versions_are_kept);
    tcase_add_test(tests, a_new_user_has_a_serial_number);
    tcase_add_test(tests, scripts_read_no_change_feeds);
    tcase_add_test(tests, a_disabled_user_is_not_let_in);
    tcase_add_test(tests, users_follow_the_settings_of_the_cluster);
    tcase_add_test(tests, a_file_keeps_the_users);
    tcase_add_test(tests, equal_refusals_are_one_entry);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
