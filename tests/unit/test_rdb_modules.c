/* JSON documents and Bloom filters in the RDB format. */
#include "base/levels.h"
#include "store/arg.h"
#include "store/rdb.h"
#include "tests/unit/store_probe.h"

#define BAD_FORMAT "-ERR Bad data format"
/* The type, and the id of the module's type up to its version. */
#define JSON_HEAD "078145e25238df912c"

/* CBOR in hexadecimal, and the document. NULL: it is refused. */
static const char *const samples[][2] = {
    {"f6", "null"},
    {"83f5f480", "[true,false,[]]"},
    {"a26162a061618201a1616320", "{\"b\":{},\"a\":[1,{\"c\":-1}]}"},
    {"821bffffffffffffffff3b7fffffffffffffff", "[18446744073709551615,-9223372036854775808]"},
    {"84f93e00fa47c35000fb3ff199999999999af97c00", "[1.5,100000.0,1.1,null]"},
    {"66225c0a01c3bc", "\"\\\"\\\\\\n\\u0001ü\""},
    {"d8404201ff", "[1,255]"},
    {"d8484201ff", "[1,-1]"},
    {"d84d440080ff7f", "[-32768,32767]"},
    {"d84644ffffffff", "[4294967295]"},
    {"d85448cd3448c2ff7b0000", "[0.3,-3.14,65504.0,0.0]"},
    {"da00010000429a3e", "[0.3]"},
    {"d8554c9a99993ee9d6fc3d000000c0", "[0.3,0.12345678,-2.0]"},
    {"d856489a9999999999b93f", "[0.1]"},
    {"", NULL},
    {"8201", NULL},
    {"0101", NULL},
    {"a10102", NULL},
    {"a1810102", NULL},
    {"4101", NULL},
    {"9f01ff", NULL},
    {"f7", NULL},
    {"61ff", NULL},
    {"d85543000000", NULL},
    {"d85501", NULL},
    {"c14100", NULL},
    {"3b8000000000000000", NULL},
    {"7bffffffffffffffff", NULL},
    {"bb8000000000000000", NULL},
};

/* `payload` has room for the footer. */
static const char *restore(struct probe *probe, uint8_t *payload, size_t len)
{
    rdb_footer(payload + len, RDB_VERSION, rdb_crc64(0, payload, len));
    const struct iovec argv[] = {
        arg_of("RESTORE"), arg_of("k"), arg_of("0"), {payload, len + RDB_FOOTER_BYTES}, arg_of("REPLACE")};
    return probe_execute(probe, argv, 5);
}

static const char *restore_json(struct probe *probe, unsigned version, const char *hex)
{
    char all[1024] = "";
    uint8_t payload[sizeof all];
    size_t len = 0;
    append_text(all, sizeof all, JSON_HEAD "%02x05%04zx%s00", version, 0x4000 + strlen(hex) / 2, hex);
    for (const char *at = all; *at != '\0'; at += 2) {
        payload[len++] = (uint8_t)strtoul((char[]){at[0], at[1], '\0'}, NULL, 16);
    }
    return restore(probe, payload, len);
}

START_TEST(cbor_is_read_or_changes_nothing)
{
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(restore_json(&probe, 3, "2037"), "+OK");
    ck_assert_str_eq(restore_json(&probe, 4, samples[_i][0]), samples[_i][1] != NULL ? "+OK" : BAD_FORMAT);
    ck_assert_str_eq(probe_ask(&probe, "JSON.GET k") + 1, samples[_i][1] != NULL ? samples[_i][1] : "7");
    probe_fini(&probe);
}
END_TEST

