/* Options that came with LEVEL_OPTIONS. The replies are those of Redis 8.8 or Valkey 9.1. */
#include "base/levels.h"
#include "tests/unit/store_probe.h"

#define BITS "SET x \xf0\x0f; SET y \xcc; SET z \xaa\x03\x01; "
#define SETS "ZADD a 10 p 20 q; ZADD b 30 q 40 r; "
#define PLACES "GEOADD g 1 1 in 3 3 notch 5.5 4 arm 9 9 far; "
#define NOTCHED "BYPOLYGON 5 0 0 6 0 6 6 3 2 0 6"

/* The last command of each has such an option. */
static const struct probe_row rows[] = {
    {"HSET h a 1 b 2; HSCAN h 0 NOVALUES", "*2 $0 *2 $a $b"},
    {"HSET h a 1 b 2; HSCAN h 0 novalues MATCH b", "*2 $0 *1 $b"},
    {"ZADD z 1 a 2 b; ZSCAN z 0 COUNT 5 NOSCORES", "*2 $0 *2 $a $b"},
    {"SADD s a; SSCAN s 0 NOVALUES", "-ERR NOVALUES option can only be used in HSCAN"},
    {"SCAN 0 NOSCORES", "-ERR NOSCORES option can only be used in ZSCAN"},
    {"SET b foobar; BITCOUNT b -2", ":7"},
    {BITS "BITOP ONE to y x", ":2"},
    {"BITOP DIFF to x", "-ERR BITOP DIFF must be called with at least two source keys."},
    {SETS "ZUNION 2 a b AGGREGATE COUNT", "*3 $p $r $q"},
    {SETS "ZINTERSTORE to 2 a b AGGREGATE COUNT", ":1"},
    {PLACES "GEOSEARCH g " NOTCHED " ASC", "*2 $in $arm"},
    {PLACES "GEOSEARCHSTORE to g " NOTCHED, ":2"},
    {PLACES "GEOSEARCH g BYPOLYGON 4 -180 -85 180 -85 180 85 -180 85 COUNT 9 ANY", "*4 $in $notch $arm $far"},
    {PLACES "GEOSEARCH g BYPOLYGON 3 1 1 1 1 1 1", "*0"},
    {"GEOSEARCH g BYPOLYGON 3 0 0 1 1 2", "-ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"},
    {"GEOSEARCH g BYPOLYGON x 0 0 1 1 2 2", "-ERR invalid number of vertices"},
};

/* The last command shows what one with such an option has stored. */
static const struct probe_row stored[] = {
    {BITS "BITOP DIFF to x y z; BITFIELD to GET u24 0", "*1 :1051648"},   /* 10 0c 00 */
    {BITS "BITOP DIFF1 to x y z; BITFIELD to GET u24 0", "*1 :917505"},   /* 0e 00 01 */
    {BITS "BITOP ANDOR to x y z; BITFIELD to GET u24 0", "*1 :14680832"}, /* e0 03 00 */
    {BITS "BITOP ONE to x y z; BITFIELD to GET u24 0", "*1 :1444865"},    /* 16 0c 01 */
    {BITS "BITOP DIFF to none x; BITFIELD to GET u16 0", "*1 :0"},
    {SETS "ZINTERSTORE to 2 a b WEIGHTS 2 5 AGGREGATE COUNT; ZCOUNT to 7 7", ":1"},
    {SETS "ZUNIONSTORE to 2 a b AGGREGATE COUNT; ZCOUNT to 1 1", ":2"},
};

START_TEST(option_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

START_TEST(option_stores_its_result)
{
    probe_check_row(&stored[_i]);
}
END_TEST

/* Nodes of the release before apply the same log. A transaction takes even a read there. */
START_TEST(option_is_unknown_below_its_level)
{
    struct probe probe;
    char script[256];
    struct iovec argv[32];
    unsigned argc = 0;
    struct store_batch batch;

    probe_init(&probe);
    probe.level = LEVEL_OPTIONS - 1;
    snprintf(script, sizeof script, "PING; %s", rows[_i].script);
    char *last = strrchr(script, ';');
    *last++ = '\0';
    probe_script(&probe, script);
    for (char *word = strtok(last, " "); word != NULL; word = strtok(NULL, " ")) {
        argv[argc++] = (struct iovec){word, strlen(word)};
    }
    const struct store_queued queued = {.argv = argv, .argc = argc};
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    ck_assert_int_eq(store_batch_add_transaction(&batch, NULL, 0, &queued, 1), STORE_OK);
    probe.len = 0;
    probe_seal(&probe, &batch, &probe.base);
    ck_assert_str_eq(probe.text, "*1 -ERR syntax error");
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_options");
    TCase *tcase = tcase_create("cmd_options");
    tcase_add_loop_test(tcase, option_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_loop_test(tcase, option_stores_its_result, 0, (int)(sizeof stored / sizeof stored[0]));
    tcase_add_loop_test(tcase, option_is_unknown_below_its_level, 0, (int)(sizeof rows / sizeof rows[0]));
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
