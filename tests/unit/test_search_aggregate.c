/* FT.AGGREGATE and FT.TAGVALS. Each command runs in one store, and again with the keys split over two. */
#include <time.h>

#include "store/arg.h"
#include "store/search_shared.h"
#include "tests/unit/store_probe.h"

#define CREATE                                                                                                         \
    "FT.CREATE i SCHEMA c TAG s TEXT SORTABLE n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2; "       \
    "FT.CREATE j ON JSON SCHEMA $.n AS n NUMERIC"
#define WORDS_MAX 64u

static struct probe whole, halves[2];
static store_search_reserve *reserve;

static void write_key(unsigned number, const char *line)
{
    probe_script(&whole, line);
    probe_script(&halves[number % 2], line);
}

static void setup(void)
{
    static const char *const writes[] = {"HSET d c x n 10 s Tea v DDDD",
                                         "HSET a c x n 1 s tea v AAAA f 1e30",
                                         "HSET b c y,Z n 2.5 v BBBB f 1",
                                         "HSET c c x n 4 v CCCC f 1",
                                         "HSET e f -1e30",
                                         "JSON.SET k $ {\"n\":2,\"o\":[true,null]}"};
    struct probe *probes[] = {&whole, &halves[0], &halves[1]};

    for (unsigned i = 0; i < 3; i++) {
        probe_init(probes[i]);
        probe_script(probes[i], CREATE);
    }
    for (unsigned i = 0; i < sizeof writes / sizeof *writes; i++) {
        write_key(i, writes[i]);
    }
}

static void teardown(void)
{
    probe_fini(&whole);
    probe_fini(&halves[0]);
    probe_fini(&halves[1]);
}

static void read_into(struct reply_record *to, struct probe *probe, const char *name, const struct iovec *argv,
                      unsigned argc)
{
    reply_record_init(to);
    store_read(probe->store, store_command_find(name, strlen(name)), argv, argc, &to->reply);
}

static void expect_same_when_split(const struct iovec *argv, unsigned argc, bool packs)
{
    static const char *const names[2][2] = {{STORE_QUERY_AGGREGATE_COMMAND, STORE_QUERY_TAGS_COMMAND},
                                            {STORE_PACKED_AGGREGATE_COMMAND, STORE_PACKED_TAGS_COMMAND}};
    const bool lists_tags = arg_is(argv[0], "FT.TAGVALS");
    struct reply_record records[4], *alone = &records[2], *merged = &records[3];
    struct reply_reader parts[2];

    for (unsigned i = 0; i < 2; i++) {
        read_into(&records[i], &halves[i], names[packs][lists_tags], argv, argc);
        reply_reader_init(&parts[i], records[i].data, records[i].len);
        reply_next(&parts[i], &(struct reply_element){0});
        for (unsigned skipped = 0; skipped < 3u + packs; skipped++) {
            reply_skip(&parts[i]);
        }
    }
    read_into(alone, &whole, argv[0].iov_base, argv, argc);
    reply_record_init(merged);
    struct store_search_merger merge = {
        argv, argc, parts, 2, store_search_merge_budget_ns(whole.store), .reserve = reserve};
    if (!(lists_tags ? store_search_merge_tags : store_search_merge_aggregate)(&merge, &merged->reply)) {
        reply_record_clear(merged);
        merged->reply.ops->error(&merged->reply, merge.error, strlen(merge.error));
    }
    ck_assert_uint_eq(merged->len, alone->len);
    ck_assert_mem_eq(merged->data, alone->data, alone->len);
    for (unsigned i = 0; i < 4; i++) {
        reply_record_fini(&records[i]);
    }
}

/* Only spaces separate the words. An error needs only to begin as `wanted` does. */
static void expect(const char *line, const char *wanted)
{
    char *copy = strdup(line), *rest = copy;
    struct iovec argv[WORDS_MAX];
    unsigned argc = 0;

    while (rest != NULL && argc < WORDS_MAX) {
        argv[argc++] = arg_of(strsep(&rest, " "));
    }
    const char *reply = probe_execute(&whole, argv, argc);
    ck_assert_msg(strncmp(reply, wanted, strlen(wanted) + (wanted[0] != '-')) == 0, "%.200s: got <%s>", line, reply);
    expect_same_when_split(argv, argc, true);
    expect_same_when_split(argv, argc, false);
    free(copy);
}

