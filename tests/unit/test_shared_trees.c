/* Trees that copies and snapshots share give their memory back as soon as nobody needs it. */
#include <stdio.h>

#include "store/keyspace/state.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/suite.h"

#define ELEMENTS 20000u
#define VALUE_BYTES 200

/* The command, what comes before the number of the element, and what comes between that and a value. */
static const struct adding {
    const char *command, *before, *after;
} adds[] = {{"HSET", "f", " "}, {"RPUSH", "", ""}, {"SADD", "", ""}, {"ZADD", "1 ", ""}, {"XADD", "1-", " f "}};

static void add(struct store *store, struct adding how, const char *key, unsigned element)
{
    char line[400];

    (void)snprintf(line, sizeof line, "%s %s %s%u%s%0*u", how.command, key, how.before, element + 1, how.after,
                   VALUE_BYTES, 0u);
    tell(store, line);
}

static struct store *filled(struct adding how)
{
    struct store *store = probe_store(PROBE_SEED);

    for (unsigned i = 0; i < ELEMENTS; i++) {
        add(store, how, "a", i);
    }
    return store;
}

static uint64_t used(struct store *store)
{
    while (store_tidy(store)) {
    }
    return memory_used(store->memory);
}

static void emit_half(struct store_snapshot *snapshot, struct bytes *stream)
{
    while (stream->len < ELEMENTS * VALUE_BYTES / 2) {
        ck_assert_int_eq(step_into(snapshot, 4096, stream), STORE_SNAPSHOT_MORE);
    }
}

static struct node *parent_of(struct nodes *nodes, struct node *child)
{
    struct node *parent = node_inner_new(nodes, 1, child->level + 1u);

    node_children(parent)[0] = (struct child){.node = child};
    return parent;
}

/* Allocating the copy frees the dead parent. */
START_TEST(a_node_whose_other_owner_is_dead_is_freed_after_it_is_copied)
{
    struct store *store = probe_store(PROBE_SEED);
    struct nodes *nodes = &store->nodes;
    const uint64_t empty = used(store);
    struct node *shared = parent_of(nodes, node_leaf_new(nodes, 0, 0));

    shared->owners++;
    node_drop(nodes, parent_of(nodes, shared));
    node_drop(nodes, node_inner_unshare(nodes, shared));
    ck_assert_uint_eq(used(store), empty);
    store_free(store);
}
END_TEST

START_TEST(a_snapshot_frees_what_it_has_emitted_of_a_deleted_collection)
{
    struct store *store = filled(adds[_i]), *same = filled(adds[_i]);
    const uint64_t full = used(store);
    struct store_snapshot *snapshot = begin(store);
    struct bytes stream = {0};

    tell(store, "DEL a");
    emit_half(snapshot, &stream);
    ck_assert_uint_lt(used(store), full * 6 / 10);
    finish_into(snapshot, 4096, &stream);
    ck_assert_uint_lt(used(store), full / 100);
    struct store *loaded = load_ok(&stream, PROBE_SEED);
    ck_assert_same(loaded, same);
    bytes_fini(&stream);
    store_free(loaded);
    store_free(same);
    store_free(store);
}
END_TEST

START_TEST(changes_on_both_sides_of_the_snapshot_do_not_reach_it)
{
    struct store *store = filled(adds[0]), *same = filled(adds[0]);
    struct store_snapshot *snapshot = begin(store);
    struct bytes stream = {0};
    char line[256];

    emit_half(snapshot, &stream);
    for (unsigned i = 0; i < ELEMENTS; i++) {
        (void)snprintf(line, sizeof line, "HSET a f%u %0*u", i + 1, VALUE_BYTES, 1u);
        tell(store, line);
    }
    if (_i == 1) {
        tell(store, "FLUSHALL");
    }
    finish_into(snapshot, 4096, &stream);
    struct store *loaded = load_ok(&stream, PROBE_SEED);
    ck_assert_same(loaded, same);
    bytes_fini(&stream);
    store_free(loaded);
    store_free(same);
    store_free(store);
}
END_TEST

START_TEST(a_snapshot_that_ends_inside_a_collection_keeps_nothing)
{
    struct store *store = filled(adds[_i]);
    const uint64_t full = used(store);
    struct store_snapshot *snapshot = begin(store);
    struct bytes stream = {0};

    emit_half(snapshot, &stream);
    store_snapshot_end(snapshot);
    add(store, adds[_i], "a", ELEMENTS);
    tell(store, "DEL a");
    ck_assert_uint_lt(used(store), full / 100);
    bytes_fini(&stream);
    store_free(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shared_trees");
    TCase *tests = tcase_create("all");
    const int n = sizeof adds / sizeof adds[0];

    suite_add_tcase(suite, tests);
    tcase_set_timeout(tests, 120);
    tcase_add_test(tests, a_node_whose_other_owner_is_dead_is_freed_after_it_is_copied);
    tcase_add_loop_test(tests, a_snapshot_frees_what_it_has_emitted_of_a_deleted_collection, 0, n);
    tcase_add_loop_test(tests, changes_on_both_sides_of_the_snapshot_do_not_reach_it, 0, 2);
    tcase_add_loop_test(tests, a_snapshot_that_ends_inside_a_collection_keeps_nothing, 0, n);
    return suite_run(suite);
}
