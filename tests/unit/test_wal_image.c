/* Records, torn tails, damage and read errors that straddle the windows through which a start reads a segment. */
#define FIX_SEGMENT_BYTES (32u * ENV_BLOCK)

#include "tests/unit/suite.h"
#include "tests/unit/wal_fixture.h"

#include "base/number.h"
#include "consensus/wal/damage/last_entry.h"
#include "consensus/wal/damage/salvage.h"
#include "consensus/wal/sectors.h"

#define SEGMENT_1 "wal-00000001"
#define WINDOW (8u * ENV_BLOCK)
#define SHORT 1000u
#define LONG (2u * WINDOW + 5000u)
/* The offsets of the first entry of a log, and of the payload of the one after a SHORT one. */
#define FIRST_AT (WAL_HEADER_BYTES + WAL_MARK_BYTES)
#define LONG_AT (FIRST_AT + SHORT + 2 * WAL_RECORD_BYTES)

/* Counts the synchronous reads of a mem_env, and adds faults to them. */
static struct {
    const struct env_ops *real;
    struct env_ops ops;
    uint64_t reads, bytes, longest;
    uint64_t fails_from;  /* the number of the read from which on all fail, or 0 */
    uint32_t bad_blocks;  /* bit i: block i of each file can't be read */
    uint64_t unsteady_at; /* this byte of the first file reads differently from the second time on, unless it is 0 */
    struct env_file *first;
    bool has_read_unsteady;
} disk;

static enum env_status read_sync(struct env *env, struct env_file *file, uint64_t offset, void *buf, size_t len)
{
    disk.first = disk.reads++ == 0 ? file : disk.first;
    disk.bytes += len;
    disk.longest = max_u64(disk.longest, len);
    if ((disk.fails_from != 0 && disk.reads >= disk.fails_from) ||
        (disk.bad_blocks >> offset / ENV_BLOCK & ((UINT64_C(1) << len / ENV_BLOCK) - 1)) != 0) {
        memset(buf, 0, len); /* this would pass for unwritten */
        return ENV_IO;
    }
    const enum env_status status = disk.real->read_sync(env, file, offset, buf, len);
    if (disk.unsteady_at != 0 && file == disk.first && offset <= disk.unsteady_at && disk.unsteady_at < offset + len) {
        ((uint8_t *)buf)[disk.unsteady_at - offset] ^= disk.has_read_unsteady;
        disk.has_read_unsteady = true;
    }
    return status;
}

/* Clears the counters and the faults. */
static void watch_disk(struct fix *fix)
{
    struct env *env = mem_env_env(fix->mem);
    const struct env_ops *real = env->ops == &disk.ops ? disk.real : env->ops;

    memset(&disk, 0, sizeof disk);
    disk.real = real;
    disk.ops = *real;
    disk.ops.read_sync = read_sync;
    env->ops = &disk.ops;
}

static void begin_empty(struct fix *fix)
{
    ck_assert_uint_eq(wal_window_bytes(FIX_SEGMENT_BYTES), WINDOW);
    fix_init(fix);
    fix->entry_bytes = LONG;
    fix->is_checked = true;
    fix_open(fix);
}

/* Returns the last index. A LONG entry fits after it, and if `is_reused` it overwrites old records. */
static uint64_t begin_log(struct fix *fix, bool is_reused)
{
    uint64_t last = 1;

    begin_empty(fix);
    fix_append_durable(fix, 1, 1, 1, SHORT);
    if (is_reused) {
        struct wal_stats stats;
        fix_append_durable(fix, 2, last = 400, 1, SHORT);
        fix->start_index = last;
        fix->start_term = 1;
        wal_drop_prefix(fix->wal, last);
        mem_env_run(fix->mem);
        wal_stats(fix->wal, &stats);
        ck_assert_uint_ge(stats.recycled, 3);
        for (const uint32_t reused = wal_generation_of(fix->wal, last) + 2; wal_generation_of(fix->wal, last) < reused;
             last++) {
            fix_append_durable(fix, last + 1, last + 1, 1, SHORT);
        }
    }
    return last;
}

