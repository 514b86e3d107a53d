#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static const struct probe_row rows[] = {
    {"RPUSH l 3 1 2; SORT l", "*3 $1 $2 $3"},
    {"RPUSH l 3 1 2; SORT l DESC", "*3 $3 $2 $1"},
    {"RPUSH l 10 9 b; SORT l ALPHA", "*3 $10 $9 $b"},
    {"RPUSH l 1 b; SORT l", "-ERR One or more scores can't be converted into double"},
    {"RPUSH l 1.0 1 +1; SORT l", "*3 $+1 $1 $1.0"},
    {"SORT l", "*0"},
    {"SET l 1; SORT l", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"HSET l 1 1; SORT l", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"RPUSH l 3 1 2; SORT l LIMIT 1 5", "*2 $2 $3"},
    {"RPUSH l 3 1 2; SORT l LIMIT -1 1", "*1 $1"},
    {"RPUSH l 3 1 2; SORT l LIMIT 9 1", "*0"},
    {"RPUSH l 3 1 2; SORT l LIMIT 1", "-ERR syntax error"},
    {"RPUSH l 3 1 2; SORT l LIMIT a 1", "-ERR value is not an integer or out of range"},
    {"RPUSH l a b c; MSET w_a 3 w_b 1; SORT l BY w_*", "*3 $c $b $a"},
    {"RPUSH l a b c; MSET w_a y w_b x; SORT l BY w_* ALPHA DESC", "*3 $a $b $c"},
    {"RPUSH l a b; HSET h_a f 2; HSET h_b f 1; SORT l BY h_*->f GET # GET h_*->f GET x", "*6 $b $1 _ $a $2 _"},
    {"RPUSH l a b; HSET h_a f 2; SORT l BY x GET h_* GET w_*->", "*4 _ _ _ _"},
    {"RPUSH l c a b; SORT l BY x", "*3 $c $a $b"},
    {"RPUSH l c a b; SORT l BY x DESC LIMIT 0 2", "*2 $b $a"},
    {"ZADD z 3 a 2 b 1 c; SORT z BY x LIMIT 0 2", "*2 $c $b"},
    {"SADD s c a b; SORT s BY x", "*3 $a $b $c"},
    {"RPUSH l 3 1 2; SORT l STORE d", ":3"},
    {"RPUSH l 3 1 2; SORT l STORE d; LRANGE d 0 -1", "*3 $1 $2 $3"},
    {"RPUSH l 3 1 2; SORT l STORE l; LRANGE l 0 -1", "*3 $1 $2 $3"},
    {"RPUSH l a b; SET w_a 1; SORT l ALPHA GET w_* STORE d; LRANGE d 0 -1", "*2 $1 $"},
    {"SET d 1; SORT l STORE d", ":0"},
    {"SET d 1; SORT l STORE d; EXISTS d", ":0"},
    {"SET d 1; EXPIRE d 10; RPUSH l 1; SORT l STORE d; TTL d", ":-1"},
    {"lockstep.prefix first far: us; RPUSH l 1; SORT l BY far:w_*",
     "-ERR BY option of SORT denied in cluster mode: read the pattern's keys with GET or HGET"},
    {"lockstep.prefix first far: us; RPUSH l 1; SORT l GET f*",
     "-ERR GET option of SORT denied in cluster mode: read the pattern's keys with GET or HGET"},
    {"lockstep.prefix first far: us; RPUSH l 1; SORT l BY x GET #", "*1 $1"},
    {"lockstep.prefix first far: us; RPUSH l 1 2; MSET w_1 9 w_2 8; SORT l BY w_* GET w_*", "*2 $8 $9"},
    {"SORT_RO l STORE d", "-ERR syntax error"},
    {"RPUSH l 2 1; SORT_RO l", "*2 $1 $2"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

/* A small command must not keep all nodes busy: each pattern would copy each of the long elements. */
START_TEST(elements_in_patterns_have_a_bound)
{
    struct probe probe;
    char text[1024] = "SORT l BY x STORE d";
    probe_init(&probe);
    probe_ask(&probe, "SETRANGE big 15000000 x");
    probe_ask(&probe, "RPUSH names big");
    for (int i = 0; i < 3; i++) {
        ck_assert_str_eq(probe_ask(&probe, "SORT names BY x GET * STORE one"), ":1");
        probe_ask(&probe, "RPOPLPUSH one l");
    }
    for (int i = 0; i < 26; i++) {
        append_text(text, sizeof text, " GET a*");
    }
    ck_assert_str_eq(probe_ask(&probe, text),
                     "-ERR SORT puts at most 1073741824 bytes of elements into patterns: use LIMIT");
    append_text(text, sizeof text, " LIMIT 0 1");
    ck_assert_str_eq(probe_ask(&probe, text), ":26");
    probe_fini(&probe);
}
END_TEST

/* 8 MiB for each of 512 patterns are 2^32 bytes. */
START_TEST(the_bound_of_patterns_counts_beyond_32_bits)
{
    struct probe probe;
    struct iovec argv[4 + 2 * 512] = {{"SORT", 4}, {"l", 1}, {"BY", 2}, {"x", 1}};
    for (unsigned i = 4; i < sizeof argv / sizeof argv[0]; i += 2) {
        argv[i] = (struct iovec){"GET", 3};
        argv[i + 1] = (struct iovec){"a*", 2};
    }
    probe_init(&probe);
    probe_ask(&probe, "SETRANGE big 8388607 x");
    probe_ask(&probe, "RPUSH names big");
    ck_assert_str_eq(probe_ask(&probe, "SORT names BY x GET * STORE l"), ":1");
    ck_assert_str_eq(probe_execute(&probe, argv, sizeof argv / sizeof argv[0]),
                     "-ERR SORT puts at most 1073741824 bytes of elements into patterns: use LIMIT");
    probe_fini(&probe);
}
END_TEST

/* A small command must not make a large list. */
START_TEST(results_of_get_have_a_bound)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "SETRANGE big 1000000 x");
    for (int i = 0; i < 20; i++) {
        probe_ask(&probe, "RPUSH l big");
    }
    ck_assert_str_eq(probe_ask(&probe, "SORT l BY x LIMIT 0 16 GET * STORE d"), ":16");
    ck_assert_str_eq(probe_ask(&probe, "SORT l BY x GET * STORE d"),
                     "-ERR SORT stores at most 16777216 bytes that GET finds: use LIMIT");
    ck_assert_str_eq(probe_ask(&probe, "LLEN d"), ":16");
    probe_fini(&probe);
}
END_TEST

