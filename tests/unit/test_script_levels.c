/* Scripts and libraries during a rolling upgrade: they can use nothing that older nodes don't know. */
#include "tests/unit/script_probe.h"

#define UNKNOWN "-ERR Unknown Redis command called from script"
/* Calls the command in ARGV[1], whose words are separated by blanks. */
#define CALL "local t = {} for w in ARGV[1]:gmatch('%S+') do t[#t + 1] = w end return redis.pcall(unpack(t))"

START_TEST(commands_of_a_higher_level_are_unknown)
{
    const struct store_command *row;
    unsigned n = 0;
    (void)probe_ask(&probe, "XADD k 1-0 a b");
    probe.level = 7;
    ck_assert_str_eq(ASK("EVAL", CALL, "0", "XDELEX k IDS 1 1-0"), UNKNOWN);
    for (unsigned i = 0; (row = store_command_at(i)) != NULL; i++) {
        if (row->level > probe.level) {
            char line[128];
            int len = snprintf(line, sizeof line, "%s", row->name);
            for (int word = 1; word < abs(row->arity); word++) {
                len += snprintf(line + len, sizeof line - (size_t)len, " k");
            }
            ck_assert_str_eq(ASK("EVAL", CALL, "0", line), UNKNOWN);
            n++;
        }
    }
    ck_assert_uint_ge(n, 5);
    probe.level = 8;
    ck_assert_str_eq(ASK("EVAL", CALL, "0", "XDELEX k IDS 1 1-0"), "*1 :1");
}
END_TEST

static const char *const newer_calls[] = {
    "XDELEX s IDS 1 1-0",
    "XADD s IDMP p i * a b",
    "XADD s IDMPAUTO p * a b",
    "XADD s KEEPREF MAXLEN 1 * a b",
    "XTRIM s MAXLEN 0 DELREF",
    "XTRIM s MAXLEN 0 ACKED",
    "XREADGROUP GROUP g c CLAIM 0 STREAMS s >",
    "BITOP DIFF to a a",
    "BITOP DIFF1 to a a",
    "BITOP ANDOR to a a",
    "BITOP ONE to a a",
    "ZUNIONSTORE to 1 z AGGREGATE COUNT",
    "ZINTERSTORE to 1 z AGGREGATE COUNT",
    "GEOSEARCHSTORE to z BYPOLYGON 3 0 0 0 2 2 0",
};

/* In a script, behind IDMP, and both. */
START_TEST(options_of_a_higher_level_are_refused)
{
    char guarded[128];
    (void)snprintf(guarded, sizeof guarded, "IDMP producer 1 %s", newer_calls[_i]);
    probe.level = 7;
    (void)probe_script(&probe, "XADD s 1-0 a b; XGROUP CREATE s g 0; SET a 1; GEOADD z 0.5 0.5 m");
    (void)ASK("SCRIPT", "LOAD", CALL);
    const uint64_t revision = store_revision(probe.store);
    ck_assert_int_eq(ASK("EVAL", CALL, "0", newer_calls[_i])[0], '-');
    ck_assert_int_eq(ASK("IDMP", "producer", "2", "EVAL", CALL, "0", newer_calls[_i])[0], '-');
    ck_assert_uint_eq(store_revision(probe.store), revision);
    ck_assert_int_eq(probe_ask(&probe, guarded)[0], '-');
    probe.level = 8;
    ck_assert_int_ne(ASK("IDMP", "producer", "3", "EVAL", CALL, "0", newer_calls[_i])[0], '-');
}
END_TEST

static const char *const newer_libraries[] = {
    "#!lua name=l\nserver.register_function('f', function() return 1 end)",
    "#!lua name=l\nif redis.REDIS_VERSION_NUM > 0x70100 then redis.register_function('f', function() return 1 end) end",
    "#!lua name=l\nif redis.REDIS_VERSION > '7.1' then redis.register_function('f', function() return 1 end) end",
};

START_TEST(a_library_that_older_nodes_cannot_load_is_refused)
{
    struct iovec restore[] = {{"FUNCTION", 8}, {"RESTORE", 7}, {NULL, 0}};
    const struct store_request request = {.command = store_command_find("function", 8), .argv = restore, .argc = 3};
    char dump[256];
    ck_assert_str_eq(ASK("FUNCTION", "LOAD", newer_libraries[_i]), "$l");
    (void)ASK("FUNCTION", "DUMP");
    ck_assert_uint_le(probe.len, sizeof dump);
    restore[2] = (struct iovec){memcpy(dump, probe.text + 1, probe.len - 1), probe.len - 1};
    (void)ASK("FUNCTION", "FLUSH");

    for (probe.level = 7; probe.level <= 8; probe.level++) {
        begin();
        ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
        ck_assert_int_eq(end()[0], probe.level < 8 ? '-' : '+');
        ck_assert_int_eq(ASK("FUNCTION", "LOAD", "REPLACE", newer_libraries[_i])[0], probe.level < 8 ? '-' : '$');
        ck_assert_str_eq(ASK("FCALL", "f", "0"), probe.level < 8 ? "-ERR Function not found" : ":1");
    }
}
END_TEST

START_TEST(a_library_that_all_nodes_can_load_is_stored)
{
    probe.level = 7;
    ck_assert_str_eq(ASK("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)"),
                     "$l");
    ck_assert_str_eq(ASK("FCALL", "f", "0"), ":1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("script_levels");
    TCase *tcase = tcase_create("script_levels");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, commands_of_a_higher_level_are_unknown);
    tcase_add_loop_test(tcase, options_of_a_higher_level_are_refused, 0, sizeof newer_calls / sizeof newer_calls[0]);
    tcase_add_loop_test(tcase, a_library_that_older_nodes_cannot_load_is_refused, 0,
                        sizeof newer_libraries / sizeof newer_libraries[0]);
    tcase_add_test(tcase, a_library_that_all_nodes_can_load_is_stored);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
