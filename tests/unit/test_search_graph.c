/* KNN with an HNSW graph that lags behind the writes. */
#include <sched.h>

#include "cmd/lockstepd/util/detached.h"
#include "store/keyspace/relocate.h"
#include "store/search/catalog.h"
#include "tests/unit/search_probe.h"

#define DOCUMENTS 12000u
#define DIMENSIONS 8u
#define EXACT "HYBRID_POLICY ADHOC_BF"

static struct probe probe;
static float vector[DIMENSIONS];
static void *(*held)(void *), *held_arg;

static bool run_held(void)
{
    void *(*run)(void *) = held;
    held = NULL;
    return run != NULL && run(held_arg) == NULL;
}

static bool hold_cb(void *(*run)(void *), void *arg)
{
    ck_assert(held != run);
    (void)run_held(); /* frees an earlier graph */
    held = run;
    held_arg = arg;
    return true;
}

static struct iovec draw(uint64_t seed)
{
    for (unsigned i = 0; i < DIMENSIONS; i++) {
        seed = (seed ^ seed >> 29) * UINT64_C(6364136223846793005) + 1442695040888963407u;
        vector[i] = (float)(seed >> 48);
    }
    return (struct iovec){vector, sizeof vector};
}

static void put(unsigned i, uint64_t seed)
{
    char key[16];
    (void)snprintf(key, sizeof key, "k%u", i);
    probe_execute(&probe,
                  (struct iovec[]){arg_of("HSET"), arg_of(key), arg_of("v"), draw(seed), arg_of("n"), arg_of(key + 1)},
                  6);
}

static const char *find(const char *filter, unsigned k, uint64_t seed, const char *hint)
{
    char text[100];
    (void)snprintf(text, sizeof text, "(%s)=>[KNN %u @v $v %s]", filter, k, hint);
    const struct iovec argv[] = {arg_of("FT.SEARCH"), arg_of("i"),        arg_of(text), arg_of("PARAMS"),
                                 arg_of("2"),         arg_of("v"),        draw(seed),   arg_of("DIALECT"),
                                 arg_of("2"),         arg_of("NOCONTENT")};
    const struct store_request read = {.command = store_command_find("ft.search", 9), .argv = argv, .argc = 10};

    while (store_search_prepare(probe.store, &read, true, 0) != STORE_QUERY_READY) {
        (void)store_search_step(probe.store);
    }
    probe_execute(&probe, argv, 10);
    ck_assert_msg(probe.text[0] == '*', "%s", probe.text);
    return probe.text;
}

static struct search_index_data *content(void)
{
    return &search_catalog_find(probe.store, arg_of("i"))->content;
}

static void build(void)
{
    do {
        store_search_verify(probe.store);
    } while (run_held());
}

static void setup(void)
{
    probe_init(&probe);
    store_search_set_spawn(probe.store, hold_cb);
    say(&probe, "lockstep.settings always " STORE_SEARCH_BUDGET " number 100");
    say(&probe, "FT.CREATE i SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2 EF_CONSTRUCTION 40 n "
                "NUMERIC; FT.INFO i");
    for (unsigned i = 0; i < DOCUMENTS; i++) {
        put(i, i);
    }
}

static void teardown(void)
{
    probe_fini(&probe);
    (void)run_held();
}

static void expect_recall(const char *filter)
{
    unsigned n_equal = 0;
    for (unsigned i = 0; i < 40; i++) {
        char exact[200];
        (void)snprintf(exact, sizeof exact, "%s", find(filter, 10, 1000000 + i, EXACT));
        n_equal += strcmp(exact, find(filter, 10, 1000000 + i, "")) == 0;
    }
    ck_assert_uint_ge(n_equal, 38);
}

