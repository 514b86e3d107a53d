#include "base/levels.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static const struct probe_row rows[] = {
    {"SADD s a b a", ":2"},
    {"SADD s a; SADD s a b", ":1"},
    {"SADD s a b; SREM s a x; SMEMBERS s", "~1 $b"},
    {"SADD s a; SREM s a; EXISTS s", ":0"},
    {"SREM s a", ":0"},
    {"SMEMBERS s", "~0"},
    {"SADD s a b c; SCARD s", ":3"},
    {"SADD s a ''; SISMEMBER s ''", ":1"},
    {"SISMEMBER s a", ":0"},
    {"SADD s a c; SMISMEMBER s a b c", "*3 :1 :0 :1"},
    {"SET s 1; SADD s a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"SADD s 1 2; OBJECT ENCODING s", "$intset"},
    {"SADD s 1 x; OBJECT ENCODING s", "$hashtable"},
    {"SADD s 1 x; SREM s x; OBJECT ENCODING s", "$intset"},
    {"SADD s a; TYPE s", "+set"},
    /* Moving and taking */
    {"SADD s a b; SMOVE s t a; SMEMBERS t", "~1 $a"},
    {"SADD s a b; SMOVE s t x", ":0"},
    {"SADD s a; SMOVE s s a", ":1"},
    {"SADD s a; SMOVE s t a; EXISTS s", ":0"},
    {"SET t 1; SMOVE s t a", ":0"},
    {"SET t 1; SADD s a; SMOVE s t a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"SADD s a; SPOP s", "$a"},
    {"SADD s a; SPOP s; EXISTS s", ":0"},
    {"SPOP s", "_"},
    {"SPOP s 2", "~0"},
    {"SADD s a; SPOP s -1", "-ERR value is out of range, must be positive"},
    {"SADD s a b c; SPOP s 2; SCARD s", ":1"},
    {"SADD s a; SRANDMEMBER s", "$a"},
    {"SADD s a; SRANDMEMBER s -3", "*3 $a $a $a"},
    {"SADD s a; SRANDMEMBER s 3", "*1 $a"},
    {"SADD s a; SRANDMEMBER s -9223372036854775807",
     "-ERR value is out of range, at most 16777216 elements can be repeated"},
    /* Several sets */
    {"SADD a 1 2 3; SADD b 2 3 4; SINTER a b", "~2 $2 $3"},
    {"SADD a 1 2 3; SADD b 2; SINTER a b nothing", "~0"},
    {"SADD a 1 2; SADD b 2 3; SUNION a b nothing a", "~3 $1 $2 $3"},
    {"SADD a 1 2 3; SADD b 2; SDIFF a b nothing", "~2 $1 $3"},
    {"SADD a 1 2 3; SDIFF a a", "~0"},
    {"SADD a 1 2 3; SADD b 2 3 4; SINTERCARD 2 a b", ":2"},
    {"SADD a 1 2 3; SADD b 2 3 4; SINTERCARD 2 a b LIMIT 1", ":1"},
    {"SINTERCARD 0 a", "-ERR numkeys should be greater than 0"},
    {"SINTERCARD 2 a", "-ERR Number of keys can't be greater than number of args"},
    {"SINTERCARD 1 a LIMIT -1", "-ERR LIMIT can't be negative"},
    {"SET b 1; SINTER nothing b", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"SADD a 1 2; SADD b 2 3; SUNIONSTORE a a b", ":3"},
    {"SADD a 1 2; SADD b 2 3; SUNIONSTORE a b a; SMEMBERS a", "~3 $2 $3 $1"},
    {"SADD a 1 2; SADD b 2 3; SINTERSTORE a a b; SMEMBERS a", "~1 $2"},
    {"SADD a 1; EXPIRE a 10; SDIFFSTORE a a b; TTL a", ":-1"},
    {"SET c x; SADD a 1 2; SDIFFSTORE c a; TYPE c", "+set"},
    {"SET c x; SINTERSTORE c a b; EXISTS c", ":0"},
    {"SET a x; SUNIONSTORE c a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

/* Members from `from` on, every `step`-th one. */
static void write_members(struct probe *probe, const char *command, const char *key, unsigned from, unsigned step)
{
    char line[1500];
    for (unsigned i = from; i < 3000;) {
        snprintf(line, sizeof line, "%s %s", command, key);
        for (unsigned n = 0; n < 50 && i < 3000; n++, i += step) {
            append_text(line, sizeof line, " member-%u", i);
        }
        probe_ask(probe, line);
    }
}

START_TEST(large_sets_are_as_small_ones)
{
    struct probe probe;
    probe_init(&probe);
    write_members(&probe, "SADD", "a", 0, 1);
    write_members(&probe, "SADD", "b", 0, 2);
    ck_assert_str_eq(probe_ask(&probe, "SINTERCARD 2 a b"), ":1500");
    ck_assert_str_eq(probe_ask(&probe, "SDIFFSTORE a a b"), ":1500");
    ck_assert_str_eq(probe_ask(&probe, "SMISMEMBER a member-1 member-2"), "*2 :1 :0");
    ck_assert_str_eq(probe_ask(&probe, "SUNIONSTORE b a b"), ":3000");
    write_members(&probe, "SREM", "b", 1, 2);
    ck_assert_str_eq(probe_ask(&probe, "SCARD b"), ":1500");
    probe_ask(&probe, "SPOP b 1499");
    ck_assert_str_eq(probe_ask(&probe, "SCARD b"), ":1");
    probe_ask(&probe, "DEL a b");
    ck_assert_uint_eq(store_memory(probe.store), 0);
    probe_fini(&probe);
}
END_TEST

/* What SPOP takes must not depend on how the memory of a replica came about, nor on the revision, which is another one
 * where a script runs before its effects are logged. */
START_TEST(replicas_pop_the_same)
{
    struct probe probes[2];
    char popped[2][200];
    for (unsigned i = 0; i < 2; i++) {
        probe_init(&probes[i]);
        if (i == 1) {
            probe_ask(&probes[i], "SET other 1");
        }
        probe_ask(&probes[i], "SADD s 1 2 3 4 5 6 7 8 9 10 11 12");
        snprintf(popped[i], sizeof popped[i], "%s", probe_ask(&probes[i], "SPOP s 5"));
        append_text(popped[i], sizeof popped[i], " left %s", probe_ask(&probes[i], "SMEMBERS s"));
    }
    ck_assert_str_eq(popped[0], popped[1]);
    probe_fini(&probes[0]);
    probe_fini(&probes[1]);
}
END_TEST

/* All commands of an entry have the same time. */
START_TEST(equal_sets_lose_different_members)
{
    static const char *const names[] = {"red", "blue", "red"}; /* the last one in another database */
    char first[3][200];
    struct probe probe;
    probe_init(&probe);
    probe.level = _i == 0 ? LEVEL_PICKS : LEVEL_PICKS - 1;
    for (unsigned i = 0; i < 3; i++) {
        char line[64];
        probe.database = i / 2;
        (void)snprintf(line, sizeof line, "SADD %s 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20", names[i]);
        probe_ask(&probe, line);
        (void)snprintf(line, sizeof line, "SPOP %s 10", names[i]);
        (void)snprintf(first[i], sizeof first[i], "%s", probe_ask(&probe, line));
    }
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(strcmp(first[i], first[(i + 1) % 3]) != 0, _i == 0); /* old entries must mean the same */
    }
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_sets");
    TCase *tcase = tcase_create("cmd_sets");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, large_sets_are_as_small_ones);
    tcase_add_test(tcase, replicas_pop_the_same);
    tcase_add_loop_test(tcase, equal_sets_lose_different_members, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
