/* The commands of Bloom filters. */
#include "store/arg.h"
#include "store/value/bloom/bloom.h"
#include "tests/unit/admitted.h"
#include "tests/unit/store_probe.h"

#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value"

static const char *const rows[][2] = {
    {"BF.ADD f a", ":1"},
    {"BF.ADD f a; BF.ADD f a", ":0"},
    {"BF.MADD f a b a ''", "*4 :1 :1 :0 :1"},
    {"BF.ADD f a; BF.MEXISTS f a b", "*2 :1 :0"},
    {"BF.EXISTS f a", ":0"},
    {"BF.CARD f", ":0"},
    {"BF.MADD f a b a; BF.CARD f", ":2"},
    {"BF.ADD f a; BF.INFO f",
     "%5 +Capacity :100 +Size :240 +Number of filters :1 +Number of items inserted :1 +Expansion rate :2"},
    {"BF.ADD f a; BF.DEBUG f", "*2 $size:1 $bytes:144 bits:1152 hashes:8 hashwidth:64 capacity:100 size:1 ratio:0.005"},
    {"BF.INFO f", "-ERR not found"},
    {"BF.ADD f a; BF.INFO f colour", "-Invalid information value"},
    {"BF.RESERVE f 0.001 50000; BF.INFO f SIZE", "*1 :98976"},
    {"BF.RESERVE f 0.1 5 EXPANSION 0; BF.INFO f EXPANSION", "*1 _"},
    {"BF.RESERVE f 0.001 2 EXPANSION 3; BF.MADD f a b c; BF.INFO f CAPACITY", "*1 :8"},
    {"BF.RESERVE f 0.001 2 NONSCALING; BF.MADD f a b a c d", "*4 :1 :1 :0 -ERR non scaling filter is full"},
    {"BF.RESERVE f 0.1 5; BF.RESERVE f 0.1 5", "-ERR item exists"},
    {"BF.RESERVE f nan 5", "-ERR bad error rate"},
    {"BF.RESERVE f 1 5", "-ERR error rate must be in the range (0.000000, 1.000000)"},
    {"BF.RESERVE f 0.1 0", "-ERR capacity must be in the range [1, 1073741824]"},
    {"BF.RESERVE f 0.1 5 EXPANSION", "-ERR no expansion"},
    {"BF.RESERVE f 0.1 5 NONSCALING EXPANSION 2", "-Nonscaling filters cannot expand"},
    {"BF.RESERVE f 0.01 1000000000; EXISTS f", ":0"},
    {"BF.INSERT f NOCREATE ITEMS a", "-ERR not found"},
    {"BF.INSERT f CAPACITY 7 ERROR 0.1 ITEMS a; BF.INSERT f CAPACITY 9 ITEMS b; BF.INFO f CAPACITY", "*1 :7"},
    {"BF.INSERT f NOCREATE ITEMS", "-ERR wrong number of arguments for 'bf.insert' command"},
    {"BF.INSERT f ERROR 2 ITEMS a", "-Bad error rate"},
    {"BF.LOADCHUNK f 1 junk", "-ERR received bad data"},
    {"BF.LOADCHUNK f 5 junk", "-ERR not found"},
    {"BF.ADD f a; BF.LOADCHUNK f 4 junk", "-ERR invalid offset - no link found"},
    {"BF.ADD f a; BF.LOADCHUNK f 146 junk", "-ERR invalid chunk - Too big for current filter"},
    {"BF.ADD f a; BF.SCANDUMP f -9", "*2 :0 $"},
    {"SET f a; BF.ADD f a", WRONG_TYPE},
    {"SET f a; BF.EXISTS f a", ":0"},
    {"BF.ADD f a; HGETALL f", WRONG_TYPE},
    {"BF.ADD f a; EXPIRE f 9; RENAME f g; PERSIST g; TYPE g", "+MBbloom--"},
    {"BF.ADD f a; COPY f g; BF.ADD g b; BF.MEXISTS f a b", "*2 :1 :0"},
    {"BF.ADD f a; SET f b; GET f", "$b"},
};

START_TEST(command_has_its_reply)
{
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(probe_script(&probe, rows[_i][0]), rows[_i][1]);
    probe_fini(&probe);
}
END_TEST