static bool keep_others(void *ctx, size_t sector)
{
    return sector != *(const size_t *)ctx;
}

/* Cuts the power while a LONG entry is written after `last`. Only one sector of the write is lost. */
static void tear_long(struct fix *fix, uint64_t last, size_t lost)
{
    fix_append(fix, last + 1, last + 1, 1, LONG);
    wal_flush(fix->wal);
    fix_crash(fix, keep_others, &lost);
}

/* A log of a SHORT, a LONG and a SHORT entry, of which none is marked as durable. */
static void begin_unmarked(struct fix *fix)
{
    size_t lost = SIZE_MAX;

    begin_empty(fix);
    fix_append(fix, 1, 1, 1, SHORT);
    fix_append(fix, 2, 2, 1, LONG);
    fix_append(fix, 3, 3, 1, SHORT);
    wal_flush(fix->wal);
    fix_crash(fix, keep_others, &lost);
}

static enum wal_status find_last(struct fix *fix, struct wal_last_entry *last)
{
    return wal_last_entry_find(mem_env_env(fix->mem), &(struct wal_config){.is_checked = true}, last);
}

START_TEST(a_record_may_begin_anywhere_near_the_end_of_a_window)
{
    for (size_t at = WINDOW - 2 * WAL_RECORD_BYTES; at <= WINDOW + 8; at += 8) {
        const size_t len = at - FIRST_AT - WAL_RECORD_BYTES;
        struct fix fix;
        begin_empty(&fix);
        fix_append_durable(&fix, 1, 1, 1, len);
        fix_append_durable(&fix, 2, 2, 1, LONG);
        fix_crash(&fix, NULL, NULL);
        fix_open(&fix);
        fix_append_durable(&fix, 3, 3, 1, SHORT);
        fix_close(&fix);
        fix_open(&fix);
        fix_check(&fix, 1, 1, len);
        fix_check(&fix, 2, 1, LONG);
        fix_check(&fix, 3, 1, SHORT);
        fix_fini(&fix);
    }
}
END_TEST

START_TEST(a_start_reads_an_intact_log_once_and_in_windows)
{
    struct fix fix;
    const uint64_t last = begin_log(&fix, _i == 1);

    fix_append_durable(&fix, last + 1, last + 1, 1, LONG);
    fix_append_durable(&fix, last + 2, last + 300, 1, SHORT);
    fix_close(&fix);
    watch_disk(&fix);
    ck_assert_int_eq(fix_try_open(&fix), WAL_OK);
    /* Only tables and the last blocks of the log are read twice. */
    ck_assert_uint_le(disk.bytes, mem_env_file_count(fix.mem) * (FIX_SEGMENT_BYTES + ENV_BLOCK) + 2 * ENV_BLOCK);
    ck_assert_uint_eq(disk.longest, WINDOW);
    ck_assert_uint_eq(wal_last(fix.wal), last + 300);
    fix_fini(&fix);
}
END_TEST

START_TEST(a_long_record_that_lacks_any_sector_is_cut_and_erased)
{
    for (size_t lost = ENV_BLOCK / WAL_SECTOR; lost < LONG / WAL_SECTOR; lost++) {
        struct fix fix;
        struct wal_last_entry found;
        char name[WAL_NAME_BYTES];
        const uint64_t last = begin_log(&fix, _i == 1);
        wal_name_format(name, wal_generation_of(fix.wal, last));
        tear_long(&fix, last, lost);
        ck_assert_int_eq(find_last(&fix, &found), WAL_OK);
        ck_assert(found.is_complete && found.last.index == last);
        fix_open(&fix);
        ck_assert_uint_eq(wal_last(fix.wal), last);
        ck_assert_ptr_nonnull(strstr(mem_env_log(fix.mem), "torn tail"));
        static const uint8_t zeros[LONG - 2 * ENV_BLOCK];
        ck_assert(memcmp(mem_env_file(fix.mem, name, NULL) + 2 * ENV_BLOCK, zeros, sizeof zeros) == 0);
        fix_fini(&fix);
    }
}
END_TEST