START_TEST(writes_are_found_and_deletes_are_not_whatever_the_graph_has)
{
    store_search_verify(probe.store);
    put(1, 500001); /* while its batch is being inserted */
    ck_assert(run_held());
    store_search_verify(probe.store);
    ck_assert_str_eq(find("*", 1, 500001, ""), "*2 :1 $k1");
    expect_recall("*");
    build();
    ck_assert_uint_eq(content()->graphs[0].searched.n_nodes, DOCUMENTS);
    say(&probe, "DEL k2; HDEL k3 v");
    put(4, 500004);
    put(DOCUMENTS, 500005);
    for (unsigned seed = 1; seed <= 4; seed++) {
        ck_assert_uint_ne(strtoul(find("*", 1, seed, "") + strlen("*2 :1 $k"), NULL, 10), seed);
    }
    ck_assert_str_eq(find("*", 1, 500004, ""), "*2 :1 $k4");
    ck_assert_str_eq(find("*", 1, 500005, ""), "*2 :1 $k12000");
    expect_recall("*");
    expect_recall("@n>4000");
}
END_TEST

/* One vector is changed behind the back of the graph, so only a scan finds it. */
START_TEST(graph_is_used_only_beyond_the_budget)
{
    build();
    memcpy(content()->vectors[0][7].iov_base, draw(500007).iov_base, sizeof vector);
    ck_assert_str_ne(find("*", 1, 500007, ""), "*2 :1 $k7");
    ck_assert_str_eq(find("*", 1, 500007, EXACT), "*2 :1 $k7");
    ck_assert_str_eq(find("@n<6000", 1, 500007, ""), "*2 :1 $k7");
}
END_TEST

START_TEST(copies_of_a_vector_are_scanned)
{
    for (unsigned i = 0; i < DOCUMENTS; i += 10) {
        put(i, 500000);
    }
    build();
    ck_assert_uint_eq(content()->graphs[0].searched.n_nodes, DOCUMENTS - DOCUMENTS / 10 + 3);
    ck_assert_str_eq(find("*", 4, 500000, ""), "*5 :4 $k0 $k10 $k100 $k1000");
    expect_recall("*");
}
END_TEST

/* Replaces the first vectors while a batch is inserted. */
static void replace_first(unsigned n, unsigned seed)
{
    for (unsigned i = 0; i < n; i++) {
        put(i, seed + i);
    }
    (void)run_held();
    store_search_verify(probe.store);
}

static void expect_in_graph(unsigned from, unsigned to)
{
    while (from < to && id_set_has(&content()->graphs[0].searched.current, from)) {
        from++;
    }
    ck_assert_uint_eq(from, to);
}

static void leave_room_for_graphs(unsigned n)
{
    const uint64_t bytes =
        graph_bytes(&content()->graphs[0], &search_catalog_find(probe.store, arg_of("i"))->definition.fields[0]);
    store_search_set_limit(probe.store, store_charged_memory(probe.store) + n * bytes + bytes / 2);
}

/* The node of a deleted vector is gone only from a new graph. */
START_TEST(graph_is_built_anew_only_after_many_replacements)
{
    enum { FEW, MANY, MANY_AND_THEN_NO_ROOM };
    const unsigned n = _i == FEW ? DOCUMENTS / 10 : DOCUMENTS / 3;

    build();
    say(&probe, "DEL k11999");
    replace_first(n, 100000);
    if (_i == MANY_AND_THEN_NO_ROOM) {
        leave_room_for_graphs(1);
    }
    while (run_held()) {
        store_search_verify(probe.store);
        expect_in_graph(n, DOCUMENTS - 1);
        ck_assert_str_eq(find("*", 1, 100007, ""), "*2 :1 $k7");
    }
    build();
    expect_in_graph(0, DOCUMENTS - 1);
    ck_assert_uint_eq(content()->graphs[0].searched.n_nodes, _i == MANY ? DOCUMENTS - 1 : DOCUMENTS);
    expect_recall("*");
}
END_TEST

