/* The tree of large collections, beside an array that holds the same elements. */
#include "store/value/tree/tree.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/value/tree/sum.h"
#include "tests/unit/suite.h"

#define ELEMENTS_MAX 20000u

/* An element is 4 bytes of key, the most significant first, and then as many bytes as the key says. */
struct twin {
    struct nodes nodes;
    struct tree tree;
    struct tree_order order;
    uint32_t keys[ELEMENTS_MAX];
    unsigned n;
    uint64_t random;
};

static uint8_t filler[5000];

/* As ck_assert, which writes to a file each time. */
#define must(holds) ((holds) ? (void)0 : ck_abort_msg("%s", #holds))

static unsigned draw(struct twin *twin, unsigned n)
{
    twin->random = twin->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(twin->random >> 33) % n;
}

static size_t filler_bytes(uint32_t key)
{
    const uint32_t mixed = key * 2654435761u >> 8;
    return mixed % 300 == 0 ? mixed % sizeof filler : mixed % 40;
}

static uint32_t key_of(struct iovec element)
{
    const uint8_t *at = element.iov_base;
    must(element.iov_len >= 4);
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
}

/* Several neighbours have one mark. */
static uint64_t mark(struct iovec element)
{
    return key_of(element) / 50;
}

static int compare(const struct wanted *wanted, struct iovec element)
{
    const uint32_t key = key_of(element);
    return wanted->number < key ? -1 : wanted->number > key;
}

static void twin_init(struct twin *twin, bool ordered, uint64_t seed)
{
    memset(twin, 0, sizeof *twin);
    twin->nodes.memory = memory_new();
    twin->order.mark = ordered ? mark : NULL;
    twin->random = seed;
}

static void settle(struct twin *twin)
{
    while (twin->order.mark == NULL && tree_update_sums(&twin->tree) > 0) {
    }
}

static void change(struct twin *twin, const struct cursor *cursor, bool erase, const uint32_t *key)
{
    const bool settled = twin->order.mark == NULL && draw(twin, 3) == 0;
    const struct tree_edit edit = {
        .nodes = &twin->nodes, .tree = &twin->tree, .order = &twin->order, .keeps_sums = settled};
    uint8_t head[4];
    struct iovec pieces[2] = {{head, 4}, {filler, 0}};
    if (settled) {
        settle(twin);
    }
    if (key == NULL) {
        tree_change(&edit, cursor, erase, NULL);
        return;
    }
    for (unsigned i = 0; i < 4; i++) {
        head[i] = (uint8_t)(*key >> (24 - 8 * i));
    }
    pieces[1].iov_len = filler_bytes(*key);
    tree_change(&edit, cursor, erase, &(struct chunks){.at = pieces, .n = 2});
}

static void array_insert(struct twin *twin, unsigned at, uint32_t key)
{
    memmove(&twin->keys[at + 1], &twin->keys[at], (twin->n - at) * sizeof key);
    twin->keys[at] = key;
    twin->n++;
}

static void array_remove(struct twin *twin, unsigned at)
{
    twin->n--;
    memmove(&twin->keys[at], &twin->keys[at + 1], (twin->n - at) * sizeof twin->keys[0]);
}

static unsigned array_find(const struct twin *twin, uint32_t key)
{
    unsigned at = 0;
    while (at < twin->n && twin->keys[at] < key) {
        at++;
    }
    return at;
}

/* Removes `n` elements from `at` on. */
static void cut(struct twin *twin, unsigned at, unsigned n)
{
    const struct tree_edit edit = {.nodes = &twin->nodes, .tree = &twin->tree, .order = &twin->order};
    struct tree gone = {.count = n};
    struct cursor cursor;
    bool more = tree_at(&twin->tree, at, &cursor);
    for (unsigned i = 0; i < n && more; i++) {
        gone.bytes += packed_length_bytes(cursor.element.iov_len) + cursor.element.iov_len;
        gone.digest += sum_element(cursor.element.iov_base, cursor.element.iov_len);
        more = cursor_next(&cursor);
    }
    tree_remove_range(&edit, at, &gone);
    twin->n -= n;
    memmove(&twin->keys[at], &twin->keys[at + n], (twin->n - at) * sizeof twin->keys[0]);
}