START_TEST(a_changed_byte_in_any_window_of_a_long_record_is_damage)
{
    struct fix fix;
    struct wal_last_entry found;
    struct wal_salvage *salvage;
    const struct wal_entry *entries;

    begin_unmarked(&fix);
    for (size_t at = ENV_BLOCK - (size_t)_i; at < LONG_AT + LONG; at += ENV_BLOCK) {
        mem_env_file(fix.mem, SEGMENT_1, NULL)[at] ^= 1;
        ck_assert_int_eq(fix_try_open(&fix), WAL_CORRUPT);
        ck_assert_ptr_nonnull(strstr(fix.error, SEGMENT_1 " is damaged at offset 1216"));
        ck_assert_int_eq(find_last(&fix, &found), WAL_OK);
        ck_assert(found.is_complete && found.last.index == 3);
        ck_assert_int_eq(wal_salvage_open(mem_env_env(fix.mem), &found.salt, &salvage), WAL_OK);
        for (uint64_t i = 1; i <= 3; i++) {
            const struct log_range wanted = {.term = 1, .first = i, .last = i};
            ck_assert_uint_eq(wal_salvage_read(salvage, &wanted, 1, &entries), i != 2);
        }
        wal_salvage_close(salvage);
        mem_env_file(fix.mem, SEGMENT_1, NULL)[at] ^= 1;
    }
    fix_fini(&fix);
}
END_TEST

/* First the chunks hold records above the mark, then they erase a torn one. */
START_TEST(a_power_cut_in_any_chunk_of_the_rewritten_tail_loses_nothing)
{
    for (unsigned chunk = 0; chunk < 3; chunk++) {
        for (size_t sectors = 0; sectors <= WINDOW / WAL_SECTOR; sectors += 4) {
            struct fix fix;
            if (_i == 0) {
                begin_unmarked(&fix);
            } else {
                tear_long(&fix, begin_log(&fix, false), 100);
            }
            mem_env_tear_sync(fix.mem, chunk, sectors, ENV_IO);
            ck_assert_int_eq(fix_try_open(&fix), WAL_IO);
            mem_env_restart(fix.mem);
            fix_open(&fix);
            ck_assert_uint_eq(wal_last(fix.wal), _i == 0 ? 3 : 1);
            fix_fini(&fix);
        }
    }
}
END_TEST

START_TEST(a_sector_that_reads_differently_the_second_time_is_not_written)
{
    for (uint64_t at = 100; at < LONG_AT + LONG + SHORT; at += 1000) {
        struct fix fix;
        begin_unmarked(&fix);
        watch_disk(&fix);
        disk.unsteady_at = at;
        ck_assert_int_eq(fix_try_open(&fix), WAL_IO);
        ck_assert_ptr_nonnull(strstr(fix.error, "can't read " SEGMENT_1));
        watch_disk(&fix);
        fix_open(&fix);
        fix_check(&fix, 2, 1, LONG);
        fix_check(&fix, 3, 1, SHORT);
        fix_fini(&fix);
    }
}
END_TEST

START_TEST(a_disk_that_fails_at_any_read_gives_an_error_and_no_verdict)
{
    struct fix fix;
    struct wal_last_entry found;
    struct wal_salvage *salvage;
    const uint64_t last = begin_log(&fix, _i == 1);
    const uint32_t salt = wal_end(fix.wal).salt;

    tear_long(&fix, last, 100);
    for (unsigned reader = 0; reader < 3; reader++) {
        enum wal_status status = WAL_IO;
        for (uint64_t n = 1; status != WAL_OK; n++) {
            watch_disk(&fix);
            disk.fails_from = n;
            status = reader == 0   ? find_last(&fix, &found)
                     : reader == 1 ? wal_salvage_open(mem_env_env(fix.mem), &salt, &salvage)
                                   : fix_try_open(&fix);
            ck_assert_int_eq(status, disk.reads >= n ? WAL_IO : WAL_OK);
            ck_assert(reader < 2 || status == WAL_OK || strstr(fix.error, "the disk reports an error") != NULL);
        }
    }
    watch_disk(&fix);
    wal_salvage_close(salvage);
    ck_assert_uint_eq(wal_last(fix.wal), last);
    fix_fini(&fix);
}
END_TEST

