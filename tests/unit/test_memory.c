#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "store/keyspace/memory.h"
#include "tests/unit/suite.h"

enum { BLOCKS = 20000 };

struct block {
    uint8_t *at;
    size_t size;
    uint8_t fill;
};

struct blocks {
    struct memory *memory;
    struct block blocks[BLOCKS];
};

static uint64_t random_state = 42;

static size_t below(size_t n)
{
    random_state ^= random_state << 13;
    random_state ^= random_state >> 7;
    random_state ^= random_state << 17;
    return (size_t)(random_state % n);
}

static struct blocks *blocks_new(void)
{
    struct blocks *blocks = calloc(1, sizeof *blocks);
    ck_assert_ptr_nonnull(blocks);
    blocks->memory = memory_new();
    return blocks;
}

static void blocks_free(struct blocks *blocks)
{
    memory_free(blocks->memory);
    free(blocks);
}

static void take(struct blocks *blocks, size_t i, size_t size)
{
    struct block *block = &blocks->blocks[i];
    block->size = size;
    block->fill = (uint8_t)below(256);
    block->at = memory_alloc(blocks->memory, MEMORY_KEY, size);
    memset(block->at, block->fill, size);
    /* The owner, for move. */
    uint32_t owner = (uint32_t)i;
    memcpy(block->at, &owner, sizeof owner);
}

static void check_block(const struct block *block)
{
    size_t i = sizeof(uint32_t);
    while (i < block->size && block->at[i] == block->fill) {
        i++;
    }
    ck_assert_uint_eq(i, block->size);
}

static void give(struct blocks *blocks, size_t i)
{
    struct block *block = &blocks->blocks[i];
    check_block(block);
    memory_release(blocks->memory, MEMORY_KEY, block->at, block->size);
    block->at = NULL;
}

static void move(void *ctx, enum memory_kind kind, void *to, void *from, size_t bytes)
{
    struct blocks *blocks = ctx;
    ck_assert_int_eq(kind, MEMORY_KEY);
    memcpy(to, from, bytes);
    uint32_t owner;
    memcpy(&owner, to, sizeof owner);
    ck_assert_ptr_eq(blocks->blocks[owner].at, from);
    ck_assert_uint_eq(memory_usable(blocks->blocks[owner].size), bytes);
    blocks->blocks[owner].at = to;
}

START_TEST(usable_size_is_at_least_the_size_grows_with_it_and_wastes_little)
{
    for (size_t size = 1; size < 300000; size++) {
        size_t usable = memory_usable(size);
        bool ok = usable >= size && memory_usable(size + 1) >= usable && memory_usable(usable) == usable;
        bool tight = size < 16 || size > MEMORY_SMALL_MAX || usable - size <= 1 + size / 32;
        ck_assert_msg(ok && tight, "size %zu: usable %zu", size, usable);
    }
}
END_TEST

START_TEST(blocks_keep_their_bytes_through_random_use)
{
    struct blocks *blocks = blocks_new();
    for (unsigned n = 0; n < 300000; n++) {
        size_t i = below(BLOCKS);
        if (blocks->blocks[i].at != NULL) {
            give(blocks, i);
        } else {
            take(blocks, i, 4 + (below(50) == 0 ? below(9000) : below(250)));
        }
        memory_tidy(blocks->memory, move, blocks);
    }
    for (size_t i = 0; i < BLOCKS; i++) {
        if (blocks->blocks[i].at != NULL) {
            give(blocks, i);
        }
        memory_tidy(blocks->memory, move, blocks);
    }
    blocks_free(blocks);
}
END_TEST

START_TEST(memory_stays_dense_when_most_blocks_of_a_size_go)
{
    struct blocks *blocks = blocks_new();
    size_t live = 0;
    for (size_t i = 0; i < BLOCKS; i++) {
        take(blocks, i, 200);
    }
    for (size_t i = 0; i < BLOCKS; i++) {
        if (i % 10 != 0) {
            give(blocks, i);
            memory_tidy(blocks->memory, move, blocks);
        } else {
            live += 200;
        }
    }
    /* A quarter more, two pages, and what the last releases still owe. */
    ck_assert_uint_le(memory_bytes(blocks->memory), live + live / 4 + (size_t)6 * 64 * 1024);
    for (size_t i = 0; i < BLOCKS; i += 10) {
        check_block(&blocks->blocks[i]);
    }
    blocks_free(blocks);
}
END_TEST