START_TEST(unknown_versions_and_deep_nesting_are_refused)
{
    struct probe probe;
    char hex[512] = "";
    probe_init(&probe);
    ck_assert_str_eq(restore_json(&probe, 5, "37"), BAD_FORMAT);
    for (unsigned i = 0; i <= 129; i++) {
        append_text(hex, sizeof hex, "%s", i < 129 ? "81" : "01");
    }
    ck_assert_str_eq(restore_json(&probe, 4, hex), BAD_FORMAT);
    ck_assert_str_eq(restore_json(&probe, 4, hex + 2), "+OK");
    probe_fini(&probe);
}
END_TEST

static const char *const values[] = {
    "BF.RESERVE k 0.001 2 EXPANSION 9; BF.MADD k a b c d e f g h i j k l m n o p q r s t u v w x y z",
    "JSON.SET k $ {\"a\\\"]\\n\":[1,2,3,4,5,6,7,[[\"a-long-string\"],null],{},8],\"\":{\"b\":null,\"c\":[]},\"d\":1.0}",
    "JSON.SET k $ 12",
};

static void assert_same_dump(struct probe *probe, const struct probe *dumped)
{
    probe_ask(probe, "DUMP k");
    ck_assert_uint_eq(probe->len, dumped->len);
    ck_assert_mem_eq(probe->text, dumped->text, probe->len);
}

START_TEST(only_a_whole_dump_is_restored_and_only_at_its_level)
{
    struct probe from, to;
    uint8_t payload[2048];
    probe_init(&from);
    probe_init(&to);
    probe_script(&from, values[_i]);
    probe_ask(&from, "DUMP k");
    const size_t whole = from.len - 1 - RDB_FOOTER_BYTES;
    for (size_t len = 1; len <= whole; len++) {
        to.level = len < whole ? LEVEL_DOCUMENTS : LEVEL_DOCUMENTS - 1;
        ck_assert_str_eq(restore(&to, memcpy(payload, from.text + 1, len), len), BAD_FORMAT);
    }
    to.level = LEVEL_DOCUMENTS;
    ck_assert_str_eq(restore(&to, payload, whole), "+OK");
    assert_same_dump(&to, &from);
    probe_fini(&from);
    probe_fini(&to);
}
END_TEST

struct replay {
    struct probe probe;
    unsigned n, first; /* commands so far; those before `first` are skipped */
    bool is_joined[256];
};

static bool command_cb(void *ctx, const struct iovec *argv, unsigned argc, bool is_joined)
{
    struct replay *replay = ctx;
    ck_assert_uint_lt(replay->n, sizeof replay->is_joined);
    replay->is_joined[replay->n] = is_joined;
    return replay->n++ < replay->first || probe_execute(&replay->probe, argv, argc)[0] != '-';
}

START_TEST(pieces_give_the_value_from_wherever_they_are_repeated)
{
    struct replay replay = {0};
    struct probe from;
    probe_init(&from);
    probe_init(&replay.probe);
    probe_script(&from, values[_i]);
    probe_ask(&from, "DUMP k");
    do {
        struct rdb_reader reader = {.at = (const uint8_t *)from.text + 2, .left = from.len - 2};
        if (!replay.is_joined[replay.first]) {
            replay.n = 0;
            ck_assert(rdb_take_chunks(&reader, rdb_type_of(RDB_TYPE_MODULE, &reader),
                                      &(struct rdb_chunks){arg_of("k"), 8, command_cb, &replay}));
            assert_same_dump(&replay.probe, &from);
        }
    } while (++replay.first < replay.n);
    probe_fini(&from);
    probe_fini(&replay.probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rdb_modules");
    TCase *tcase = tcase_create("rdb_modules");
    const int n_values = sizeof values / sizeof values[0];
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, cbor_is_read_or_changes_nothing, 0, (int)(sizeof samples / sizeof samples[0]));
    tcase_add_test(tcase, unknown_versions_and_deep_nesting_are_refused);
    tcase_add_loop_test(tcase, only_a_whole_dump_is_restored_and_only_at_its_level, 0, n_values);
    tcase_add_loop_test(tcase, pieces_give_the_value_from_wherever_they_are_repeated, 0, n_values);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
