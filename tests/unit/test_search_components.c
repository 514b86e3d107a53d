/* Vectors of 16 and 64 bits. */
#include <math.h>

#include "base/levels.h"
#include "store/search/components.h"
#include "store/search_shared.h"
#include "tests/unit/store_probe.h"

static float read_bits(enum component_type type, uint16_t bits)
{
    float value = 0;
    ck_assert(components_read(type, (struct iovec){&bits, sizeof bits}, &value, 1));
    return value;
}

static float rounded(enum component_type type, float value)
{
    components_round(type, &value, 1);
    return value;
}

START_TEST(known_values)
{
    ck_assert(read_bits(COMPONENT_FLOAT16, 0x0001) == 0x1p-24F);
    ck_assert(read_bits(COMPONENT_FLOAT16, 0x3c00) == 1);
    ck_assert(read_bits(COMPONENT_FLOAT16, 0xfbff) == -65504);
    ck_assert(!isfinite(read_bits(COMPONENT_FLOAT16, 0x7e00)));
    ck_assert(!isfinite(rounded(COMPONENT_FLOAT16, 65520)));
    ck_assert(read_bits(COMPONENT_BFLOAT16, 0x4049) == 3.140625F);
    ck_assert(rounded(COMPONENT_FLOAT64, 0.1F) == 0.1F);
}
END_TEST

/* Each value stays as it is, and the middle between two goes to the even one. */
START_TEST(numbers_round_to_the_nearest_value)
{
    const enum component_type type = _i == 0 ? COMPONENT_FLOAT16 : COMPONENT_BFLOAT16;
    const uint16_t largest = _i == 0 ? 0x7bff : 0x7f7f;
    unsigned n_wrong = 0;

    for (uint16_t bits = 0; bits < largest; bits++) {
        const float low = read_bits(type, bits), high = read_bits(type, (uint16_t)(bits + 1));
        n_wrong += low >= high || rounded(type, -low) != -low ||
                   rounded(type, low + (high - low) / 2) != (bits % 2 == 0 ? low : high);
    }
    ck_assert_uint_eq(n_wrong, 0);
}
END_TEST

#define CREATE(on, type) "FT.CREATE i ON " on " AS v VECTOR FLAT 6 TYPE " type " DIM 1 DISTANCE_METRIC L2; "
#define NEAREST(vector) "FT.SEARCH i *=>[KNN\\_1\\_@v\\_$v\\_AS\\_d] RETURN 1 d PARAMS 2 v " vector " DIALECT 2"

/* AA is 2.626953125 as FLOAT16, and 12.0625 as BFLOAT16. BB is 3.12890625 and 48.5. */
static const struct probe_row rows[] = {
    {CREATE("HASH SCHEMA v", "FLOAT16") "HSET a v AA; HSET b v AAAA; " NEAREST("BB"), "*3 :1 $a %1 $d $0.251956939697"},
    {CREATE("HASH SCHEMA v", "BFLOAT16") "HSET a v AA; " NEAREST("BB"), "*3 :1 $a %1 $d $1327.69140625"},
    {CREATE("JSON SCHEMA $", "FLOAT16") "JSON.SET a $ [2.627]; " NEAREST("AA"), "*3 :1 $a %1 $d $0"},
    {CREATE("JSON SCHEMA $", "FLOAT64") "JSON.SET a $ [2261634.5098]; " NEAREST("AAAAAAAA"), "*3 :1 $a %1 $d $0"},
    {CREATE("HASH SCHEMA v", "FLOAT64") NEAREST("AAAA"),
     "-ERR the query vector has 4 bytes, but the field `v` needs 1 FLOAT64 values"},
    {CREATE("HASH SCHEMA v", "FLOAT64") NEAREST("zzzzzzzz"),
     "-ERR the query vector contains NaN or infinity, or a value beyond the range of FLOAT32"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

START_TEST(the_types_need_their_feature_level)
{
    struct probe probe;

    probe_init(&probe);
    probe.level = LEVEL_VECTOR_TYPES - 1;
    ck_assert_str_eq(probe_script(&probe, CREATE("HASH SCHEMA v", "FLOAT16") "FT._LIST"), "~0");
    ck_assert_str_eq(probe_script(&probe, CREATE("HASH SCHEMA v", "FLOAT32") "FT.ALTER i SCHEMA ADD w VECTOR FLAT 6 "
                                                                             "TYPE FLOAT64 DIM 1 DISTANCE_METRIC L2"),
                     "-ERR FLOAT64 needs feature level 11: upgrade all nodes, then run lockstep upgrade");
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search components");
    TCase *tcase = tcase_create("components");
    tcase_add_test(tcase, known_values);
    tcase_add_loop_test(tcase, numbers_round_to_the_nearest_value, 0, 2);
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof *rows));
    tcase_add_test(tcase, the_types_need_their_feature_level);
    tcase_set_timeout(tcase, 60);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
