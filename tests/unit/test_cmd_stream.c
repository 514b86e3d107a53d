#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define THREE "XADD s 1-1 a 1; XADD s 2-0 b 2; XADD s 2-5 c 3 d 4; "
#define TOO_SMALL "-ERR The ID specified in XADD is equal or smaller than the target stream top item"

static const struct probe_row rows[] = {
    {"XADD s 5-3 a 1", "$5-3"},
    {"XADD s 5 a 1", "$5-0"},
    {"XADD s * a 1", "$1700000000000-0"},
    {"XADD s * a 1; XADD s * a 1", "$1700000000000-1"},
    {"XADD s 1800000000000-7 a 1; XADD s * a 1", "$1800000000000-8"},
    {"XADD s 5-3 a 1; XADD s 5-* a 1", "$5-4"},
    {"XADD s 5-* a 1", "$5-0"},
    {"XADD s 0-* a 1", "$0-1"},
    {"XADD s 5-3 a 1; XADD s 5-3 a 1", TOO_SMALL},
    {"XADD s 5-3 a 1; XADD s 4-* a 1", TOO_SMALL},
    {"XADD s 0-0 a 1", "-ERR The ID specified in XADD must be greater than 0-0"},
    {"XADD s x a 1", "-ERR Invalid stream ID specified as stream command argument"},
    {"XADD s 18446744073709551615-18446744073709551615 a 1; XADD s * a 1",
     "-ERR The stream has exhausted the last possible ID, unable to add more items"},
    {"XADD s * a 1 b", "-ERR wrong number of arguments for 'xadd' command"},
    {"XADD s NOMKSTREAM * a 1", "_"},
    {"XADD s * a 1; TYPE s", "+stream"},
    {"XADD s * a 1; OBJECT ENCODING s", "$stream"},
    /* Reading */
    {"XLEN s", ":0"},
    {THREE "XLEN s", ":3"},
    {THREE "XRANGE s - +", "*3 *2 $1-1 *2 $a $1 *2 $2-0 *2 $b $2 *2 $2-5 *4 $c $3 $d $4"},
    {THREE "XRANGE s 2 2 COUNT 1", "*1 *2 $2-0 *2 $b $2"},
    {THREE "XRANGE s (2-0 +", "*1 *2 $2-5 *4 $c $3 $d $4"},
    {THREE "XREVRANGE s (2-0 -", "*1 *2 $1-1 *2 $a $1"},
    {THREE "XREVRANGE s + - COUNT 2", "*2 *2 $2-5 *4 $c $3 $d $4 *2 $2-0 *2 $b $2"},
    {THREE "XRANGE s 3 +", "*0"},
    {"XRANGE s - +", "*0"},
    {"XRANGE s (18446744073709551615-18446744073709551615 +", "-ERR invalid start ID for the interval"},
    {THREE "XREAD STREAMS s 2-0", "=1 |2 $s *1 *2 $2-5 *4 $c $3 $d $4"},
    {THREE "XREAD COUNT 1 STREAMS s s 0 2", "=2 |2 $s *1 *2 $1-1 *2 $a $1 |2 $s *1 *2 $2-5 *4 $c $3 $d $4"},
    {THREE "XREAD STREAMS s t 2-5 0", "*_"},
    {THREE "XREAD STREAMS s 18446744073709551615-18446744073709551615", "*_"},
    {THREE "XREAD BLOCK 0 STREAMS s $", "*_"},
    {THREE "XREAD STREAMS s x", "-ERR Invalid stream ID specified as stream command argument"},
    {"SET s 1; XREAD STREAMS t s 0 0", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"XREAD STREAMS s t 0",
     "-ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified."},
    {"XREAD COUNT 1 COUNT 2", "-ERR syntax error"},
    {"XREAD BLOCK -1 STREAMS s 0", "-ERR timeout is negative"},
    {"XREAD NOACK STREAMS s 0", "-ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead."},
    {"XINFO STREAM s", "-ERR no such key"},
    {THREE "XDEL s 1-1; XINFO STREAM s",
     "%16 $length :2 $radix-tree-keys :1 $radix-tree-nodes :2 $last-generated-id $2-5 $max-deleted-entry-id $1-1 "
     "$entries-added :3 $recorded-first-entry-id $2-0 $idmp-duration :100 $idmp-maxsize :100 $pids-tracked :0 "
     "$iids-tracked :0 $iids-added :0 $iids-duplicates :0 $groups :0 $first-entry *2 $2-0 *2 $b $2 $last-entry *2 $2-5 "
     "*4 $c $3 $d $4"},
    {THREE "XINFO STREAM s FULL COUNT 1",
     "%15 $length :3 $radix-tree-keys :1 $radix-tree-nodes :2 $last-generated-id $2-5 $max-deleted-entry-id $0-0 "
     "$entries-added :3 $recorded-first-entry-id $1-1 $idmp-duration :100 $idmp-maxsize :100 $pids-tracked :0 "
     "$iids-tracked :0 $iids-added :0 $iids-duplicates :0 $entries *1 *2 $1-1 *2 $a $1 $groups *0"},
    /* Removing */
    {THREE "XDEL s 2-0 9-9", ":1"},
    {THREE "XDEL s 1-1 2-0 2-5; XLEN s", ":0"},
    {THREE "XDEL s 1-1 2-0 2-5; EXISTS s", ":1"},
    {THREE "XDEL s 2-5; XADD s 2-5 a 1", TOO_SMALL},
    {THREE "XTRIM s MAXLEN 1", ":2"},
    {THREE "XTRIM s MINID 2; XRANGE s - + COUNT 1", "*1 *2 $2-0 *2 $b $2"},
    {THREE "XTRIM s MAXLEN ~ 0 LIMIT 2; XLEN s", ":1"},
    {THREE "XADD s MAXLEN = 2 3-0 a 1; XLEN s", ":2"},
    {"XTRIM s MAXLEN -1", "-ERR The MAXLEN argument must be >= 0."},
    {"XTRIM s MAXLEN 5 LIMIT 1", "-ERR syntax error, LIMIT cannot be used without the special ~ option"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

START_TEST(long_stream_is_as_a_short_one)
{
    struct probe probe;
    char line[100];
    probe_init(&probe);
    for (unsigned i = 1; i <= 2000; i++) {
        snprintf(line, sizeof line, "XADD s %u-1 field %u", i, i);
        probe_ask(&probe, line);
    }
    ck_assert_str_eq(probe_ask(&probe, "XLEN s"), ":2000");
    ck_assert_str_eq(probe_ask(&probe, "XRANGE s 1500 1500"), "*1 *2 $1500-1 *2 $field $1500");
    ck_assert_str_eq(probe_ask(&probe, "XTRIM s MAXLEN 500"), ":1500");
    ck_assert_str_eq(probe_ask(&probe, "XRANGE s - + COUNT 1"), "*1 *2 $1501-1 *2 $field $1501");
    probe_ask(&probe, "DEL s");
    ck_assert_uint_eq(store_memory(probe.store), 0);
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_stream");
    TCase *tcase = tcase_create("cmd_stream");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, long_stream_is_as_a_short_one);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
