#include "store/script/heap.h"

#include <check.h>
#include <stdbool.h>
#include <string.h>
#include <sys/resource.h>

#include "base/number.h"
#include "tests/unit/suite.h"

#define MIB ((size_t)1024 * 1024)
#define BLOCKS 2000u

static struct script_heap heap;
static size_t total_bytes;
static struct block {
    unsigned char *at;
    size_t bytes;
} blocks[BLOCKS];
static uint64_t seed;

static void setup(void)
{
    total_bytes = 7;
    heap = (struct script_heap){.total_bytes = &total_bytes};
}

static void teardown(void)
{
    for (struct block *b = blocks; b < blocks + BLOCKS; b++) {
        if (b->at != NULL) {
            script_heap_release(&heap, b->at);
        }
        *b = (struct block){0};
    }
    script_heap_trim(&heap);
    ck_assert_uint_eq(heap.bytes, 0);
    ck_assert_uint_eq(total_bytes, 7);
}

static size_t draw(size_t below)
{
    seed = seed * 6364136223846793005u + 1442695040888963407u;
    return (size_t)(seed >> 33) % below;
}

/* Most sizes are small, and a few are above what a segment holds. */
static size_t draw_size(void)
{
    return 1 + draw((size_t)1 << (draw(200) == 0 ? 23 : draw(20) == 0 ? 18 : 3 + draw(8)));
}

static bool is_filled(const struct block *b, size_t bytes)
{
    return bytes == 0 || (b->at[0] == (unsigned char)(b - blocks) && memcmp(b->at, b->at + 1, bytes - 1) == 0);
}

START_TEST(blocks_keep_their_contents)
{
    bool is_intact = true;

    seed = (uint64_t)_i;
    for (unsigned step = 0; step < 20000 && is_intact; step++) {
        struct block *b = &blocks[draw(BLOCKS)];
        const size_t bytes = draw_size();
        is_intact = is_filled(b, b->bytes);
        if (b->at != NULL && draw(2) == 0) {
            script_heap_release(&heap, b->at);
            *b = (struct block){0};
            continue;
        }
        b->at = b->at != NULL ? script_heap_resize(&heap, b->at, bytes) : script_heap_alloc(&heap, bytes);
        is_intact = is_intact && (uintptr_t)b->at % 8 == 0 && is_filled(b, min_u64(b->bytes, bytes));
        b->bytes = bytes;
        memset(b->at, (int)(b - blocks), bytes);
        if (draw(1000) == 0) {
            script_heap_trim(&heap);
        }
    }
    ck_assert(is_intact);
}
END_TEST

START_TEST(blocks_of_one_size_fill_their_segments)
{
    static const size_t sizes[] = {1000, 9000, 70000, 131072, 262144, 300000};
    const size_t bytes = sizes[_i], n = min_u64(BLOCKS, 32 * MIB / bytes);

    for (size_t i = 0; i < n; i++) {
        blocks[i].at = script_heap_alloc(&heap, bytes);
    }
    ck_assert_uint_le(heap.bytes, n * bytes / 100 * 114);
    ck_assert_uint_eq(total_bytes, heap.bytes + 7);
}
END_TEST

/* This is how a script builds a string by concatenation. */
START_TEST(a_block_that_grows_leaves_no_trail)
{
    size_t most = 0;

    blocks[0].at = script_heap_alloc(&heap, 1);
    for (size_t bytes = 100; bytes < 6 * MIB; bytes += bytes / 50) {
        blocks[0].at = script_heap_resize(&heap, blocks[0].at, bytes);
        most = max_u64(most, heap.bytes);
    }
    ck_assert_uint_le(most, 9 * MIB);
}
END_TEST

START_TEST(a_block_stays_if_the_system_has_no_memory)
{
    struct rlimit usual;

    blocks[0] = (struct block){script_heap_alloc(&heap, 1000), 1000};
    memset(blocks[0].at, 0, blocks[0].bytes);
    const size_t held = heap.bytes;
    ck_assert_int_eq(getrlimit(RLIMIT_AS, &usual), 0);
    ck_assert_int_eq(setrlimit(RLIMIT_AS, &(struct rlimit){1, usual.rlim_max}), 0);
    const void *shared = script_heap_resize(&heap, blocks[0].at, MIB);
    const void *alone = script_heap_resize(&heap, blocks[0].at, 64 * MIB);
    ck_assert_int_eq(setrlimit(RLIMIT_AS, &usual), 0);
    ck_assert(shared == NULL && alone == NULL && is_filled(&blocks[0], blocks[0].bytes));
    ck_assert_uint_eq(heap.bytes, held);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("script_heap");
    TCase *tcase = tcase_create("script_heap");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, blocks_keep_their_contents, 0, 4);
    tcase_add_loop_test(tcase, blocks_of_one_size_fill_their_segments, 0, 6);
    tcase_add_test(tcase, a_block_that_grows_leaves_no_trail);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) /* they end a process whose malloc fails */
    tcase_add_test(tcase, a_block_stays_if_the_system_has_no_memory);
#endif
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