/* How many of the numbers get the reply 1. */
static unsigned count(struct probe *probe, const char *command, unsigned from, unsigned end)
{
    unsigned n = 0;
    char line[64];
    for (unsigned i = from; i < end; i++) {
        snprintf(line, sizeof line, "%s %u", command, i);
        n += strcmp(probe_ask(probe, line), ":1") == 0;
    }
    return n;
}

/* Redis has this size, and the same false positives. */
START_TEST(filter_scales_as_in_redis)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "BF.RESERVE f 0.001 100");
    ck_assert_uint_eq(count(&probe, "BF.ADD f", 0, 4000), 3997);
    ck_assert_str_eq(probe_ask(&probe, "BF.INFO f SIZE"), "*1 :17536");
    ck_assert_uint_eq(count(&probe, "BF.EXISTS f", 0, 4000), 4000);
    ck_assert_uint_eq(count(&probe, "BF.EXISTS f", 4000, 8000), 11);
    probe_fini(&probe);
}
END_TEST

START_TEST(filter_stops_at_its_last_layer)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "BF.RESERVE f 0.0001 1 EXPANSION 1");
    ck_assert_uint_eq(count(&probe, "BF.ADD f", 0, 600), BLOOM_LAYERS_MAX);
    ck_assert_ptr_nonnull(strstr(probe_ask(&probe, "BF.MADD f a b c d e f g"), "-ERR the filter is full"));
    probe_fini(&probe);
}
END_TEST

static uint64_t sum_of(const struct probe *probe, const char *name)
{
    return value_sum(keyspace_find(probe->store, arg_of(name)));
}

START_TEST(chunks_copy_a_filter)
{
    struct probe from, to;
    char iterator[24] = "0", line[64];
    probe_init(&from);
    probe_init(&to);
    probe_ask(&from, "BF.RESERVE f 0.001 30 EXPANSION 20");
    count(&from, "BF.ADD f", 0, 640);
    for (;;) {
        int at = 0;
        snprintf(line, sizeof line, "BF.SCANDUMP f %s", iterator);
        ck_assert_int_eq(sscanf(probe_ask(&from, line), "*2 :%23s $%n", iterator, &at), 1);
        if (strcmp(iterator, "0") == 0) {
            break;
        }
        const struct iovec argv[] = {
            arg_of("BF.LOADCHUNK"), arg_of("f"), arg_of(iterator), {from.text + at, from.len - (size_t)at}};
        ck_assert_str_eq(probe_execute(&to, argv, 4), "+OK");
    }
    ck_assert_uint_eq(sum_of(&to, "f"), sum_of(&from, "f"));
    ck_assert_uint_eq(count(&to, "BF.EXISTS f", 0, 640), 640);
    probe_fini(&from);
    probe_fini(&to);
}
END_TEST

static uint64_t bound_of(struct store *store, const struct iovec *argv, unsigned argc)
{
    const struct store_request request = {
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = argc};
    return admitted_bytes(store, &request);
}

/* In each round, all writes are pending before the first one is applied. */
START_TEST(growth_is_bounded)
{
    static const char *const filters[][3] = {{"1e-9", "10000000", "2"}, {"0.01", "20", "30000"}, {"0.01", "10", "1"}};
    const struct iovec reserve[] = {arg_of("BF.RESERVE"),   arg_of("f"),         arg_of(filters[_i][0]),
                                    arg_of(filters[_i][1]), arg_of("EXPANSION"), arg_of(filters[_i][2])};
    struct probe probe;
    probe_init(&probe);
    uint64_t most = bound_of(probe.store, reserve, 6);
    for (unsigned round = 1; round <= 4; round++) {
        for (unsigned i = 0; i < 15; i++) {
            most += bound_of(probe.store, (struct iovec[]){arg_of("BF.ADD"), arg_of("f"), arg_of("a")}, 3);
        }
        probe_execute(&probe, reserve, 6);
        count(&probe, "BF.ADD f", round * 15, round * 15 + 15);
        ck_assert_uint_le(store_memory(probe.store), most);
        most = store_memory(probe.store);
    }
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("bloom");
    TCase *tcase = tcase_create("bloom");
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, filter_scales_as_in_redis);
    tcase_add_test(tcase, filter_stops_at_its_last_layer);
    tcase_add_test(tcase, chunks_copy_a_filter);
    tcase_add_loop_test(tcase, growth_is_bounded, 0, 3);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
