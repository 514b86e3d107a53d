/* Commands that would wait, in scripts. */
#include "tests/unit/script_probe.h"

START_TEST(blocking_pops_do_not_wait_in_a_script)
{
    probe_script(&probe, "RPUSH l a b c; ZADD z 1 m");
    ck_assert_str_eq(eval("return redis.call('BLPOP', 'none', 'l', 0)"), "*2 $l $a");
    ck_assert_str_eq(eval("return redis.call('BLMOVE', 'l', 'to', 'LEFT', 'LEFT', 0)"), "$b");
    ck_assert_str_eq(eval("return redis.call('BZPOPMIN', 'z', 0)"), "*3 $z $m $1");
    ck_assert_str_eq(eval("return server.call('BRPOP', 'none', 0)"), "_");
    ck_assert_str_eq(probe_ask(&probe, "LRANGE to 0 -1"), "*1 $b");
    probe.level = 7;
    ck_assert_ptr_nonnull(strstr(eval("return redis.pcall('BLPOP', 'l', 0)"), "not allowed from script"));
    ck_assert_str_eq(eval("return redis.call('BLMPOP', 0, 1, 'l', 'LEFT')"), "*2 $l *1 $c");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("script_blocking");
    TCase *tcase = tcase_create("script_blocking");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, blocking_pops_do_not_wait_in_a_script);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
