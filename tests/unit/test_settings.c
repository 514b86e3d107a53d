/* Settings of the whole cluster: how the log changes them, and what changes with them. */
#include "store/settings.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

/* All settings as text: "name type value @revision", separated by commas. */
static const char *listed(const struct store *store)
{
    static char text[1024];
    struct store_setting s;
    size_t len = 0;
    text[0] = '\0';
    for (unsigned i = 0; store_setting_at(store, i, &s); i++) {
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%.*s %s %.*s @%llu", i > 0 ? ", " : "",
                                (int)s.name.iov_len, (const char *)s.name.iov_base,
                                s.type == STORE_SETTING_NUMBER ? "number" : "text", (int)s.value.iov_len,
                                (const char *)s.value.iov_base, (unsigned long long)s.revision);
        ck_assert_uint_lt(len, sizeof text);
    }
    return text;
}

static const struct {
    const char *commands, *reply, *settings;
} rows[] = {
    {"lockstep.settings always b number 5", "+OK", "b number 5 @1"},
    {"set k v; lockstep.settings always b number 5 a text x\\_y", "+OK", "a text x y @2, b number 5 @2"},
    {"lockstep.settings always a number 1; lockstep.settings always a text ''", "+OK", "a text  @2"},
    {"lockstep.settings always a number 1; lockstep.settings absent a number 2 b number 3", "+OK",
     "a number 1 @1, b number 3 @2"},
    {"lockstep.settings always a number 1; lockstep.settings absent a number 2; set k v", "+OK", "a number 1 @1"},
    {"lockstep.settings always a number 1; flushall", "+OK", "a number 1 @1"},
    {"lockstep.settings always a number 1 b number -1", "-ERR not a valid setting", ""},
    {"lockstep.settings always a number 01", "-ERR not a valid setting", ""},
    {"lockstep.settings always a number 9223372036854775808", "-ERR not a valid setting", ""},
    {"lockstep.settings always a colour red", "-ERR not a valid setting", ""},
    {"lockstep.settings always '' text x", "-ERR not a valid setting", ""},
    {"lockstep.settings always a text x b text y; lockstep.settings remove a text x b text x c text x", "+OK",
     "b text y @1"},
    {"lockstep.settings sometimes a text x", "-ERR syntax error", ""},
    {"lockstep.settings always a text x b", "-ERR syntax error", ""},
    {"lockstep.users ann 0 on bob 0 off", "+OK", "user-ann text on @1, user-bob text off @1"},
    {"lockstep.users ann 0 on; lockstep.users ann 1 off", "+OK", "user-ann text off @2"},
    {"lockstep.users ann 0 on; lockstep.users ann 1 '' bob 0 on", "+OK", "user-bob text on @2"},
    {"lockstep.users ann 0 on; lockstep.users bob 0 on ann 0 off",
     "-TRYAGAIN the user was changed at the same time: not changed, retry", "user-ann text on @1"},
    {"lockstep.users ann 1 on", "-TRYAGAIN the user was changed at the same time: not changed, retry", ""},
    {"lockstep.users ann 0 on bob", "-ERR syntax error", ""},
};

START_TEST(settings_are_changed_as_one_or_not_at_all)
{
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(probe_script(&probe, rows[_i].commands), rows[_i].reply);
    ck_assert_str_eq(listed(probe.store), rows[_i].settings);
    probe_fini(&probe);
}
END_TEST

START_TEST(a_setting_is_found_by_its_name)
{
    struct probe probe;
    struct store_setting s;
    probe_init(&probe);
    (void)probe_script(&probe, "lockstep.settings always ab number 1 abc number 2 b text x");
    ck_assert(store_setting_find(probe.store, "abc", &s));
    ck_assert_mem_eq(s.value.iov_base, "2", 1);
    ck_assert(store_setting_find(probe.store, "ab", &s));
    ck_assert_mem_eq(s.value.iov_base, "1", 1);
    ck_assert(!store_setting_find(probe.store, "a", &s));
    ck_assert(!store_setting_find(probe.store, "abcd", &s));
    ck_assert(!store_setting_find(probe.store, "c", &s));
    probe_fini(&probe);
}
END_TEST

