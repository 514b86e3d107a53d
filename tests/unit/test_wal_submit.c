/* Overlapping writes of the log, and recovery from what a power cut leaves of them. */
#include "consensus/wal/internal.h"
#include "tests/unit/suite.h"
#include "tests/unit/wal_fixture.h"

#define SYNC_US 8000u
#define LEN 100u
#define SECTORS (ENV_BLOCK / MEM_SECTOR)

static struct fix fix;
static struct env_write_budget budget, *offered;
static unsigned lanes_asked;

static struct env_write_budget *open_lanes(struct env *env)
{
    (void)env;
    lanes_asked++;
    return offered;
}

static void setup(void)
{
    static struct env_ops ops;

    fix_init(&fix);
    fix.segment_bytes = 32 * ENV_BLOCK;
    ops = *mem_env_env(fix.mem)->ops;
    ops.open_lanes = open_lanes;
    mem_env_env(fix.mem)->ops = &ops;
    budget = (struct env_write_budget){0};
    offered = &budget;
    lanes_asked = 0;
    fix_open(&fix);
}

static void teardown(void)
{
    fix_fini(&fix);
}

static void write_one(size_t len)
{
    fix_append(&fix, wal_last(fix.wal) + 1, wal_last(fix.wal) + 1, 1, len);
    wal_flush(fix.wal);
}

/* Each write finds another in flight. Returns the last index. */
static uint64_t contend(uint64_t sync_us)
{
    write_one(LEN);
    for (unsigned i = 0; i <= WAL_OVERLAP_SAMPLES_MIN; i++) {
        write_one(LEN);
        mem_env_advance(fix.mem, sync_us);
        mem_env_complete(fix.mem, 0, ENV_OK);
    }
    mem_env_advance(fix.mem, sync_us);
    mem_env_run(fix.mem);
    return wal_last(fix.wal);
}

static void overlap(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        write_one(LEN);
        mem_env_advance(fix.mem, SYNC_US / ENV_WRITE_LANES);
    }
    ck_assert_uint_eq(mem_env_pending(fix.mem), n < ENV_WRITE_LANES ? n : ENV_WRITE_LANES);
}

/* Each sector in flight takes the next bit of a mask. */
static bool keep_cb(void *ctx, size_t sector)
{
    uint32_t *mask = ctx;
    const bool keeps = *mask & 1;
    (void)sector;
    *mask >>= 1;
    return keeps;
}

static void cut_power(uint32_t mask)
{
    fix_crash(&fix, keep_cb, &mask);
    fix_open(&fix);
}

START_TEST(a_fast_disk_gets_neither_padding_nor_lanes)
{
    contend(200);
    contend(200);
    ck_assert_uint_eq(fix.wal->stats.padding_bytes + fix.wal->stats.overlapped + lanes_asked, 0);
}
END_TEST

START_TEST(an_env_without_lanes_gets_no_padding)
{
    offered = NULL;
    contend(SYNC_US);
    contend(SYNC_US);
    ck_assert_uint_gt(lanes_asked, 0);
    ck_assert_uint_eq(fix.wal->stats.padding_bytes + fix.wal->stats.overlapped, 0);
}
END_TEST

START_TEST(a_timer_starts_a_write_that_came_too_early)
{
    contend(SYNC_US);
    write_one(LEN);
    write_one(LEN);
    ck_assert_uint_eq(mem_env_pending(fix.mem), 1);
    mem_env_advance(fix.mem, SYNC_US / ENV_WRITE_LANES);
    ck_assert_uint_eq(mem_env_pending(fix.mem), 2);
}
END_TEST

START_TEST(writes_are_reported_in_order)
{
    const uint64_t base = contend(SYNC_US);

    overlap(ENV_WRITE_LANES + 1);
    mem_env_complete(fix.mem, 3, ENV_OK);
    mem_env_complete(fix.mem, 1, ENV_OK);
    ck_assert_uint_eq(wal_durable(fix.wal), base);
    mem_env_complete(fix.mem, 0, ENV_OK);
    ck_assert_uint_eq(fix.persisted[fix.n_persisted - 1].index, base + 2);
    mem_env_run(fix.mem);
    fix_check_range(&fix, 1, base + 5, 1, LEN);
}
END_TEST

START_TEST(nothing_is_reported_after_a_failed_write)
{
    const uint64_t base = contend(SYNC_US);

    overlap(3);
    mem_env_complete(fix.mem, 1, ENV_IO);
    mem_env_run(fix.mem);
    ck_assert_uint_eq(fix.n_failed, 1);
    ck_assert_uint_eq(fix.persisted[fix.n_persisted - 1].index, base);
}
END_TEST