/* Forwards, backwards, and all figures. */
static void check_tree(const struct twin *twin, const struct tree *tree)
{
    struct cursor cursor;
    uint64_t bytes = 0, sum = 0;
    unsigned i = 0;
    must(tree->count == twin->n);
    for (bool more = tree_at(tree, 0, &cursor); more; more = cursor_next(&cursor)) {
        must(key_of(cursor.element) == twin->keys[i]);
        must(cursor.element.iov_len == 4 + filler_bytes(twin->keys[i]));
        if (i % 97 == 0) {
            must(cursor_rank(&cursor) == i);
        }
        const uint64_t one = sum_element(cursor.element.iov_base, cursor.element.iov_len);
        if (twin->order.mark != NULL) {
            sum += one;
        } else {
            uint8_t run[5100];
            uint8_t *end = packed_length_write(run, cursor.element.iov_len);
            memcpy(end, cursor.element.iov_base, cursor.element.iov_len);
            sum = sum_list_join(sum, i, sum_list_run(run, 1));
        }
        bytes += packed_length_bytes(cursor.element.iov_len) + cursor.element.iov_len;
        i++;
    }
    must(i == twin->n);
    must(tree->bytes == bytes);
    must(tree->digest == sum);
    (void)tree_at(tree, tree->count, &cursor);
    while (cursor_previous(&cursor)) {
        must(key_of(cursor.element) == twin->keys[--i]);
    }
    must(i == 0);
}

static void step(struct twin *twin, bool grow)
{
    struct cursor cursor;
    const uint32_t key = draw(twin, 60000);
    const struct wanted wanted = {.mark = key / 50, .compare = compare, .alone = grow && key % 2 == 0, .number = key};
    if (twin->order.mark != NULL) {
        const unsigned at = array_find(twin, key);
        const bool there = at < twin->n && twin->keys[at] == key;
        must(tree_seek(&twin->tree, &wanted, &cursor) == there);
        must(cursor_rank(&cursor) == at);
        if (grow && twin->n < ELEMENTS_MAX) {
            change(twin, &cursor, there, &key);
            if (!there) {
                array_insert(twin, at, key);
            }
        } else if (at < twin->n) {
            change(twin, &cursor, true, NULL);
            array_remove(twin, at);
        }
        return;
    }
    /* Lists change at their ends and in the middle. */
    const unsigned kind = draw(twin, 4);
    const unsigned at = kind == 0 ? 0 : kind == 1 ? twin->n : draw(twin, twin->n + 1);
    const bool there = tree_at(&twin->tree, at, &cursor);
    must(there == (at < twin->n));
    if (grow && twin->n < ELEMENTS_MAX) {
        change(twin, &cursor, false, &key);
        array_insert(twin, at, key);
    } else if (there && draw(twin, 5) == 0) {
        change(twin, &cursor, true, &key);
        twin->keys[at] = key;
    } else if (there) {
        change(twin, &cursor, true, NULL);
        array_remove(twin, at);
    }
}

/* A range of any length anywhere, or at an end. */
static void cut_somewhere(struct twin *twin)
{
    const unsigned most = draw(twin, 3) == 0 ? twin->n : twin->n / 20;
    const unsigned n = draw(twin, most + 1), kind = draw(twin, 4);
    cut(twin, kind == 0 ? 0 : kind == 1 ? twin->n - n : draw(twin, twin->n - n + 1), n);
}

/* Now and then a copy shares the tree; it must stay as it was while the tree goes on. */
START_TEST(tree_is_as_an_array_and_copies_stay_as_they_were)
{
    static struct twin twin, copy;
    twin_init(&twin, _i % 2 == 0, (uint64_t)_i);
    for (unsigned round = 0; round < 15; round++) {
        const unsigned grow = round % 10 < 6 ? 80 : 5;
        copy = twin;
        if (copy.tree.root != NULL) {
            copy.tree.root->owners++;
        }
        for (unsigned i = 0; i < 3000; i++) {
            step(&twin, draw(&twin, 100) < grow);
            if (twin.tree.digest != TREE_SUM_UNKNOWN && i % 100 == 0) {
                check_tree(&twin, &twin.tree); /* a change may keep the sums */
            }
            if (draw(&twin, 600) == 0) {
                cut_somewhere(&twin);
            }
        }
        settle(&twin);
        check_tree(&twin, &twin.tree);
        check_tree(&copy, &copy.tree);
        if (copy.tree.root != NULL) {
            node_drop(&twin.nodes, copy.tree.root);
        }
        while (nodes_free_dead(&twin.nodes, 100)) {
        }
    }
    if (twin.tree.root != NULL) {
        node_drop(&twin.nodes, twin.tree.root);
    }
    while (nodes_free_dead(&twin.nodes, 100)) {
    }
    /* Only pages that classes keep are left. */
    ck_assert_uint_le(memory_bytes(twin.nodes.memory), 300u * 64 * 1024);
    memory_free(twin.nodes.memory);
}
END_TEST

