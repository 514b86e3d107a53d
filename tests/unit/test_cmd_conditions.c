#include "base/levels.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static const struct probe_row rows[] = {
    /* Conditions on values: replies of Redis 8.8 */
    {"SET a 1; SET a 2 IFNE 1", "_"},
    {"SET a 1; SET a 2 IFNE 3", "+OK"},
    {"SET a 2 IFNE 3; GET a", "$2"},
    {"SET a 1; SET a 2 IFNE 1 GET", "$1"},
    {"SET a 1; SET a 2 IFEQ 1 IFNE 3", "-ERR syntax error"},
    {"SET a 1; SET a 2 IFNE", "-ERR syntax error"},
    {"SET a 2 IFDNE 0000000000000000; GET a", "$2"},
    {"SET a 2 IFDEQ 0000000000000000", "_"},
    {"SET a 2 IFDNE abc; GET a", "$2"},
    {"SET a 2 IFDEQ abc", "_"},
    {"SET a 1; SET a 2 IFDEQ abc", "-ERR must be exactly 16 hexadecimal characters"},
    {"SET a 1; SET a 2 IFDNE abc", "-ERR must be exactly 16 hexadecimal characters"},
    {"SET a 1; SET a 2 IFDEQ zzzzzzzzzzzzzzzz", "_"},
    {"SET a 1; SET a 2 IFDNE zzzzzzzzzzzzzzzz", "+OK"},
    {"SET u AbC; SET u 1 IFDEQ b39e8b83c4c5d95b", "+OK"},
    {"SET u AbC; SET u 1 IFDEQ B39E8B83C4C5D95B; GET u", "$1"},
    {"SET u AbC; SET u 1 IFDNE B39E8B83C4C5D95B", "_"},
    {"LPUSH l 1; SET l 1 IFNE 3", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"LPUSH l 1; SET l 1 IFDEQ abc", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"SET k Hello\\_world; DIGEST k", "$b6acb9d84a38ff74"},
    {"SET k ''; DIGEST k", "$2d06800538d394c2"},
    {"DIGEST k", "_"},
    {"LPUSH l 1; DIGEST l", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"DELEX a", ":0"},
    {"SET a 1; DELEX a", ":1"},
    {"SET a 1; DELEX a IFEQ 1; EXISTS a", ":0"},
    {"SET a 1; DELEX a IFEQ 2", ":0"},
    {"SET a 1; DELEX a IFNE 1", ":0"},
    {"SET a 1; DELEX a IFNE 2", ":1"},
    {"DELEX a IFNE 2", ":0"},
    {"DELEX a IFDEQ abc", ":0"},
    {"DELEX a FOO 1", ":0"},
    {"SET a 1; DELEX a IFDEQ abc", "-ERR must be exactly 16 hexadecimal characters"},
    {"SET a AbC; DELEX a IFDEQ B39E8B83C4C5D95B", ":1"},
    {"SET a AbC; DELEX a IFDNE B39E8B83C4C5D95B", ":0"},
    {"SET a 1; DELEX a FOO 1", "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"},
    {"SET a 1; DELEX a IFEQ", "-ERR wrong number of arguments for 'delex' command"},
    {"SET a 1; DELEX a IFEQ 1 2", "-ERR wrong number of arguments for 'delex' command"},
    {"LPUSH l 1; DELEX l", ":1"},
    {"LPUSH l 1; DELEX l IFEQ 1", "-ERR Key should be of string type if conditions are specified"},
    {"LPUSH l 1; DELEX l FOO 1", "-ERR Key should be of string type if conditions are specified"},
    /* MSETEX: replies of Redis 8.8 */
    {"MSETEX 1 a 1", ":1"},
    {"MSETEX 2 a 1 b 2 EX 100; TTL b", ":100"},
    {"SET a 1; MSETEX 2 a 2 b 2 NX", ":0"},
    {"SET a 1; MSETEX 2 a 2 b 2 NX; MGET a b", "*2 $1 _"},
    {"SET a 1; MSETEX 2 a 2 b 2 XX", ":0"},
    {"SET a 1; SET b 1; MSETEX 2 a 2 b 3 XX; MGET a b", "*2 $2 $3"},
    {"SET a 1 EX 100; MSETEX 2 a 5 b 6 KEEPTTL; TTL a", ":100"},
    {"SET a 1 EX 100; MSETEX 2 a 5 b 6; TTL a", ":-1"},
    {"MSETEX 2 a 1 a 2 NX; GET a", "$2"},
    {"MSETEX 1 a 1 PXAT 1; EXISTS a", ":0"},
    {"SET a 1; MSETEX 1 a 1 PXAT 1; EXISTS a", ":0"},
    {"MSETEX 1 NX 1 NX; GET NX", "$1"},
    {"MSETEX 0 a 1", "-ERR invalid numkeys value"},
    {"MSETEX -1 a 1", "-ERR invalid numkeys value"},
    {"MSETEX x a 1", "-ERR invalid numkeys value"},
    {"MSETEX 2147483648 a 1", "-ERR invalid numkeys value"},
    {"MSETEX 2147483647 a 1", "-ERR wrong number of key-value pairs"},
    {"MSETEX 2 a 1", "-ERR wrong number of key-value pairs"},
    {"MSETEX 2 a 1 b", "-ERR wrong number of key-value pairs"},
    {"MSETEX 1 a 1 b 2", "-ERR syntax error"},
    {"MSETEX 1 a 1 EX", "-ERR syntax error"},
    {"MSETEX 1 a 1 EX 0", "-ERR invalid expire time in 'msetex' command"},
    {"MSETEX 1 a 1 EX x", "-ERR value is not an integer or out of range"},
    {"MSETEX 1 a 1 EX 1 PX 1", "-ERR syntax error"},
    {"MSETEX 1 a 1 EX 1 KEEPTTL", "-ERR syntax error"},
    {"MSETEX 1 a 1 KEEPTTL EX 1", "-ERR syntax error"},
    {"MSETEX 1 a 1 NX XX", "-ERR syntax error"},
    {"MSETEX 1 a 1 GET", "-ERR syntax error"},
    {"MSETEX 1 a 1 IFEQ 1", "-ERR syntax error"},
    {"MSETEX 1 a", "-ERR wrong number of arguments for 'msetex' command"},
    /* INCREX: replies of Redis 8.8 */
    {"INCREX c", "*2 :1 :1"},
    {"INCREX c; INCREX c BYINT 5", "*2 :6 :5"},
    {"INCREX c BYINT -10", "*2 :-10 :-10"},
    {"INCREX c BYINT x", "-ERR Increment is not an integer or out of range"},
    {"INCREX c BYINT x FOO", "-ERR Increment is not an integer or out of range"},
    {"INCREX c BYINT 1.5", "-ERR Increment is not an integer or out of range"},
    {"INCREX c BYINT 5 BYINT 6", "-ERR syntax error"},
    {"INCREX c BYINT 5 BYFLOAT 6", "-ERR syntax error"},
    {"INCREX c BYINT", "-ERR syntax error"},
    {"INCREX c FOO", "-ERR syntax error"},
    {"SET c 99; INCREX c BYINT 5 UBOUND 100", "*2 :99 :0"},
    {"SET c 99; INCREX c BYINT 5 UBOUND 100 SATURATE", "*2 :100 :1"},
    {"SET c 99; INCREX c BYINT 5 UBOUND 100 SATURATE; GET c", "$100"},
    {"SET c 99; INCREX c BYINT 1 UBOUND 100", "*2 :100 :1"},
    {"SET c 1; INCREX c BYINT -2 LBOUND 0", "*2 :1 :0"},
    {"SET c 1; INCREX c BYINT -2 LBOUND 0 SATURATE", "*2 :0 :-1"},
    {"SET c 9; INCREX c BYINT -1 UBOUND 5", "*2 :9 :0"},
    {"SET c 9; INCREX c BYINT -1 UBOUND 5 SATURATE", "*2 :5 :-4"},
    {"INCREX c BYINT 5 UBOUND 1", "*2 :0 :0"},
    {"INCREX c BYINT 5 UBOUND 1; EXISTS c", ":0"},
    {"INCREX c BYINT 5 UBOUND 0 SATURATE; GET c", "$0"},
    {"INCREX c UBOUND x BYINT y", "-ERR Increment is not an integer or out of range"},
    {"INCREX c UBOUND x EX 0", "-ERR UBOUND is not an integer or out of range"},
    {"INCREX c LBOUND x", "-ERR LBOUND is not an integer or out of range"},
    {"INCREX c LBOUND 5 UBOUND 4 EX 0", "-ERR LBOUND can't be greater than UBOUND"},
    {"INCREX c UBOUND 5 UBOUND 6", "-ERR syntax error"},
    {"INCREX c UBOUND 1.5", "-ERR UBOUND is not an integer or out of range"},
    {"INCREX c SATURATE SATURATE", "-ERR syntax error"},
    {"SET c 9223372036854775807; INCREX c", "*2 :9223372036854775807 :0"},
    {"SET c 9223372036854775807; INCREX c SATURATE", "*2 :9223372036854775807 :0"},
    {"SET c -9223372036854775808; INCREX c BYINT -1 SATURATE", "*2 :-9223372036854775808 :0"},
    {"SET c -9223372036854775808; INCREX c BYINT 9223372036854775807 LBOUND 100 SATURATE",
     "-ERR applied increment would overflow"},
    {"LPUSH c 1; INCREX c", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"LPUSH c 1; INCREX c EX 0", "-ERR invalid expire time in 'increx' command"},
    {"SET c abc; INCREX c", "-ERR value is not an integer or out of range"},
    {"SET c \\_5; INCREX c", "-ERR value is not an integer or out of range"},
    {"INCREX c EX 100; TTL c", ":100"},
    {"SET c 1 EX 100; INCREX c; TTL c", ":100"},
    {"SET c 1 EX 100; INCREX c EX 50; TTL c", ":50"},
    {"SET c 1 EX 100; INCREX c EX 50 ENX; TTL c", ":100"},
    {"SET c 1; INCREX c ENX EX 50; TTL c", ":50"},
    {"SET c 1 EX 100; INCREX c PERSIST; TTL c", ":-1"},
    {"SET c 5 EX 100; INCREX c UBOUND 5 EX 50; TTL c", ":100"},
    {"SET c 5 EX 100; INCREX c UBOUND 5 PERSIST; TTL c", ":100"},
    {"SET c 5; INCREX c PXAT 1", "*2 :6 :1"},
    {"SET c 5; INCREX c PXAT 1; EXISTS c", ":0"},
    {"INCREX c PXAT 1; EXISTS c", ":0"},
    {"INCREX c EX 0", "-ERR invalid expire time in 'increx' command"},
    {"INCREX c EX x", "-ERR value is not an integer or out of range"},
    {"INCREX c EX 1 EX 1", "-ERR syntax error"},
    {"INCREX c EX 1 PERSIST", "-ERR syntax error"},
    {"INCREX c PERSIST EX 1", "-ERR syntax error"},
    {"INCREX c PERSIST ENX", "-ERR syntax error"},
    {"INCREX c ENX PERSIST", "-ERR syntax error"},
    {"INCREX c ENX", "-ERR ENX flag requires an expiration"},
    {"INCREX c ENX UBOUND x", "-ERR UBOUND is not an integer or out of range"},
    {"INCREX c KEEPTTL", "-ERR syntax error"},
    /* NX and XX: replies of Valkey 9.2 */
    {"INCREX c NX", "*2 :1 :1"},
    {"SET c 5; INCREX c NX", "*2 :5 :0"},
    {"SET c 5; INCREX c NX BYINT 3 UBOUND 4 SATURATE", "*2 :5 :0"},
    {"SET c 5; INCREX c NX EX 100; TTL c", ":-1"},
    {"SET c 5; INCREX c XX", "*2 :6 :1"},
    {"INCREX c XX", "*2 :0 :0"},
    {"INCREX c XX; EXISTS c", ":0"},
    {"INCREX c NX XX", "-ERR syntax error"},
    {"INCREX c XX XX", "-ERR syntax error"},
    {"SET c 1.5; INCREX c NX BYFLOAT 0.25", "*2 $1.5 $0"},
    {"INCREX c XX BYFLOAT 0.25", "*2 $0 $0"},
    {"SET c 1.5; INCREX c BYFLOAT 0.25", "*2 $1.75 $0.25"},
    {"SET c 1.5; INCREX c BYFLOAT 0.25; GET c", "$1.75"},
    {"SET c 0.1; INCREX c BYFLOAT 0.2; GET c", "$0.3"},
    {"SET c 0.1; INCREX c BYFLOAT 0.2", "*2 $0.3 $0.2"},
    {"INCREX c BYFLOAT 123456789012345678", "*2 $123456789012345678 $123456789012345678"},
    {"SET c 1.5; INCREX c", "-ERR value is not an integer or out of range"},
    {"SET c 1.5; INCREX c BYFLOAT 10 UBOUND 5.5", "*2 $1.5 $0"},
    {"SET c 1.5; INCREX c BYFLOAT 10 UBOUND 5.5 SATURATE", "*2 $5.5 $4"},
    {"SET c 1.5; INCREX c BYFLOAT -10 LBOUND 0 SATURATE", "*2 $0 $-1.5"},
    {"INCREX c BYFLOAT 1 LBOUND 5 UBOUND 4", "-ERR LBOUND can't be greater than UBOUND"},
    {"INCREX c BYFLOAT 1 LBOUND inf", "-ERR LBOUND can't be greater than UBOUND"},
    {"INCREX c BYFLOAT 1 UBOUND x", "-ERR UBOUND is not a valid float"},
    {"INCREX c BYFLOAT x", "-ERR Increment is not a valid float"},
    {"INCREX c BYFLOAT nan", "-ERR Increment is not a valid float"},
    {"INCREX c BYFLOAT inf", "-ERR BYFLOAT increment cannot be Infinity"},
    {"SET c abc; INCREX c BYFLOAT 1", "-ERR value is not a valid float"},
    {"SET c inf; INCREX c BYFLOAT 1", "-ERR value cannot be Infinity"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

/* Nodes of level 2 know IFEQ alone: while the cluster is at that level, no node may take the others. INCREX is older
 * than its conditions. */
START_TEST(younger_conditions_need_their_level)
{
    struct probe probe;
    probe_init(&probe);
    probe.level = 2;
    probe_ask(&probe, "SET k 1");
    ck_assert_str_eq(probe_ask(&probe, "SET k 2 IFNE 5"), "-ERR syntax error");
    ck_assert_str_eq(probe_ask(&probe, "SET k 2 IFEQ 1"), "+OK");
    probe.level = LEVEL_REFUSALS - 1;
    ck_assert_str_eq(probe_ask(&probe, "INCREX k XX"), "-ERR syntax error");
    ck_assert_str_eq(probe_ask(&probe, "INCREX k NX"), "-ERR syntax error");
    probe_fini(&probe);
}
END_TEST

START_TEST(numbers_are_not_shortened)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "INCREX k BYFLOAT 1e4932 UBOUND inf SATURATE");
    probe_ask(&probe, "GET k");
    ck_assert_uint_eq(probe.len, 1 + 4933);
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_conditions");
    TCase *tcase = tcase_create("cmd_conditions");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, younger_conditions_need_their_level);
    tcase_add_test(tcase, numbers_are_not_shortened);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