START_TEST(pages_of_one_size_serve_another_when_empty)
{
    struct blocks *blocks = blocks_new();
    size_t most = 0;
    for (size_t size = 100; size < 1000; size += 100) {
        for (size_t i = 0; i < 5000; i++) {
            take(blocks, i, size);
        }
        most = memory_bytes(blocks->memory) > most ? memory_bytes(blocks->memory) : most;
        for (size_t i = 0; i < 5000; i++) {
            give(blocks, i);
        }
    }
    ck_assert_uint_le(most, 5000 * 900 * 5 / 4 + (size_t)12 * 64 * 1024);
    blocks_free(blocks);
}
END_TEST

START_TEST(large_blocks_are_given_back_in_pieces)
{
    enum { LARGE = 10 * 1024 * 1024, PIECE = 1024 * 1024 };
    struct memory *memory = memory_new();
    uint8_t *block = memory_alloc(memory, MEMORY_KEY, LARGE);
    memset(block, 1, LARGE);
    ck_assert_uint_ge(memory_bytes(memory), LARGE);
    memory_release(memory, MEMORY_KEY, block, LARGE);
    ck_assert_uint_eq(memory_bytes(memory), 0);
    unsigned steps = 1;
    while (memory_give_back(memory, PIECE)) {
        steps++;
    }
    ck_assert_uint_ge(steps, LARGE / PIECE);
    memory_free(memory);
}
END_TEST

/* Of the pages that these blocks have touched. */
static size_t resident_bytes(uint8_t *const *at, size_t n, size_t size)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    const uint8_t *last = NULL;
    size_t bytes = 0;

    for (size_t i = 0; i < n; i++) {
        for (uint8_t *p = at[i] - (uintptr_t)at[i] % page; p < at[i] + size; p += page) {
            unsigned char is_resident = 0;
            bytes += p != last && mincore(p, page, &is_resident) == 0 && (is_resident & 1) != 0 ? page : 0;
            last = p;
        }
    }
    return bytes;
}

/* Some blocks stay, so that no region becomes free as a whole. */
START_TEST(free_pages_go_back_to_the_system_in_steps)
{
    enum { SIZE = 1024, N = 16000, EVERY = 2000, STEP = 256 * 1024, KEPT = 2 * 1024 * 1024 };
    struct blocks *blocks = blocks_new();
    uint8_t **at = calloc(N, sizeof *at);

    for (size_t i = 0; i < N; i++) {
        take(blocks, i, SIZE);
        at[i] = blocks->blocks[i].at;
    }
    const size_t full = resident_bytes(at, N, SIZE);
    for (size_t i = 0; i < N; i++) {
        if (i % EVERY != 0) {
            give(blocks, i);
        }
    }
    ck_assert_uint_eq(resident_bytes(at, N, SIZE), full);
    ck_assert(memory_give_back(blocks->memory, STEP));
    ck_assert_uint_ge(resident_bytes(at, N, SIZE), full - STEP);
    while (memory_give_back(blocks->memory, STEP)) {
    }
    ck_assert_uint_le(resident_bytes(at, N, SIZE), KEPT);
    for (size_t i = 0; i < N; i += EVERY) {
        give(blocks, i); /* checks that it has kept its bytes */
    }
    free(at);
    blocks_free(blocks);
}
END_TEST

/* At the memory limit, one entry may evict many small values for larger ones. */
START_TEST(free_pages_go_back_as_fast_as_larger_blocks_are_taken)
{
    enum { SIZE = 1024, N = 16000, EVERY = 2000, KEPT = 2 * 1024 * 1024 };
    static const size_t sizes[] = {5000, 200000, 1000000};
    struct blocks *blocks = blocks_new();
    uint8_t **at = calloc(N, sizeof *at);

    for (size_t i = 0; i < N; i++) {
        take(blocks, i, SIZE);
        at[i] = blocks->blocks[i].at;
    }
    for (size_t i = 0; i < N; i++) {
        if (i % EVERY != 0) {
            give(blocks, i);
        }
    }
    for (size_t bytes = 0; bytes < (size_t)N * SIZE; bytes += sizes[_i]) {
        (void)memory_alloc(blocks->memory, MEMORY_KEY, sizes[_i]);
    }
    ck_assert_uint_le(resident_bytes(at, N, SIZE), KEPT);
    free(at);
    blocks_free(blocks);
}
END_TEST