/* Sparse leaves are joined with others, so that what is left of many ranges takes little memory. */
START_TEST(ranges_leave_few_leaves)
{
    static struct twin twin;
    unsigned runs = 1;
    struct cursor cursor;
    twin_init(&twin, _i == 0, 1);
    for (uint32_t key = 0; key < ELEMENTS_MAX; key++) {
        (void)tree_at(&twin.tree, key, &cursor);
        change(&twin, &cursor, false, &key);
        twin.keys[twin.n++] = key;
    }
    for (unsigned at = 0; at + 100 < twin.n; at += 3) {
        cut(&twin, at, 97);
    }
    settle(&twin);
    check_tree(&twin, &twin.tree);
    for ((void)tree_at(&twin.tree, 0, &cursor); cursor_next_run(&cursor);) {
        runs++;
    }
    ck_assert_uint_le(runs, twin.tree.bytes / (TREE_LEAF_BYTES / 4) + 1);
    cut(&twin, 0, twin.n);
    ck_assert_ptr_null(twin.tree.root);
    while (nodes_free_dead(&twin.nodes, 100)) {
    }
    memory_free(twin.nodes.memory);
}
END_TEST

START_TEST(elements_added_at_the_end_fill_leaves)
{
    static struct twin twin;
    twin_init(&twin, _i == 0, 1);
    struct cursor cursor;
    for (uint32_t key = 0; key < 100000; key++) {
        const struct iovec element = {&(uint32_t){__builtin_bswap32(key)}, 4};
        const struct tree_edit edit = {.nodes = &twin.nodes, .tree = &twin.tree, .order = &twin.order};
        (void)tree_at(&twin.tree, twin.tree.count, &cursor);
        tree_change(&edit, &cursor, false, &(struct chunks){.at = &element, .n = 1});
    }
    ck_assert_uint_eq(twin.tree.count, 100000);
    unsigned runs = 1;
    for ((void)tree_at(&twin.tree, 0, &cursor); cursor_next_run(&cursor);) {
        runs++;
    }
    ck_assert_uint_le(runs, 100000 / PACKED_ELEMENTS_MAX + 1);
    memory_free(twin.nodes.memory);
}
END_TEST

START_TEST(leaves_keep_no_room_when_others_follow)
{
    static struct twin twin;
    const unsigned n = 100000; /* two in each leaf, which then takes 512 bytes */
    twin_init(&twin, true, 1);
    struct cursor cursor;
    for (uint32_t key = 0; key < n; key++) {
        const struct iovec pieces[] = {{&(uint32_t){__builtin_bswap32(key)}, 4}, {filler, 216}};
        const struct tree_edit edit = {.nodes = &twin.nodes, .tree = &twin.tree, .order = &twin.order};
        (void)tree_at(&twin.tree, twin.tree.count, &cursor);
        tree_change(&edit, &cursor, false, &(struct chunks){.at = pieces, .n = 2});
    }
    /* Inner nodes of each size have begun a page. */
    ck_assert_uint_le(memory_bytes(twin.nodes.memory), n / 2 * 512 * 11 / 10 + 80u * 64 * 1024);
    memory_free(twin.nodes.memory);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tree");
    TCase *tcase = tcase_create("tree");
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, tree_is_as_an_array_and_copies_stay_as_they_were, 0, 6);
    tcase_add_loop_test(tcase, ranges_leave_few_leaves, 0, 2);
    tcase_add_loop_test(tcase, elements_added_at_the_end_fill_leaves, 0, 2);
    tcase_add_test(tcase, leaves_keep_no_room_when_others_follow);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