#define NAMES_MAX 100

static void note_cb(void *ctx, struct iovec key)
{
    char *names = ctx;
    const size_t used = strlen(names);
    (void)snprintf(names + used, NAMES_MAX - used, "%.*s ", (int)key.iov_len, (const char *)key.iov_base);
}

START_TEST(keys_behind_patterns_are_known)
{
    char names[NAMES_MAX] = "", words[][8] = {"sort", "l", "BY", "w_*", "GET", "h_*->f", "GET", "#", "GET", "x"};
    struct iovec argv[10];
    struct probe probe;
    const struct store_command *sort = store_command_find("sort", 4);
    for (int i = 0; i < 10; i++) {
        argv[i] = (struct iovec){.iov_base = words[i], .iov_len = strlen(words[i])};
    }
    probe_init(&probe);
    probe_ask(&probe, "RPUSH l a b");
    ck_assert(sort->reaches(probe.store, argv, 10, note_cb, names));
    ck_assert_str_eq(names, "w_a w_b h_a h_b ");
    ck_assert(sort->reaches(NULL, argv, 4, NULL, NULL));
    ck_assert(!sort->reaches(NULL, argv, 2, NULL, NULL));
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_sort");
    TCase *tcase = tcase_create("cmd_sort");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, results_of_get_have_a_bound);
    tcase_add_test(tcase, keys_behind_patterns_are_known);
    tcase_add_test(tcase, elements_in_patterns_have_a_bound);
    tcase_add_test(tcase, the_bound_of_patterns_counts_beyond_32_bits);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