START_TEST(free_blocks_between_used_ones_go_back_to_the_system)
{
    static const size_t sizes[] = {4097, 5000, 70000, 262144};
    const size_t size = sizes[_i], n = (size_t)40 * 1024 * 1024 / size, kept = (size_t)4 * 1024 * 1024;
    struct blocks *blocks = blocks_new();
    uint8_t **at = calloc(n, sizeof *at);

    ck_assert_uint_le(n, BLOCKS);
    for (size_t i = 0; i < n; i++) {
        take(blocks, i, size);
        at[i] = blocks->blocks[i].at;
    }
    ck_assert_uint_ge(resident_bytes(at, n, size), n * size);
    for (size_t i = 0; i < n; i++) {
        if (i % 10 != 0) {
            give(blocks, i);
        }
    }
    while (memory_give_back(blocks->memory, 1 << 20)) {
    }
    ck_assert_uint_le(resident_bytes(at, n, size), (n / 10 + 1) * (size + 2 * (size_t)sysconf(_SC_PAGESIZE)) + kept);
    for (size_t i = 0; i < n; i += 10) {
        give(blocks, i); /* checks that it has kept its bytes */
    }
    while (memory_give_back(blocks->memory, 1 << 20)) {
    }
    ck_assert_uint_le(resident_bytes(at, n, size), kept);
    ck_assert_uint_eq(memory_bytes(blocks->memory), 0);
    free(at);
    blocks_free(blocks);
}
END_TEST

START_TEST(medium_blocks_keep_their_bytes_through_random_use_and_a_detach)
{
    enum { PLACES = 2000 };
    struct blocks *blocks = blocks_new();

    for (unsigned step = 0; step < 20000; step++) {
        const size_t i = below(PLACES);
        if (blocks->blocks[i].at != NULL) {
            give(blocks, i);
        } else {
            take(blocks, i, MEMORY_SMALL_MAX + 1 + below((size_t)MEMORY_SMALL_MAX << below(4) * 2));
        }
        (void)memory_give_back(blocks->memory, 1);
        if (step % 5000 == 0) {
            struct memory *left = blocks->memory;
            blocks->memory = memory_detach(left);
            ck_assert_uint_eq(memory_bytes(left), 0);
            memory_absorb(blocks->memory, left);
        }
    }
    for (size_t i = 0; i < PLACES; i++) {
        if (blocks->blocks[i].at != NULL) {
            give(blocks, i);
        }
    }
    ck_assert_uint_eq(memory_bytes(blocks->memory), 0);
    blocks_free(blocks);
}
END_TEST

START_TEST(discarded_memory_is_reused_or_given_back)
{
    struct blocks *blocks = blocks_new();
    for (unsigned round = 0; round < 5; round++) {
        for (size_t i = 0; i < BLOCKS; i++) {
            take(blocks, i, i % 100 == 0 ? 5000 : i % 997 == 0 ? 400000 : 300);
        }
        for (size_t i = 0; i < BLOCKS; i++) {
            check_block(&blocks->blocks[i]);
        }
        memory_discard(blocks->memory);
        ck_assert_uint_eq(memory_bytes(blocks->memory), 0);
        if (round % 2 == 0) {
            memory_give_back(blocks->memory, 1000000);
        }
    }
    while (memory_give_back(blocks->memory, 1 << 20)) {
    }
    blocks_free(blocks);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("memory");
    TCase *tests = tcase_create("memory");
    tcase_set_timeout(tests, 100);
    tcase_add_test(tests, usable_size_is_at_least_the_size_grows_with_it_and_wastes_little);
    tcase_add_test(tests, blocks_keep_their_bytes_through_random_use);
    tcase_add_test(tests, memory_stays_dense_when_most_blocks_of_a_size_go);
    tcase_add_test(tests, pages_of_one_size_serve_another_when_empty);
    tcase_add_test(tests, large_blocks_are_given_back_in_pieces);
    tcase_add_test(tests, free_pages_go_back_to_the_system_in_steps);
    tcase_add_loop_test(tests, free_pages_go_back_as_fast_as_larger_blocks_are_taken, 0, 3);
    tcase_add_loop_test(tests, free_blocks_between_used_ones_go_back_to_the_system, 0, 4);
    tcase_add_test(tests, medium_blocks_keep_their_bytes_through_random_use_and_a_detach);
    tcase_add_test(tests, discarded_memory_is_reused_or_given_back);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
