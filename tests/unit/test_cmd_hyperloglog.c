#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static const struct probe_row rows[] = {
    {"PFADD h a b c", ":1"},
    {"PFADD h a b c; PFADD h a b", ":0"},
    {"PFADD h", ":1"},
    {"PFADD h; PFADD h", ":0"},
    {"PFADD h a b c a; PFCOUNT h", ":3"},
    {"PFCOUNT h", ":0"},
    {"PFADD h a b c; PFADD i c d; PFCOUNT h i nothing", ":4"},
    {"PFADD h a b c; PFADD i c d; PFMERGE h i; PFCOUNT h", ":4"},
    {"PFMERGE h nothing; PFCOUNT h", ":0"},
    {"PFADD h a; EXPIRE h 10; PFADD h b; TTL h", ":10"},
    {"SET h text; PFADD h a", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
    {"HSET h a 1; PFCOUNT h", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"PFADD h a; APPEND h x; PFCOUNT h", "-INVALIDOBJ Corrupted HLL object detected"},
    {"SET h HYLL; PFCOUNT h", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
    {"PFADD h a; SETRANGE h 4 x; PFCOUNT h", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
    {"PFADD h a; SETRANGE h 16 ~~; PFADD h b", "-INVALIDOBJ Corrupted HLL object detected"},
    {"PFADD h a; SETRANGE h 20 x; PFMERGE i h", "-INVALIDOBJ Corrupted HLL object detected"},
    {"PFADD h a; PFDEBUG TODENSE h; APPEND h x; PFCOUNT h", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
    {"PFADD h a; TYPE h", "+string"},
    {"PFADD h a b; PFDEBUG DECODE h", "$Z:12711 v:2,1 Z:3068 v:1,1 Z:603"},
    {"PFADD h a; PFDEBUG ENCODING h", "+sparse"},
    {"PFADD h a; PFDEBUG TODENSE h; PFDEBUG ENCODING h", "+dense"},
    {"PFDEBUG ENCODING h", "-ERR The specified key does not exist"},
    {"PFADD h a; PFCOUNT h; PFADD h a b; PFCOUNT h", ":2"},
    {"PFADD h a; PFDEBUG TODENSE h; PFCOUNT h; PFADD h a b; PFCOUNT h", ":2"},
    {"PFADD h a; PFCOUNT h; APPEND h x; PFCOUNT h; PFCOUNT h", "-INVALIDOBJ Corrupted HLL object detected"},
    {"PFSELFTEST", "+OK"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

/* Redis gives exactly these counts for the same elements, written as runs and as registers. */
START_TEST(counts_are_those_of_redis)
{
    static const struct {
        unsigned elements;
        const char *count;
    } steps[] = {{100, ":100"}, {1000, ":1008"}, {10000, ":9973"}, {60000, ":60187"}};
    struct probe probe;
    char line[600];
    unsigned added = 0;
    probe_init(&probe);
    for (unsigned i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        while (added < steps[i].elements) {
            snprintf(line, sizeof line, "PFADD h");
            for (unsigned n = 0; n < 50; n++, added++) {
                append_text(line, sizeof line, " e%u", added);
            }
            probe_ask(&probe, line);
        }
        ck_assert_str_eq(probe_ask(&probe, "PFCOUNT h"), steps[i].count);
    }
    ck_assert_str_eq(probe_ask(&probe, "STRLEN h"), ":12304");
    probe_fini(&probe);
}
END_TEST

/* A single element patches its register in place. */
START_TEST(single_elements_give_the_same_string)
{
    struct probe probe;
    char line[64];
    probe_init(&probe);
    for (unsigned i = 0; i < 6000; i++) {
        snprintf(line, sizeof line, "PFADD one e%u", i);
        probe_ask(&probe, line);
        snprintf(line, sizeof line, "PFADD two e%u e0", i);
        probe_ask(&probe, line);
    }
    ck_assert_str_eq(probe_ask(&probe, "BITOP XOR difference one two"), ":12304");
    ck_assert_str_eq(probe_ask(&probe, "BITCOUNT difference"), ":0");
    probe_fini(&probe);
}
END_TEST

/* Otherwise a small command would keep all nodes busy. */
START_TEST(one_key_is_not_merged_too_often)
{
    enum { KEYS = 1400 };
    static struct iovec argv[1 + KEYS];
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "PFADD h a");
    probe_ask(&probe, "PFDEBUG TODENSE h");
    for (unsigned i = 0; i <= KEYS; i++) {
        argv[i] = i == 0 ? (struct iovec){"PFCOUNT", 7} : (struct iovec){"h", 1};
    }
    probe.len = 0;
    store_read(probe.store, store_command_find("pfcount", 7), argv, 1 + KEYS, &probe.base);
    ck_assert_str_eq(probe.text, "-ERR the same large keys are named again and again: name each of them once");
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_hyperloglog");
    TCase *tcase = tcase_create("cmd_hyperloglog");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, counts_are_those_of_redis);
    tcase_add_test(tcase, single_elements_give_the_same_string);
    tcase_add_test(tcase, one_key_is_not_merged_too_often);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
