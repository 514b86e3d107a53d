/* The map of large collections, beside a plain array that holds the same numbers. */
#include "store/value/tree/map.h"
#include "tests/unit/suite.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#define NUMBERS_MAX 300000u

struct entry {
    uint32_t hash, number; /* number 0: it was removed */
};

static struct nodes nodes;
static uint64_t random_state;
static uint32_t hash_mask; /* few bits make many equal hashes */

static uint32_t draw(void)
{
    random_state = random_state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(random_state >> 32);
}

static bool is_in(const struct map *map, const struct entry *entry)
{
    struct map_search search;
    uint32_t number;
    map_search_begin(&search, map, entry->hash);
    while ((number = map_search_next(&search)) != 0) {
        if (number == entry->number) {
            return true;
        }
    }
    return false;
}

static void check(const struct map *map, const struct entry *entries, unsigned n)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < n; i++) {
        if (entries[i].number != 0 && !is_in(map, &entries[i])) {
            ck_abort_msg("number %u of hash %x is missing", entries[i].number, entries[i].hash);
        }
        count += entries[i].number != 0;
    }
    ck_assert_uint_eq(map->count, count);
}

static void drop(struct map *map)
{
    if (map->root.node != NULL) {
        node_drop(&nodes, map->root.node);
    }
    while (nodes_free_dead(&nodes, UINT32_MAX)) {
    }
}

struct twin {
    struct map map;
    struct entry *entries;
    unsigned n;
};

static void grow(struct twin *twin)
{
    const unsigned i = twin->n++;
    twin->entries[i] = (struct entry){draw() & hash_mask, i + 1};
    map_add(&nodes, &twin->map, twin->entries[i].hash, twin->entries[i].number);
    struct entry *other = &twin->entries[draw() % twin->n];
    if (i % 4 == 0 && other->number != 0) {
        ck_assert(map_remove(&nodes, &twin->map, other->hash, other->number));
        ck_assert(!map_remove(&nodes, &twin->map, other->hash, other->number));
        other->number = 0;
    }
}

static void copy(struct twin *to, const struct twin *from)
{
    to->map = from->map;
    to->n = from->n;
    memcpy(to->entries, from->entries, from->n * sizeof *from->entries);
    if (to->map.root.node != NULL) {
        to->map.root.node->owners++;
    }
}

static void empty(struct twin *twin)
{
    for (unsigned i = 0; i < twin->n; i++) {
        if (twin->entries[i].number != 0) {
            ck_assert(map_remove(&nodes, &twin->map, twin->entries[i].hash, twin->entries[i].number));
        }
    }
    ck_assert_ptr_null(twin->map.root.node);
}

/* Three maps: one grows, one is copied from it half way and grows on by itself, and one stays as it was then. */
static void grow_and_shrink(unsigned n)
{
    struct twin twins[3] = {{.n = 0}};
    for (unsigned i = 0; i < 3; i++) {
        twins[i].entries = calloc(n, sizeof *twins[i].entries);
    }
    for (unsigned i = 0; i < n; i++) {
        if (i == n / 2) {
            copy(&twins[1], &twins[0]);
            copy(&twins[2], &twins[0]);
        }
        grow(&twins[0]);
        if (i >= n / 2) {
            grow(&twins[1]);
        }
    }
    for (unsigned i = 0; i < 3; i++) {
        check(&twins[i].map, twins[i].entries, twins[i].n);
    }
    empty(&twins[0]);
    check(&twins[2].map, twins[2].entries, twins[2].n);
    drop(&twins[2].map);
    check(&twins[1].map, twins[1].entries, twins[1].n);
    empty(&twins[1]);
    for (unsigned i = 0; i < 3; i++) {
        free(twins[i].entries);
    }
}

static const struct {
    unsigned n;
    uint32_t hash_mask;
} runs[] = {{5, UINT32_MAX},    {3000, UINT32_MAX}, {NUMBERS_MAX, UINT32_MAX},
            {3000, 0x30000003}, {20000, 0xff},      {1500, 0}};

START_TEST(map_is_as_an_array)
{
    nodes = (struct nodes){.memory = memory_new()};
    random_state = (uint64_t)_i;
    hash_mask = runs[_i].hash_mask;
    grow_and_shrink(runs[_i].n);
    memory_free(nodes.memory);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("map");
    TCase *tcase = tcase_create("map");
    tcase_add_loop_test(tcase, map_is_as_an_array, 0, sizeof runs / sizeof runs[0]);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