#define ALL "FT.AGGREGATE i * "
#define REDUCED(how, value)                                                                                            \
    {                                                                                                                  \
        ALL "LOAD 1 f GROUPBY 0 REDUCE " how " AS r", "*2 :1 %1 $r " value                                             \
    }
#define APPLY "FT.AGGREGATE j * APPLY "
#define APPLIED(expression, value)                                                                                     \
    {                                                                                                                  \
        APPLY expression " AS r", "*2 :1 %1 $r " value                                                                 \
    }

static const char *const commands[][2] = {
    {ALL "GROUPBY 1 @c REDUCE COUNT 0 AS k", "*4 :3 %2 $c $x $k $3 %2 $c $y,Z $k $1 %2 $c _ $k $1"},
    {ALL "GROUPBY 1 @c REDUCE COUNT 0 AS k GROUPBY 1 @k REDUCE SUM 1 @k FILTER @k<3",
     "*2 :1 %2 $k $1 $__generated_aliassumk $2"},
    {ALL "FILTER exists(@c) APPLY split(@c) AS t GROUPBY 2 @t @c LIMIT 0 2", "*3 :3 %2 $t $Z $c $y,Z %2 $t $x $c $x"},
    {"FT.AGGREGATE i tea GROUPBY 1 @s", "*2 :1 %1 $s $tea"},
    {"FT.AGGREGATE i tea LOAD 1 @s GROUPBY 1 @s", "*3 :2 %1 $s $Tea %1 $s $tea"},
    {"FT.AGGREGATE i absent GROUPBY 0 REDUCE COUNT 0", "*1 :0"},
    {ALL "SORTBY 4 @c ASC @n DESC MAX 2", "*3 :5 %2 $c $x $n $10 %2 $c $x $n $4"},
    {ALL "LIMIT 3 9 SORTBY 2 @n DESC", "*3 :5 %1 $n $1 %0"},
    {ALL "LOAD 3 @__key AS id LIMIT 1 1 APPLY upper(@id) AS id SCORER TFIDF", "*2 :5 %1 $id $B"},
    {ALL "FILTER exists(@n)&&@n>2 LIMIT 0 0", "*1 :3"},
    {"FT.AGGREGATE i @n:[4,4] LOAD * APPLY @f+1 AS f", "*2 :1 %4 $c $x $n $4 $v $CCCC $f $2"},
    {"FT.AGGREGATE j * LOAD 5 n $.o $.o[0] $.o[1] zz", "*2 :1 %4 $n $2 $$.o $[true,null] $$.o[0] $1 $$.o[1] _"},
    {"FT.AGGREGATE i *=>[KNN\t2\t@v\t$v] PARAMS 2 v AAAA GROUPBY 0 REDUCE SUM 1 n AS r", "*2 :1 %1 $r $3.5"},
    {"FT.AGGREGATE i *=>[KNN\t1\t@v\t$v\tAS\td] PARAMS 2 v CCCC LOAD 1 n", "*2 :1 %2 $d $0 $n $4"},
    {"FT.AGGREGATE i ~tea ADDSCORES FILTER @__score>0 LIMIT 0 0", "*1 :2"},
    REDUCED("SUM 1 f", "$2"),
    REDUCED("AVG 1 n", "$4.375"),
    REDUCED("MIN 1 n", "$1"),
    REDUCED("MAX 1 n", "$10"),
    REDUCED("MAX 1 c", "$0"),
    REDUCED("STDDEV 1 n", "$3.94493345951"),
    REDUCED("QUANTILE 2 n 0.75", "$4"),
    REDUCED("COUNT_DISTINCT 1 c", "$2"),
    REDUCED("COUNT_DISTINCTISH 1 c", "$2"),
    REDUCED("TOLIST 1 c", "*2 $x $y,Z"),
    REDUCED("FIRST_VALUE 1 n", "$1"),
    REDUCED("FIRST_VALUE 4 __key BY n DESC", "$d"),
    APPLIED("1+2*(3^2)-7%4--1e-1", "$16.1"),
    APPLIED("1/0", "$nan"),
    APPLIED("'10'>9&&'10'<'9'&&'x'!=1&&!NULL", "$1"),
    APPLIED("0&&'x'+1||2", "$1"),
    APPLIED("floor(sqrt(10))+abs(-1)+log2(8)", "$7"),
    APPLIED("format('%s%%\\'%s',1.5,substr(lower('ABCD'),-3,2))", "$1.5%'bc"),
    APPLIED("contains('aaa','aa')+strlen(to_str(100))+startswith('ab','a')", "$6"),
    APPLIED("split('.a.b.;;c',';','.')", "*2 $a.b $c"),
    APPLIED("format('%s,%s,%s',year(1e9),month(1e9),dayofweek(1e9))", "$2001,999302400,0"),
    APPLIED("format('%s,%s,%s',dayofmonth(951782400),monthofyear(951868800),dayofyear(978307199))", "$29,2,365"),
    APPLIED("geodistance('0,0',0,1)", "$111226.3"),
    {APPLY "1||0&&0", "-Syntax error at offset 4 of the expression: the order"},
    {APPLY "(1", "-Syntax error"},
    {APPLY "1,2", "-Syntax error"},
    {APPLY "abs(1,2)", "-Syntax error"},
    APPLIED("timefmt(951868799.9)", "$2000-02-29T23:59:59Z"),
    APPLIED("timefmt(-86401,'%a,%-d.%b.%y,%j,%H%%,%s,%Z%z')", "$Tue,30.Dec.69,364,23%,-86401,GMT+0000"),
    APPLIED("timefmt(-62135596800,'%m-%d,%A')", "$01-01,Monday"),
    APPLIED("timefmt('x')", "_"),
    APPLIED("timefmt(1,'')", "_"),
    {APPLY "timefmt(1,'%999Y')", "-ERR timefmt() does not support the conversion `%9`"},
    {APPLY "timefmt(1,'%')", "-ERR timefmt() does not support the conversion `%`"},
    {APPLY "parsetime(1)", "-Unknown function name 'parsetime'"},
    {APPLY "'x'<1", "-Could not convert"},
    {ALL "FILTER @n>1", "-Could not find the value of `n`"},
    {ALL "GROUPBY 1 @f", "-Property `f` not loaded nor in schema"},
    {ALL "GROUPBY 1 @c SORTBY 1 @n", "-Property `n` not loaded nor in pipeline"},
    {ALL "GROUPBY 2 @c @c", "-Property `c` specified more than once"},
    {ALL "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 n 1", "-ERR `RANDOM_SAMPLE` is not supported"},
    {ALL "ADDSCORES SCORER HAMMING", "-ERR `HAMMING` is not supported"},
    {ALL "ADDSCORES SCORER BM25STD.NORM", "-ERR `BM25STD.NORM` is not supported"},
    {ALL "WITHCURSOR COUNT x", "-ERR"},
    {"FT.AGGREGATE zz *", "-Unknown index name: zz: no such index"},
    {"FT.TAGVALS i c", "~3 $x $y $z"},
    {"FT.TAGVALS i n", "-Not a tag field"},
};

