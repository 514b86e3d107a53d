/* Blocks in files are a part of the heap. This program is linked with heap.c, as the server is. */
#include "cmd/lockstepd/node/limits/swap.h"

#include <check.h>
#include <pthread.h>
#include <sys/resource.h>

#include "base/swappable.h"
#include "tests/unit/suite.h"

#define LARGE SWAPPABLE_BYTES_MIN

static bool is_short;

static enum swap_need need_cb(void *ctx, uint64_t bytes)
{
    (void)ctx, (void)bytes;
    return is_short ? SWAP_NEEDED : SWAP_NEEDLESS;
}

static bool has_capacity_cb(void *ctx, uint64_t queued, uint64_t bytes)
{
    (void)queued;
    (void)ctx;
    return bytes <= 2 * LARGE;
}

static void setup(void)
{
    is_short = true;
    swap_start(&(struct swap_config){.dir = ".", .need = need_cb, .has_capacity = has_capacity_cb});
}

static void expect_on_heap(size_t bytes)
{
    void *block = swappable_malloc(bytes);

    ck_assert_ptr_nonnull(block);
    ck_assert_uint_eq(swap_bytes_of(block), 0);
    free(block);
}

START_TEST(only_large_blocks_are_swapped_and_only_while_memory_is_short)
{
    void *block = swappable_malloc(LARGE);

    ck_assert_uint_eq(swap_stats().bytes, LARGE);
    free(block);
    ck_assert_uint_eq(swap_stats().bytes, 0);
    expect_on_heap(LARGE - 1);
    is_short = false;
    expect_on_heap(LARGE);
}
END_TEST

START_TEST(a_block_keeps_its_bytes_between_heap_and_files)
{
    char *block = swappable_realloc(strdup("text"), 5, LARGE);

    block[LARGE - 1] = 'x';
    block = realloc(block, 2 * LARGE);
    ck_assert_uint_eq(swap_stats().bytes, 2 * LARGE);
    ck_assert_int_eq(block[LARGE - 1], 'x');
    block = realloc(block, 5);
    ck_assert_uint_eq(swap_stats().bytes, 0);
    ck_assert_str_eq(block, "text");
    free(block);
}
END_TEST

static void *other_thread_main(void *block)
{
    free(block);
    return swappable_mapped(LARGE);
}

START_TEST(other_threads_free_blocks_and_get_none)
{
    pthread_t thread;
    void *made;

    ck_assert_int_eq(pthread_create(&thread, NULL, other_thread_main, swappable_malloc(LARGE)), 0);
    ck_assert_int_eq(pthread_join(thread, &made), 0);
    ck_assert_ptr_null(made);
    ck_assert_uint_eq(swap_stats().blocks, 1);
    ck_assert_uint_eq(swap_stats().bytes, 0);
}
END_TEST

START_TEST(without_space_a_block_is_on_the_heap)
{
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){LARGE, LARGE}), 0);
    ck_assert_ptr_null(swap_why_blocked(LARGE));
    ck_assert_ptr_nonnull(swap_why_blocked(2 * LARGE));
    expect_on_heap(2 * LARGE);
    ck_assert_ptr_nonnull(swap_why_blocked(LARGE));
}
END_TEST

START_TEST(a_refusable_block_grows_only_by_what_the_heap_has_room_for)
{
    ck_assert_ptr_null(refusable_malloc(3 * LARGE));
    void *block = refusable_realloc(refusable_malloc(2 * LARGE), 2 * LARGE, 3 * LARGE);
    ck_assert_ptr_nonnull(block);
    is_short = false;
    ck_assert_ptr_null(swappable_realloc(block, 1, 4 * LARGE));
    is_short = true;
    block = swappable_realloc(block, 1, 4 * LARGE);
    ck_assert_uint_eq(swap_bytes_of(block), 4 * LARGE);
    free(block);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("swap");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_test(tcase, only_large_blocks_are_swapped_and_only_while_memory_is_short);
    tcase_add_test(tcase, a_block_keeps_its_bytes_between_heap_and_files);
    tcase_add_test(tcase, other_threads_free_blocks_and_get_none);
    tcase_add_test(tcase, without_space_a_block_is_on_the_heap);
    tcase_add_test(tcase, a_refusable_block_grows_only_by_what_the_heap_has_room_for);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
