/* The scratch file of tiering gives the disk space of its free segments back. */
#include "cmd/files/scratch_file.h"

#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

#define SEGMENTS 40u
#define SPARE 4u

static struct scratch_file file;
static bool has_holes;
static unsigned n_punches;
static void (*before_punch)(void);

/* Takes the place of the C library's function. */
int fallocate(int fd, int mode, off_t offset, off_t len)
{
    n_punches++;
    if (before_punch != NULL) {
        before_punch();
    }
    errno = EOPNOTSUPP;
    return has_holes ? (int)syscall(SYS_fallocate, fd, mode, offset, len) : -1;
}

/* Each segment gets one block, which is filled with the segment's number plus one. */
static bool transfer(uint32_t segment, enum store_tier_io_kind kind)
{
    uint8_t block[STORE_TIER_BLOCK];
    struct store_tier_io io = {
        .kind = kind, .offset = (uint64_t)segment * STORE_TIER_SEGMENT_BYTES, .buf = block, .len = sizeof block};

    memset(block, kind == STORE_TIER_READ ? 0 : (int)segment + 1, sizeof block);
    file.device.run(&file.device, &io);
    return io.error == 0 && block[0] == segment + 1;
}

static unsigned segments_with_data(void)
{
    unsigned n = 0;

    for (uint32_t i = 0; i < SEGMENTS; i++) {
        n += transfer(i, STORE_TIER_READ);
    }
    return n;
}

static uint32_t allocate(void)
{
    uint32_t segment;

    ck_assert(file.device.allocate(&file.device, &segment));
    return segment;
}

static void release(uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        file.device.release(&file.device, i);
    }
}

static struct stat status_of_file(void)
{
    struct stat status;

    ck_assert_int_eq(stat(file.path, &status), 0);
    return status;
}

static void setup(void)
{
    has_holes = true;
    n_punches = 0;
    before_punch = NULL;
    ck_assert_int_eq(scratch_file_open(&file, temp_dir, (uint64_t)SEGMENTS * STORE_TIER_SEGMENT_BYTES, false), 0);
    for (uint32_t i = 0; i < SEGMENTS; i++) {
        ck_assert(transfer(allocate(), STORE_TIER_WRITE));
    }
}

static void teardown(void)
{
    scratch_file_close(&file);
}

START_TEST(free_segments_in_the_middle_lose_their_space_in_steps)
{
    const blkcnt_t blocks = status_of_file().st_blocks;

    release(1, SEGMENTS - 1);
    scratch_file_shrink(&file);
    ck_assert_uint_eq(segments_with_data(), SEGMENTS - 16);
    for (unsigned i = 0; i < 5; i++) {
        scratch_file_shrink(&file);
    }
    ck_assert_uint_eq(segments_with_data(), 2 + SPARE);
    ck_assert_uint_eq(n_punches, SEGMENTS - 2 - SPARE);
    ck_assert_int_lt(status_of_file().st_blocks, blocks / 2);
    ck_assert(transfer(0, STORE_TIER_READ) && transfer(SEGMENTS - 1, STORE_TIER_READ));
}
END_TEST

static void allocate_all(void)
{
    before_punch = NULL;
    for (uint32_t i = 0; i < SEGMENTS - 1; i++) {
        ck_assert_uint_eq(allocate(), i);
    }
    ck_assert_int_eq(pthread_rwlock_tryrdlock(&file.length_lock), EBUSY); /* a write would wait */
}

START_TEST(a_segment_that_is_allocated_meanwhile_keeps_its_new_data)
{
    release(0, SEGMENTS - 1);
    before_punch = allocate_all;
    scratch_file_shrink(&file);
    ck_assert(before_punch == NULL);
    for (uint32_t i = 0; i < SEGMENTS - 1; i++) {
        ck_assert(transfer(i, STORE_TIER_WRITE));
    }
    scratch_file_shrink(&file);
    ck_assert_uint_eq(segments_with_data(), SEGMENTS);
    release(0, SEGMENTS - 1);
    for (unsigned i = 0; i < 3; i++) {
        scratch_file_shrink(&file);
    }
    ck_assert_uint_eq(segments_with_data(), 1 + SPARE);
}
END_TEST

START_TEST(without_holes_the_file_is_still_truncated)
{
    has_holes = false;
    release(0, SEGMENTS - 1);
    scratch_file_shrink(&file);
    scratch_file_shrink(&file);
    ck_assert_uint_eq(n_punches, 1);
    release(SEGMENTS - 1, SEGMENTS);
    for (unsigned i = 0; i < 3; i++) {
        scratch_file_shrink(&file);
    }
    ck_assert_int_eq(status_of_file().st_size, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("scratch_file");
    TCase *tcase = tcase_create("scratch_file");
    tcase_add_checked_fixture(tcase, temp_dir_make, temp_dir_remove);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, free_segments_in_the_middle_lose_their_space_in_steps);
    tcase_add_test(tcase, a_segment_that_is_allocated_meanwhile_keeps_its_new_data);
    tcase_add_test(tcase, without_holes_the_file_is_still_truncated);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
