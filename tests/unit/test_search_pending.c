/* Queries that run ahead of their commands, while documents change. */
#include "store/keyspace/state.h"
#include "store/search/catalog.h"
#include "tests/unit/search_probe.h"

#define DOCUMENTS 30000u
#define CREATE                                                                                                         \
    "FT.CREATE i SCHEMA n NUMERIC SORTABLE u NUMERIC c TAG t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC " \
    "L2"
#define BUDGET "lockstep.settings always " STORE_SEARCH_BUDGET " number %u"

static struct probe probe;
static uint64_t state;

static unsigned pick(unsigned n)
{
    state = state * UINT64_C(6364136223846793005) + 1442695040888963407u;
    return (unsigned)(state >> 33) % n;
}

/* All texts are equally long, so the order by one word's score does not depend on the statistics. */
static void write_document(unsigned i)
{
    say(&probe, "HSET k%u n %u u %u c c%u,d%u v %03uA t all,some%u,some%u,word%u", i, pick(5000), pick(5000), pick(3),
        pick(DOCUMENTS), pick(1000), pick(3), pick(3), pick(DOCUMENTS));
}

static void settle(void)
{
    while (store_search_step(probe.store) != STORE_BACKFILL_IDLE) {
    }
}

static void setup(void)
{
    probe_init(&probe);
    for (unsigned i = 0; i < DOCUMENTS; i++) {
        write_document(i);
    }
    say(&probe, CREATE "; " BUDGET, 500);
    settle();
}

static void teardown(void)
{
    probe_fini(&probe);
}

/* Executes the command if it is ready. `since` UINT64_MAX: it does not run ahead. */
static enum store_readiness offer(const char *name, const char *query, uint64_t since)
{
    char line[200], *rest = line;
    struct iovec argv[40];
    unsigned argc = 0;

    (void)snprintf(line, sizeof line, "%s;i;%s", name, query);
    while (rest != NULL) {
        argv[argc++] = arg_of(strsep(&rest, ";"));
    }
    const struct store_request read = {.command = store_command_find(name, strlen(name)), .argv = argv, .argc = argc};
    const enum store_readiness readiness = store_search_prepare(probe.store, &read, since != UINT64_MAX, since);
    if (readiness == STORE_QUERY_READY) {
        store_search_set_since(probe.store, since);
        probe_execute(&probe, argv, argc);
        store_search_set_since(probe.store, 0);
    }
    return readiness;
}

static bool prepare(const char *query)
{
    return offer("FT.SEARCH", query, 0) == STORE_QUERY_READY;
}

static void run(const char *query)
{
    while (!prepare(query)) {
        ck_assert_int_ne(store_search_step(probe.store), STORE_BACKFILL_IDLE);
    }
}

static void change_documents(unsigned n)
{
    for (; n > 0; n--) {
        const unsigned i = pick(4) == 0 ? pick(120) : pick(DOCUMENTS + 2000), what = pick(5);
        if (what < 2) {
            say(&probe, what == 0 ? "DEL k%u" : "PEXPIRE k%u 1", i);
        } else {
            write_document(i);
        }
        probe.time_ms++;
    }
}

static void forget_results(void)
{
    while (probe.store->local.search->pending != NULL) {
        store_search_verify(probe.store);
    }
    ck_assert_pstr_eq(store_search_take_warning(probe.store), NULL);
}

/* The last reply equals that of a query during which nothing changes. */
static void expect_as_at_rest(const char *query)
{
    char *reply = strdup(probe.text);

    ck_assert_msg(reply != NULL && reply[0] == '*', "%s: %s", query, probe.text);
    forget_results();
    run(query);
    ck_assert_str_eq(reply, probe.text);
    free(reply);
    forget_results();
}