START_TEST(command_has_its_reply)
{
    expect(commands[_i][0], commands[_i][1]);
}
END_TEST

START_TEST(many_rows_are_trimmed_and_grouped_within_the_budget)
{
    char line[64];

    for (unsigned i = 0; i < 5000; i++) {
        (void)snprintf(line, sizeof line, "HSET m%u c many n %u", i, i);
        write_key(i / 7, line);
    }
    expect(ALL "SORTBY 2 @n DESC LIMIT 700 1", "*2 :5005 %1 $n $4299");
    expect(ALL "SORTBY 1 @n GROUPBY 0 REDUCE COUNT 0 AS r", "*2 :1 %1 $r $10");
    expect("FT.AGGREGATE i @c:{many} APPLY @n%1000 AS g GROUPBY 1 @g REDUCE SUM 1 n AS r LIMIT 999 1",
           "*2 :1000 %2 $g $999 $r $14995");
    expect("FT.AGGREGATE i @c:{many} APPLY @n%77 AS g GROUPBY 0 REDUCE COUNT_DISTINCT 1 g AS r", "*2 :1 %1 $r $77");
    write_key(0, "lockstep.settings always " STORE_SEARCH_BUDGET " number 10");
    expect(ALL "GROUPBY 1 @c", "-ERR the query exceeds its work budget");
}
END_TEST