/* The limit is half of this file, whichever windows the blocks lie in, and however often they are needed. */
START_TEST(unreadable_blocks_are_damage_up_to_a_limit_for_the_file)
{
    struct fix fix;
    struct wal_last_entry found;

    begin_unmarked(&fix);
    mem_env_file_remove(fix.mem, "wal-00000002");
    watch_disk(&fix);
    disk.bad_blocks = 0xaaaaaaaa;
    ck_assert_int_eq(fix_try_open(&fix), WAL_CORRUPT);
    ck_assert_int_eq(find_last(&fix, &found), WAL_OK);
    disk.bad_blocks |= 1u << 30;
    ck_assert_int_eq(fix_try_open(&fix), WAL_IO);
    ck_assert_int_eq(find_last(&fix, &found), WAL_IO);
    fix_fini(&fix);
}
END_TEST

START_TEST(a_table_may_be_longer_than_its_window)
{
    enum { SIZE = 2 << 20 };
    struct mem_env *mem = mem_env_new(1);
    struct wal_image image = {.env = mem_env_env(mem), .size = SIZE, .generation = 1, .salt = 9};
    static uint8_t file[SIZE];
    static uint32_t sums[SIZE / WAL_SECTOR], read[SIZE / WAL_SECTOR];
    const uint64_t capacity = wal_capacity(SIZE);

    fix_fill(file, 1, 1, capacity);
    wal_sectors_sum(sums, file, capacity);
    wal_table_encode(file + capacity, &image, sums);
    file[capacity / 2] ^= 1;
    mem_env_file_put(mem, SEGMENT_1, file, SIZE);
    ck_assert_int_eq(image.env->ops->open(image.env, SEGMENT_1, &image.file, &image.size), ENV_OK);
    ck_assert(wal_image_init(&image));
    image.table.cap = ENV_BLOCK;
    ck_assert(wal_table_decode(&image, read));
    ck_assert(memcmp(read, sums, sizeof sums) == 0);
    for (uint64_t at = 0; at < capacity; at += WAL_SECTOR) {
        ck_assert_int_eq(wal_image_is_unwritten(&image, at), at != capacity / 2);
    }
    image.env->ops->close(image.env, image.file);
    wal_image_fini(&image);
    mem_env_free(mem);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("image");
    Suite *suite = suite_create("wal_image");

    tcase_set_timeout(cases, 100);
    tcase_add_test(cases, a_record_may_begin_anywhere_near_the_end_of_a_window);
    tcase_add_loop_test(cases, a_start_reads_an_intact_log_once_and_in_windows, 0, 2);
    tcase_add_loop_test(cases, a_long_record_that_lacks_any_sector_is_cut_and_erased, 0, 2);
    tcase_add_loop_test(cases, a_changed_byte_in_any_window_of_a_long_record_is_damage, 0, 2);
    tcase_add_loop_test(cases, a_power_cut_in_any_chunk_of_the_rewritten_tail_loses_nothing, 0, 2);
    tcase_add_test(cases, a_sector_that_reads_differently_the_second_time_is_not_written);
    tcase_add_loop_test(cases, a_disk_that_fails_at_any_read_gives_an_error_and_no_verdict, 0, 2);
    tcase_add_test(cases, unreadable_blocks_are_damage_up_to_a_limit_for_the_file);
    tcase_add_test(cases, a_table_may_be_longer_than_its_window);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