START_TEST(result_is_that_of_the_moment_of_the_command)
{
    static const char *const queries[] = {"word*",
                                          "word* -some0;SORTBY;n;DESC",
                                          "\"all some1\"|\"some2 some0\";SORTBY;u",
                                          "%%%word12345%%%;SORTBY;t;LIMIT;5;30",
                                          "@c:{*1*} @n:[100 4000]",
                                          "-*ord1*;LIMIT;2000;3",
                                          "*;SORTBY;c;DESC",
                                          "word*;LIMIT;0;0",
                                          "(*ord*)=>[KNN 7 @v $v];PARAMS;2;v;500A;DIALECT;2"};

    for (unsigned i = 0; i < 3 * sizeof queries / sizeof *queries; i++) {
        const char *query = queries[i / 3];
        ck_assert_msg(!prepare(query), "%s is too brief", query);
        do {
            ck_assert_int_ne(store_search_step(probe.store), STORE_BACKFILL_IDLE);
            change_documents((const unsigned[]){1, 20, 150}[i % 3]);
            say(&probe, "FT.INFO i"); /* catches up with expiry */
        } while (!prepare(query));
        expect_as_at_rest(query);
    }
}
END_TEST

START_TEST(query_starts_over_when_its_result_is_no_use)
{
    static const char query[] = "word*;SORTBY;u;NOCONTENT";

    for (unsigned i = 0; i < 100; i++) {
        say(&probe, "HSET k%u u -1", i);
    }
    ck_assert(!prepare(query));
    settle();
    for (unsigned i = 0; i < 100; i++) {
        say(&probe, "DEL k%u", i);
    }
    ck_assert(!prepare(query));
    run(query);
    expect_as_at_rest(query);

    ck_assert(!prepare(query));
    say(&probe, "lockstep.slots first");
    const unsigned long long epoch = strtoull(say(&probe, "lockstep.slots begin 1 0-8000") + 1, NULL, 10);
    settle();
    say(&probe, "lockstep.slots freeze %llu %llu; lockstep.slots give %llu", epoch, PROBE_START_MS + 1000, epoch);
    ck_assert(!prepare(query));
    reload(&probe);
    run(query);
    expect_as_at_rest(query);

    ck_assert(!prepare(query));
    say(&probe, "FT.CREATE other PREFIX 1 x SCHEMA n TAG; FT.DROPINDEX i");
    ck_assert_ptr_null(probe.store->local.search->pending);
}
END_TEST

START_TEST(budget_is_larger_between_entries_but_ends_too)
{
    ck_assert_mem_eq(say(&probe, "FT.SEARCH i word* LIMIT 0 0"), "-ERR the query exceeds", 22);
    run("word*;LIMIT;0;0");
    ck_assert_str_eq(probe.text, "*1 :30000");
    say(&probe, BUDGET, 100);
    run("word*;SORTBY;t");
    ck_assert_mem_eq(probe.text, "-ERR the query exceeds", 22);
}
END_TEST

START_TEST(brief_query_passes_a_crowd_of_long_ones)
{
    char query[40];

    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(query, sizeof query, "word*;LIMIT;%u;1", i);
        ck_assert(!prepare(query));
        (void)store_search_step(probe.store);
    }
    ck_assert(prepare("*;LIMIT;0;0"));
    ck_assert_str_eq(probe.text, "*1 :30000");
    settle();
    run(query); /* also if the others' clients have gone */
    expect_as_at_rest(query);
}
END_TEST

START_TEST(few_long_queries_begin_between_two_steps)
{
    char query[40];
    unsigned n_begun = 0;

    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(query, sizeof query, "word*;LIMIT;%u;1", i);
        ck_assert(!prepare(query));
    }
    for (const struct search_watch *w = probe.store->local.search->indexes[0]->watches; w != NULL; w = w->next) {
        n_begun++;
    }
    ck_assert_uint_eq(n_begun, 4);
    ck_assert_int_eq(store_search_step(probe.store), STORE_BACKFILL_ENDED); /* so the others are prepared again */
    ck_assert_int_eq(offer("FT.AGGREGATE", "absent", 0), STORE_QUERY_IS_EARLY);
}
END_TEST

START_TEST(query_that_nobody_asks_for_is_dropped)
{
    for (unsigned i = 0; i < 100; i++) {
        ck_assert(!prepare("word*"));
        store_search_verify(probe.store);
        ck_assert(store_search_has_long_queries(probe.store));
    }
    for (unsigned i = 0; i < 40; i++) {
        store_search_verify(probe.store);
    }
    ck_assert_int_eq(store_search_step(probe.store), STORE_BACKFILL_IDLE);
}
END_TEST