START_TEST(a_reset_voids_all_writes_in_flight)
{
    const uint64_t base = contend(SYNC_US);

    overlap(3);
    ck_assert_int_eq(wal_reset(fix.wal, base + 1, 2), WAL_OK);
    fix_append(&fix, base + 2, base + 4, 2, LEN);
    mem_env_run(fix.mem);
    ck_assert_uint_eq(wal_durable(fix.wal), base + 1);
}
END_TEST

START_TEST(padding_fits_any_rest_of_a_block_and_counts_after_a_restart)
{
    for (size_t rest = 0; rest <= WAL_MARK_BYTES + 8; rest += 8) {
        const uint64_t base = contend(SYNC_US);
        const size_t len = ENV_BLOCK - WAL_RECORD_BYTES - rest;

        write_one(len);
        mem_env_advance(fix.mem, SYNC_US / 2);
        write_one(LEN);
        ck_assert_uint_eq(mem_env_pending(fix.mem), 2);
        cut_power(UINT32_MAX);
        fix_check(&fix, base + 1, 1, len);
        fix_check(&fix, base + 2, 1, LEN);
        ck_assert_uint_eq(wal_gap_before(fix.wal, base + 2), rest > 0 && rest < WAL_MARK_BYTES ? ENV_BLOCK + rest : 0);
        teardown();
        setup();
    }
}
END_TEST

/* Each of four writes is whole, lost, without its entry, or without a part of its padding. */
START_TEST(any_subset_recovers_to_a_prefix_that_stays_cut)
{
    static const uint32_t fates[] = {0xff, 0x00, 0xfe, 0xef};

    for (unsigned choice = 0; choice < 256; choice++) {
        uint64_t last = contend(SYNC_US);
        uint32_t mask = 0;
        bool is_linked = true;

        overlap(4);
        for (unsigned i = 0; i < 4; i++) {
            const uint32_t fate = fates[choice >> 2 * i & 3];
            mask |= fate << SECTORS * i;
            last += is_linked && (fate & 1);
            is_linked = is_linked && fate == 0xff;
        }
        cut_power(mask);
        ck_assert_uint_eq(wal_last(fix.wal), last);
        /* The next write ends exactly where a surviving one begins, with the sequence number before that one's. */
        const size_t used = fix.wal->segments[0].used % ENV_BLOCK;
        write_one(ENV_BLOCK - used - WAL_RECORD_BYTES);
        cut_power(UINT32_MAX);
        ck_assert_uint_eq(wal_last(fix.wal), last + 1);
        fix_check_range(&fix, 1, last, 1, LEN);
        teardown();
        setup();
    }
}
END_TEST

/* The entry is sent again, and lands at another offset. But all its bytes are equal, so any sector fits the hole. */
START_TEST(a_second_torn_write_does_not_complete_the_first)
{
    static uint8_t value[3 * MEM_SECTOR];
    const uint64_t base = contend(SYNC_US);
    const struct wal_entry entry = {
        .index = base + 1, .term = 1, .type = WAL_COMMAND, .data = value, .len = sizeof value};

    memset(value, 'v', sizeof value);
    ck_assert_int_eq(wal_append(fix.wal, &entry, 1), WAL_OK);
    overlap(2);
    cut_power(~UINT32_C(2));
    ck_assert_uint_eq(wal_last(fix.wal), base);
    ck_assert_int_eq(wal_append(fix.wal, &entry, 1), WAL_OK);
    wal_flush(fix.wal);
    cut_power(2);
    ck_assert_uint_eq(wal_last(fix.wal), base);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("wal_submit");
    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, setup, teardown);
    tcase_add_test(cases, a_fast_disk_gets_neither_padding_nor_lanes);
    tcase_add_test(cases, an_env_without_lanes_gets_no_padding);
    tcase_add_test(cases, a_timer_starts_a_write_that_came_too_early);
    tcase_add_test(cases, writes_are_reported_in_order);
    tcase_add_test(cases, nothing_is_reported_after_a_failed_write);
    tcase_add_test(cases, a_reset_voids_all_writes_in_flight);
    tcase_add_test(cases, padding_fits_any_rest_of_a_block_and_counts_after_a_restart);
    tcase_add_test(cases, any_subset_recovers_to_a_prefix_that_stays_cut);
    tcase_add_test(cases, a_second_torn_write_does_not_complete_the_first);
    Suite *suite = suite_create("wal_submit");
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