START_TEST(graph_of_mostly_deleted_vectors_serves_until_it_is_replaced)
{
    const unsigned kept = DOCUMENTS * 2 / 3 - 1;

    for (unsigned i = DOCUMENTS; i < 2 * DOCUMENTS; i++) {
        put(i, i);
    }
    build();
    for (unsigned i = kept; i < 2 * DOCUMENTS; i++) {
        say(&probe, "DEL k%u", i);
    }
    do {
        store_search_verify(probe.store);
        expect_in_graph(0, kept);
    } while (run_held());
    ck_assert_uint_eq(content()->graphs[0].searched.n_nodes, kept);
}
END_TEST

START_TEST(vectors_that_keep_changing_keep_no_others_out)
{
    build();
    if (_i == 1) {
        leave_room_for_graphs(1);
    }
    replace_first(DOCUMENTS / 2, 100000);
    put(DOCUMENTS, DOCUMENTS);
    for (unsigned round = 2; round <= 4; round++) {
        replace_first(DOCUMENTS / 2, round * 100000);
        expect_in_graph(DOCUMENTS / 2, DOCUMENTS);
    }
    expect_in_graph(DOCUMENTS, DOCUMENTS + 1);
}
END_TEST

START_TEST(new_vectors_keep_no_replaced_one_out)
{
    build();
    put(7, 500007);
    for (unsigned i = DOCUMENTS; i < DOCUMENTS + 3; i++) {
        put(i, i);
        store_search_verify(probe.store);
        ck_assert(run_held());
    }
    expect_in_graph(0, DOCUMENTS);
}
END_TEST

static bool run_at_once_cb(void *(*run)(void *), void *arg)
{
    return run(arg) == NULL;
}

START_TEST(successor_takes_no_room_from_another_index)
{
    store_search_set_spawn(probe.store, run_at_once_cb);
    say(&probe,
        "FT.CREATE j SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2 EF_CONSTRUCTION 10; FT.INFO j");
    const struct graph *other = &search_catalog_find(probe.store, arg_of("j"))->content.graphs[0];
    while (other->searched.n_nodes < DOCUMENTS) {
        (void)store_search_step(probe.store);
        store_search_verify(probe.store);
    }
    leave_room_for_graphs(2);
    replace_first(DOCUMENTS / 3, 100000);
    store_search_verify(probe.store);
    ck_assert_uint_eq(content()->graphs[0].searched.n_nodes, DOCUMENTS);
    ck_assert_uint_eq(other->searched.n_nodes, DOCUMENTS);
}
END_TEST

START_TEST(graph_is_no_overhead_of_the_data)
{
    struct store_footprint before, after;

    store_footprint(probe.store, &before);
    build();
    store_footprint(probe.store, &after);
    ck_assert_uint_eq(after.overhead_bytes, before.overhead_bytes);
    ck_assert_uint_gt(after.spare_bytes, DOCUMENTS * sizeof vector);
    ck_assert_uint_eq(after.bytes, before.bytes + after.spare_bytes);
}
END_TEST

static bool refuse_cb(void *(*run)(void *), void *arg)
{
    (void)run, (void)arg;
    return false;
}

START_TEST(failed_successor_delays_no_first_graph)
{
    build();
    store_search_set_spawn(probe.store, refuse_cb);
    replace_first(DOCUMENTS / 3, 100000);
    store_search_set_spawn(probe.store, hold_cb);
    ck_assert(builder_has_failed(content()->graphs[0].successor.builder));
    store_search_verify(probe.store);
    ck_assert_ptr_null(content()->graphs[0].successor.builder);
    expect_in_graph(DOCUMENTS / 3, DOCUMENTS);

    say(&probe, "lockstep.settings always " STORE_SEARCH_BUDGET " number 10");
    for (unsigned i = DOCUMENTS / 4; i < DOCUMENTS; i++) {
        say(&probe, "DEL k%u", i);
    }
    build();
    expect_in_graph(0, DOCUMENTS / 4);
}
END_TEST

START_TEST(graph_gives_way_to_data)
{
    build();
    store_search_set_limit(probe.store, store_charged_memory(probe.store) + 100000);
    build();
    ck_assert_ptr_null(content()->graphs[0].searched.builder);
    ck_assert_str_eq(find("*", 1, 7, ""), "*2 :1 $k7");
}
END_TEST