#define SUM "*;GROUPBY;0;REDUCE;SUM;1;u;AS;s"

/* Returns the `since` of an aggregation that runs ahead. */
static uint64_t begin_aggregation(const char *query)
{
    say(&probe, BUDGET, STORE_SEARCH_BUDGET_US);
    const uint64_t since = store_search_moment(probe.store);
    ck_assert_int_eq(offer("FT.AGGREGATE", query, 0), STORE_QUERY_IS_EARLY);
    ck_assert_int_eq(offer("FT.AGGREGATE", query, since), STORE_QUERY_RUNS);
    return since;
}

static const char *end_aggregation(const char *query, uint64_t since)
{
    while (offer("FT.AGGREGATE", query, since) != STORE_QUERY_READY) {
        ck_assert_int_ne(store_search_step(probe.store), STORE_BACKFILL_IDLE);
    }
    return probe.text;
}

/* Of the newest aggregation. Returns what the command alone replies at that moment: free(). */
static char *await_view(const char *query, unsigned changes_per_step)
{
    while (probe.store->local.search->indexes[0]->watches->will_change == NULL) {
        change_documents(changes_per_step);
        say(&probe, "FT.INFO i");
        ck_assert_int_ne(store_search_step(probe.store), STORE_BACKFILL_IDLE);
    }
    ck_assert_mem_eq(end_aggregation(query, UINT64_MAX), "*", 1);
    return strdup(probe.text);
}

static const char *const aggregations[] = {
    SUM,
    "word* -some0;GROUPBY;0;REDUCE;COUNT_DISTINCT;1;c;REDUCE;QUANTILE;2;u;0.5;REDUCE;COUNT;0",
    "@n:[100 4000];LOAD;*;SORTBY;2;@u;DESC;LIMIT;900;20",
    "*;LOAD;1;extra;GROUPBY;1;@extra;REDUCE;COUNT;0",
    "some1;ADDSCORES;FILTER;@__score>0;GROUPBY;0;REDUCE;SUM;1;u",
    "*=>[KNN 9000 @v $v AS d];GROUPBY;0;REDUCE;SUM;1;d;REDUCE;SUM;1;u;PARAMS;2;v;500A;DIALECT;2"};

START_TEST(aggregation_reads_one_moment)
{
    const char *query = aggregations[_i];
    unsigned n_steps = 0;

    for (unsigned i = 0; i < 3000; i++) { /* more expire at once than an entry reclaims */
        say(&probe, "PEXPIRE k%u 100000", pick(DOCUMENTS));
        say(&probe, "HSET k%u extra 1; HPEXPIRE k%u 100000 FIELDS 1 %s", 10 * i, 10 * i,
            (const char *[]){"extra", "u", "v"}[i % 3]);
    }
    const uint64_t since = begin_aggregation(query);
    char *wanted = await_view(query, 20);
    probe.time_ms += 100000;
    do {
        change_documents(20);
        say(&probe, "RENAME k%u k%u; SET k%u text; FT.INFO i", pick(DOCUMENTS), pick(DOCUMENTS), pick(DOCUMENTS));
        ck_assert_int_ne(store_search_step(probe.store), STORE_BACKFILL_IDLE);
        n_steps++;
    } while (offer("FT.AGGREGATE", query, since) != STORE_QUERY_READY);
    ck_assert_str_eq(probe.text, wanted);
    ck_assert_uint_gt(n_steps, 3);
    ck_assert_str_ne(end_aggregation(query, UINT64_MAX), wanted);
    free(wanted);
}
END_TEST

START_TEST(later_aggregation_gets_no_earlier_view)
{
    const uint64_t first = begin_aggregation(SUM);
    char *before = await_view(SUM, 0);

    say(&probe, "HINCRBY k1 u 1");
    const uint64_t second = begin_aggregation(SUM);
    char *after = await_view(SUM, 0);
    ck_assert_str_ne(before, after);
    ck_assert_str_eq(end_aggregation(SUM, first), before);
    ck_assert_str_eq(end_aggregation(SUM, second), after);
    free(before);
    free(after);
}
END_TEST