/* So that replicas with different settings notice it. */
START_TEST(settings_are_part_of_the_digest)
{
    struct probe a, b;
    probe_init(&a);
    probe_init(&b);
    ck_assert_uint_eq(store_settings_digest(a.store), 0);
    (void)probe_script(&a, "lockstep.settings always x number 1 y number 2");
    (void)probe_script(&b, "lockstep.settings always x number 1 y number 3");
    ck_assert_uint_ne(store_digest(a.store), store_digest(b.store));
    ck_assert_uint_ne(store_settings_digest(a.store), store_settings_digest(b.store));
    (void)probe_script(&a, "lockstep.settings always y number 4");
    (void)probe_script(&b, "lockstep.settings always y number 4");
    ck_assert_uint_eq(store_digest(a.store), store_digest(b.store));
    probe_fini(&a);
    probe_fini(&b);
}
END_TEST

START_TEST(their_room_is_bounded)
{
    static char value[STORE_SETTING_VALUE_MAX + 2], line[sizeof value + 100];
    const unsigned fit = STORE_SETTINGS_BYTES_MAX / (STORE_SETTING_VALUE_MAX + 4 + 32);
    struct probe probe;
    probe_init(&probe);
    memset(value, 'x', STORE_SETTING_VALUE_MAX + 1);
    snprintf(line, sizeof line, "lockstep.settings always name text %s", value);
    ck_assert_str_eq(probe_ask(&probe, line), "-ERR not a valid setting");
    value[STORE_SETTING_VALUE_MAX] = '\0';
    for (unsigned i = 0; i <= fit; i++) {
        snprintf(line, sizeof line, "lockstep.settings always %04u text %s", i, value);
        ck_assert_str_eq(probe_ask(&probe, line),
                         i < fit ? "+OK" : "-ERR the settings of the cluster take too much room");
    }
    ck_assert_uint_eq(store_revision(probe.store), fit);
    probe_fini(&probe);
}
END_TEST

/* Users leave room for options, and can always be removed. */
START_TEST(many_users_fill_a_part)
{
    static char rules[STORE_SETTING_VALUE_MAX + 1], line[sizeof rules + 100];
    struct probe probe;
    unsigned n = 0;
    probe_init(&probe);
    memset(rules, 'x', sizeof rules - 1);
    const char *reply = "+OK";
    while (strcmp(reply, "+OK") == 0) {
        snprintf(line, sizeof line, "lockstep.users %04u 0 %s", n++, rules);
        reply = probe_script(&probe, line);
    }
    ck_assert_str_eq(reply, "-ERR the users of the cluster take too much room");
    ck_assert_uint_gt(n, 200);
    ck_assert_str_eq(probe_script(&probe, "lockstep.settings always a number 1"), "+OK");
    ck_assert_str_eq(probe_script(&probe, "lockstep.users 0000 1 ''"), "+OK");
    probe_fini(&probe);
}
END_TEST

/* Otherwise nobody could shut out a user then. */
START_TEST(without_room_settings_can_still_change_and_go)
{
    static char value[STORE_SETTING_VALUE_MAX + 1], line[2 * sizeof value + 100];
    const unsigned fit = STORE_SETTINGS_BYTES_MAX / (STORE_SETTING_VALUE_MAX + 4 + 32);
    struct probe probe;
    probe_init(&probe);
    memset(value, 'x', STORE_SETTING_VALUE_MAX);
    ck_assert_str_eq(probe_ask(&probe, "lockstep.users ann 0 on bob 0 on"), "+OK");
    for (unsigned i = 0; i < fit; i++) {
        snprintf(line, sizeof line, "lockstep.settings always %04u text %s", i, value);
        (void)probe_ask(&probe, line);
    }
    snprintf(line, sizeof line, "lockstep.settings always 0000 text %s", value);
    ck_assert_str_eq(probe_ask(&probe, line), "+OK");
    snprintf(line, sizeof line, "lockstep.settings always 0000 text %s 0000 text %s", value, value);
    ck_assert_str_eq(probe_ask(&probe, line), "-ERR the settings of the cluster take too much room");
    snprintf(line, sizeof line, "lockstep.users ann 1 %s", value);
    ck_assert_str_eq(probe_ask(&probe, line), "-ERR the users of the cluster take too much room");
    ck_assert_str_eq(probe_ask(&probe, "lockstep.users ann 1 no"), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "lockstep.users bob 1 ''"), "+OK");
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("settings");
    TCase *tests = tcase_create("settings");
    tcase_add_loop_test(tests, settings_are_changed_as_one_or_not_at_all, 0, sizeof rows / sizeof rows[0]);
    tcase_add_test(tests, a_setting_is_found_by_its_name);
    tcase_add_test(tests, settings_are_part_of_the_digest);
    tcase_add_test(tests, their_room_is_bounded);
    tcase_add_test(tests, many_users_fill_a_part);
    tcase_add_test(tests, without_room_settings_can_still_change_and_go);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
