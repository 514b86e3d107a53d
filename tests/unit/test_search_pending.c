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

static bool prepare(const char *query)
{
    char line[200], *rest = line;
    struct iovec argv[20];
    unsigned argc = 0;

    (void)snprintf(line, sizeof line, "FT.SEARCH;i;%s", query);
    while (rest != NULL) {
        argv[argc++] = arg_of(strsep(&rest, ";"));
    }
    const struct store_request read = {.command = store_command_find("ft.search", 9), .argv = argv, .argc = argc};
    const bool is_ready = store_search_prepare(probe.store, &read, true) == STORE_QUERY_READY;
    if (is_ready) {
        probe_execute(&probe, argv, argc);
    }
    return is_ready;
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
    while (probe.store->search->pending != NULL) {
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
    ck_assert_ptr_null(probe.store->search->pending);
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
    }
    ck_assert(prepare("*;LIMIT;0;0"));
    ck_assert_str_eq(probe.text, "*1 :30000");
    settle();
    run(query); /* also if the others' clients have gone */
    expect_as_at_rest(query);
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
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