START_TEST(graphs_give_way_between_ticks)
{
    const struct graph *graph = &content()->graphs[0];
    struct store_footprint one;

    build();
    store_footprint(probe.store, &one);
    const uint64_t limit = store_charged_memory(probe.store) + 5 * one.spare_bytes / 2;
    store_search_set_limit(probe.store, limit);
    replace_first(DOCUMENTS / 3, 100000);
    for (unsigned i = 1; i <= 2; i++) {
        ck_assert_ptr_nonnull(i == 1 ? graph->successor.builder : graph->searched.builder);
        ck_assert_ptr_null(store_search_take_warning(probe.store));
        if (_i == 0) {
            for (unsigned k = 0; k < 100; k++) {
                say(&probe, "SETRANGE small%u:%u %u x", i, k, (unsigned)one.spare_bytes / 100);
            }
        } else { /* another group of the node has grown */
            store_search_set_limit(probe.store, limit - i * one.spare_bytes);
        }
        ck_assert_ptr_null(i == 1 ? graph->successor.builder : graph->searched.builder);
    }
    ck_assert_ptr_nonnull(strstr(store_search_take_warning(probe.store), "field v of the index i"));
    ck_assert_str_eq(find("*", 1, DOCUMENTS - 1, ""), "*2 :1 $k11999");
}
END_TEST

START_TEST(large_block_waits_until_the_graph_is_freed)
{
    static const float padded[16]; /* the kernels read whole strides */
    uint32_t id = 0;

    say(&probe, "SETRANGE large %u x", _i == 0 ? 0 : (unsigned)RELOCATE_BYTES_MIN);
    build();
    leave_room_for_graphs(1);
    const struct builder *builder = content()->graphs[0].searched.builder; /* lives until run_held */
    ck_assert_uint_eq(builder_search(builder, padded, 1, &id), 1);
    say(&probe, "SETRANGE large %u x", 2 * (unsigned)RELOCATE_BYTES_MIN + 8000000);
    ck_assert_uint_eq(builder_search(builder, padded, 1, &id), 0);
    ck_assert_str_eq(find("*", 1, 7, ""), "*2 :1 $k7");
}
END_TEST

START_TEST(queries_run_while_a_thread_builds)
{
    store_search_set_spawn(probe.store, detached_run);
    for (unsigned i = 0; !id_set_has(&content()->graphs[0].searched.current, DOCUMENTS - 1); i++) {
        store_search_verify(probe.store);
        put(0, 500000 + i);
        ck_assert_str_eq(find("*", 1, 500000 + i, ""), "*2 :1 $k0");
        (void)sched_yield();
    }
    expect_recall("*");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search_graph");
    TCase *tcase = tcase_create("search_graph");
    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, writes_are_found_and_deletes_are_not_whatever_the_graph_has);
    tcase_add_test(tcase, graph_is_used_only_beyond_the_budget);
    tcase_add_test(tcase, copies_of_a_vector_are_scanned);
    tcase_add_loop_test(tcase, graph_is_built_anew_only_after_many_replacements, 0, 3);
    tcase_add_test(tcase, graph_of_mostly_deleted_vectors_serves_until_it_is_replaced);
    tcase_add_loop_test(tcase, vectors_that_keep_changing_keep_no_others_out, 0, 2);
    tcase_add_test(tcase, new_vectors_keep_no_replaced_one_out);
    tcase_add_test(tcase, successor_takes_no_room_from_another_index);
    tcase_add_test(tcase, graph_is_no_overhead_of_the_data);
    tcase_add_test(tcase, failed_successor_delays_no_first_graph);
    tcase_add_test(tcase, graph_gives_way_to_data);
    tcase_add_loop_test(tcase, graphs_give_way_between_ticks, 0, 2);
    tcase_add_loop_test(tcase, large_block_waits_until_the_graph_is_freed, 0, 2);
    tcase_add_test(tcase, queries_run_while_a_thread_builds);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