START_TEST(saved_rows_may_exceed_the_size_of_a_table)
{
    static const char query[] = "*;LOAD;1;big;GROUPBY;0;REDUCE;COUNT;0;AS;k";
    static char big[1000000];

    probe_execute(&probe, (const struct iovec[]){arg_of("HSET"), arg_of("big"), arg_of("big"), {big, sizeof big}}, 4);
    for (unsigned i = 0; i < 80; i++) {
        say(&probe, "COPY big big%u", i);
    }
    const uint64_t since = begin_aggregation(query);
    free(await_view(query, 0));
    for (unsigned i = 0; i < 80; i++) {
        say(&probe, "DEL big%u", i);
    }
    ck_assert_str_eq(end_aggregation(query, since), "*2 :1 %1 $k $30081");
}
END_TEST

START_TEST(aggregation_starts_over_when_slots_leave)
{
    say(&probe, "lockstep.slots first");
    const unsigned long long epoch = strtoull(say(&probe, "lockstep.slots begin 1 0-8000") + 1, NULL, 10);
    const uint64_t since = begin_aggregation(SUM);
    char *before = await_view(SUM, 0);

    say(&probe, "lockstep.slots freeze %llu %llu; lockstep.slots give %llu", epoch, PROBE_START_MS + 1000, epoch);
    char *after = strdup(end_aggregation(SUM, UINT64_MAX));
    ck_assert_mem_eq(after, "*", 1);
    ck_assert_str_ne(after, before);
    ck_assert_str_eq(end_aggregation(SUM, since), after);
    free(before);
    free(after);
}
END_TEST

START_TEST(aggregation_ends_with_its_index)
{
    const uint64_t since = begin_aggregation(SUM);

    free(await_view(SUM, 0));
    say(&probe, "FT.DROPINDEX i DD; " CREATE "; HSET k1 u 7");
    ck_assert_str_eq(end_aggregation(SUM, since), "*2 :1 %1 $s $7");
}
END_TEST

START_TEST(aggregation_of_a_huge_document_runs_in_its_command)
{
    static const char query[] = "*;LOAD;*;LIMIT;0;0";

    for (unsigned i = 0; i < 60000; i++) {
        say(&probe, "HSET wide field%u 1", i);
    }
    ck_assert_str_eq(end_aggregation(query, begin_aggregation(query)), "*1 :30001");
    ck_assert(!store_search_has_long_queries(probe.store)); /* a result would be kept */
}
END_TEST

static bool reserve_cb(void *limit, uint64_t held, uint64_t more)
{
    return held + more < *(const uint64_t *)limit;
}

START_TEST(aggregation_fails_without_memory)
{
    static const char query[] = "*;GROUPBY;1;@c;REDUCE;TOLIST;1;t;REDUCE;SUM;1;u;SORTBY;1;@c";

    say(&probe, BUDGET, STORE_SEARCH_BUDGET_US);
    for (uint64_t limit = 8; limit < 4000000; limit += limit / 4) {
        store_search_set_reserve(probe.store, reserve_cb, &limit);
        ck_assert_mem_eq(end_aggregation(query, store_search_moment(probe.store)), "-OOM", 4);
        forget_results();
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search_pending");
    TCase *tcase = tcase_create("search_pending");
    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, result_is_that_of_the_moment_of_the_command);
    tcase_add_test(tcase, query_starts_over_when_its_result_is_no_use);
    tcase_add_test(tcase, budget_is_larger_between_entries_but_ends_too);
    tcase_add_test(tcase, brief_query_passes_a_crowd_of_long_ones);
    tcase_add_test(tcase, query_that_nobody_asks_for_is_dropped);
    tcase_add_loop_test(tcase, aggregation_reads_one_moment, 0, sizeof aggregations / sizeof *aggregations);
    tcase_add_test(tcase, later_aggregation_gets_no_earlier_view);
    tcase_add_test(tcase, aggregation_ends_with_its_index);
    tcase_add_test(tcase, aggregation_of_a_huge_document_runs_in_its_command);
    tcase_add_test(tcase, aggregation_fails_without_memory);
    tcase_add_test(tcase, few_long_queries_begin_between_two_steps);
    tcase_add_test(tcase, saved_rows_may_exceed_the_size_of_a_table);
    tcase_add_test(tcase, aggregation_starts_over_when_slots_leave);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