START_TEST(times_are_formatted_as_by_the_c_library)
{
#define CONVERSIONS "%a%A%b%B%c%C%d%D%e%F%g%G%h%H%I%j%k%l%m%M%p%P%r%R%S%T%u%U%V%w%W%x%X%y%Y%z%-d%_m%0e"
    char expression[160], wanted[400];

    for (time_t at = -2300000000; at < 4200000000; at += 1234567) {
        const size_t len = (size_t)sprintf(wanted, "*2 :1 %%1 $r $");
        const char *volatile format = CONVERSIONS; /* the compiler knows only those of ISO C */
        ck_assert_uint_gt(strftime(wanted + len, sizeof wanted - len, format, gmtime(&at)), 0);
        (void)snprintf(expression, sizeof expression, APPLY "timefmt(%lld,'%s') AS r", (long long)at, CONVERSIONS);
        expect(expression, wanted);
    }
}
END_TEST

static bool reserve_cb(void *ctx, uint64_t held, uint64_t more)
{
    (void)ctx;
    return held + more < 6 * 1024 * 1024;
}

START_TEST(only_the_account_bounds_groups_and_distinct_values)
{
    char line[64];

    for (unsigned i = 0; i < 210000; i++) {
        (void)snprintf(line, sizeof line, "HSET m%u n %u", i, 100 + i % 209999);
        write_key(i, line);
    }
#define TOP ALL "GROUPBY 1 @n REDUCE COUNT 0 AS k SORTBY 2 @k DESC MAX 2"
#define DISTINCT(how) ALL "GROUPBY 0 REDUCE " how " 1 n AS r"
    expect(TOP, "*3 :210004 %2 $n $100 $k $2 %2 $n $1 $k $1");
    expect(DISTINCT("COUNT_DISTINCT"), "*2 :1 %1 $r $210003");
    expect(DISTINCT("COUNT_DISTINCTISH"), "*2 :1 %1 $r $210003");
    reserve = reserve_cb;
    store_search_set_reserve(whole.store, reserve_cb, NULL);
    expect(TOP, "-OOM not enough memory for this query: narrow it");
    expect(DISTINCT("COUNT_DISTINCT"), "-OOM");
    reserve = NULL;
}
END_TEST

START_TEST(memory_is_bounded)
{
#define GROW " APPLY format('%s%s%s%s%s%s%s%s',@n,@n,@n,@n,@n,@n,@n,@n) AS n"
    expect("FT.AGGREGATE j *" GROW GROW GROW GROW GROW GROW GROW GROW GROW, "-ERR the expressions of an aggregation");
}
END_TEST

START_TEST(repeated_values_take_no_memory)
{
    char line[64];

    for (unsigned i = 0; i < 300; i++) {
        (void)snprintf(line, sizeof line, "HSET m%u c many n %u", i, i % 2);
        write_key(i, line);
    }
    expect("FT.AGGREGATE i @c:{many}" GROW GROW GROW GROW GROW GROW " GROUPBY 0 REDUCE COUNT_DISTINCT 1 n AS r",
           "*2 :1 %1 $r $2");
}
END_TEST

START_TEST(tags_of_deleted_documents_are_gone)
{
    expect("FT.TAGVALS i c", "~3 $x $y $z");
    write_key(0, "DEL b d");
    expect("FT.TAGVALS i c", "~1 $x");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search_aggregate");
    TCase *tcase = tcase_create("search_aggregate");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof commands / sizeof *commands));
    tcase_add_test(tcase, many_rows_are_trimmed_and_grouped_within_the_budget);
    tcase_add_test(tcase, only_the_account_bounds_groups_and_distinct_values);
    tcase_add_test(tcase, times_are_formatted_as_by_the_c_library);
    tcase_add_test(tcase, memory_is_bounded);
    tcase_add_test(tcase, repeated_values_take_no_memory);
    tcase_add_test(tcase, tags_of_deleted_documents_are_gone);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
