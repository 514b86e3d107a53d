/* Damage against torn writes, in new and reused segments; where a damaged log ended, and what is left of it. */
#include "tests/unit/suite.h"
#include "tests/unit/wal_fixture.h"

#include "consensus/wal/damage/checkpoint.h"
#include "consensus/wal/damage/salvage.h"
#include "consensus/wal/damage/last_entry.h"
#include "consensus/wal/format.h"
#include "consensus/wal/sectors.h"
#include "tests/unit/golden.h"

#define LEN 1000u
#define INCARNATION 77u

struct place {
    char name[WAL_NAME_BYTES];
    size_t offset; /* of the record */
};

static struct place place_of(struct fix *fix, uint64_t index)
{
    const uint32_t generation = wal_generation_of(fix->wal, index);
    struct place place = {.offset = 0};
    struct wal_record record;

    wal_name_format(place.name, generation);
    const uint8_t *file = mem_env_file(fix->mem, place.name, NULL);
    while (!wal_record_decode(file + place.offset, &record) || record.index != index) {
        place.offset += 8;
        ck_assert_uint_lt(place.offset, FIX_SEGMENT_BYTES);
    }
    return place;
}

static uint8_t *bytes_at(struct fix *fix, const struct place *place)
{
    return mem_env_file(fix->mem, place->name, NULL) + place->offset;
}

static void append_singly(struct fix *fix, uint64_t first, uint64_t last, uint64_t term)
{
    for (uint64_t index = first; index <= last; index++) {
        fix_append_durable(fix, index, index, term, LEN);
    }
}

/* Gives the last index. If `is_reused`, it and the next entries lie among old records. */
static uint64_t begin_log(struct fix *fix, bool is_reused)
{
    struct wal_stats stats;

    fix_init(fix);
    fix->is_checked = true;
    fix_open(fix);
    if (!is_reused) {
        append_singly(fix, 1, 3, 1);
        return 3;
    }
    append_singly(fix, 1, 100, 1);
    fix->start_index = 100;
    fix->start_term = 1;
    wal_drop_prefix(fix->wal, 100);
    mem_env_run(fix->mem);
    wal_stats(fix->wal, &stats);
    ck_assert_uint_ge(stats.recycled, 2);
    const uint32_t reused = wal_generation_of(fix->wal, 100) + 2;
    uint64_t last = 100;
    while (wal_generation_of(fix->wal, last) < reused) {
        last++;
        append_singly(fix, last, last, 1);
    }
    return last;
}

static struct wal_last_entry survey_of(struct fix *fix)
{
    const struct wal_config config = {.is_checked = true, .durable = fix->durable};
    struct wal_last_entry survey;

    ck_assert_int_eq(wal_last_entry_find(mem_env_env(fix->mem), &config, &survey), WAL_OK);
    return survey;
}

START_TEST(no_changed_byte_of_the_last_write_passes_for_a_torn_tail)
{
    struct fix fix;
    const uint64_t last = begin_log(&fix, _i == 1);
    const struct place place = place_of(&fix, last);

    fix_crash(&fix, NULL, NULL);
    for (size_t at = 0; at < wal_record_size(LEN); at++) {
        bytes_at(&fix, &place)[at] ^= (uint8_t)(1u << at % 8);
        ck_assert_msg(fix_try_open(&fix) == WAL_CORRUPT, "byte %zu", at);
        const struct wal_last_entry survey = survey_of(&fix);
        ck_assert_msg(!survey.is_complete || survey.last.index == last, "byte %zu", at);
        bytes_at(&fix, &place)[at] ^= (uint8_t)(1u << at % 8);
    }
    fix_open(&fix);
    ck_assert_uint_eq(wal_last(fix.wal), last);
    fix_fini(&fix);
}
END_TEST

static bool keep_masked(void *ctx, size_t sector)
{
    return (*(const unsigned *)ctx >> sector % 8 & 1u) != 0;
}

START_TEST(no_torn_write_passes_for_damage)
{
    for (unsigned mask = 0; mask < 256; mask++) {
        struct fix fix;
        uint64_t last = begin_log(&fix, _i == 1);
        for (unsigned round = 0; round < 2; round++) { /* the second write lies on the remains of the first */
            unsigned kept = round == 0 ? mask : ~mask;
            fix_append(&fix, last + 1, last + 4, 2 + round, LEN);
            wal_flush(fix.wal);
            fix_crash(&fix, keep_masked, &kept);
            fix_open(&fix);
            ck_assert_uint_ge(wal_last(fix.wal), last);
            last = wal_last(fix.wal);
        }
        fix_fini(&fix);
    }
}
END_TEST

/* The first time they follow the last entry. The second time they replace its last sector. */
START_TEST(stray_bytes_are_damage_only_if_a_record_may_have_been_there)
{
    struct fix fix;
    const uint64_t last = begin_log(&fix, false);
    struct place place = place_of(&fix, last);

    fix_crash(&fix, NULL, NULL);
    place.offset += wal_record_size(LEN);
    place.offset -= _i == 0 ? 0 : place.offset % WAL_SECTOR;
    fix_fill(bytes_at(&fix, &place), 0, 0, 3000);
    ck_assert_int_eq(survey_of(&fix).is_complete, _i == 0);
    ck_assert_int_eq(fix_try_open(&fix), _i == 0 ? WAL_OK : WAL_CORRUPT);
    ck_assert(_i != 0 || wal_last(fix.wal) == last);
    fix_fini(&fix);
}
END_TEST

START_TEST(damage_to_a_spare_segment_costs_nothing)
{
    struct fix fix;
    const uint64_t last = begin_log(&fix, _i == 1);
    char name[WAL_NAME_BYTES];

    wal_name_format(name, wal_generation_of(fix.wal, last) + 1);
    fix_crash(&fix, NULL, NULL);
    fix_fill(mem_env_file(fix.mem, name, NULL), 0, 0, 300);
    ck_assert(survey_of(&fix).is_complete);
    fix_open(&fix);
    append_singly(&fix, last + 1, last + 60, 2);
    fix_crash(&fix, NULL, NULL);
    fix_open(&fix);
    fix_check_range(&fix, last + 1, last + 60, 2, LEN);
    fix_fini(&fix);
}
END_TEST

START_TEST(no_changed_byte_of_a_new_segment_passes_for_a_spare)
{
    struct fix fix;
    const uint64_t last = begin_log(&fix, true);
    struct place place = place_of(&fix, last);

    fix_crash(&fix, NULL, NULL);
    for (place.offset = 0; place.offset < WAL_HEADER_BYTES + WAL_RECORD_BYTES; place.offset++) {
        *bytes_at(&fix, &place) ^= 1;
        ck_assert_int_eq(fix_try_open(&fix), WAL_CORRUPT);
        *bytes_at(&fix, &place) ^= 1;
    }
    fix_fini(&fix);
}
END_TEST

START_TEST(a_long_first_write_shows_that_a_segment_was_begun)
{
    struct fix fix;
    uint64_t last = begin_log(&fix, false);

    while (wal_generation_of(fix.wal, last) == 1) {
        last++;
        fix_append_durable(&fix, last, last, 1, FIX_ENTRY_MAX);
    }
    fix_crash(&fix, NULL, NULL);
    fix_fill(mem_env_file(fix.mem, "wal-00000002", NULL), 0, 0, WAL_SECTOR);
    ck_assert_int_eq(fix_try_open(&fix), WAL_CORRUPT);
    ck_assert(!survey_of(&fix).is_complete);
    fix_fini(&fix);
}
END_TEST

START_TEST(the_closing_mark_outlives_the_block_of_the_last_entry)
{
    struct fix fix;
    fix_init(&fix);
    fix_open(&fix);
    fix_append_durable(&fix, 1, 10, 1, LEN);
    struct place place = place_of(&fix, 10);
    fix_close(&fix);
    place.offset = (place.offset + LEN) / ENV_BLOCK * ENV_BLOCK;
    memset(bytes_at(&fix, &place), 0, ENV_BLOCK);
    ck_assert_int_eq(fix_try_open(&fix), WAL_CORRUPT);
    fix_fini(&fix);
}
END_TEST

START_TEST(a_log_that_ends_before_its_checkpoint_has_an_unknown_end)
{
    struct fix fix;
    const struct place place = place_of(&fix, begin_log(&fix, false));

    fix.durable = wal_end(fix.wal);
    fix_crash(&fix, NULL, NULL);
    memset(bytes_at(&fix, &place), 0, FIX_SEGMENT_BYTES - place.offset);
    ck_assert_int_eq(fix_try_open(&fix), WAL_CORRUPT);
    ck_assert(!survey_of(&fix).is_complete);
    fix_fini(&fix);
}
END_TEST

/* The entries 1 to 30 are of term 1, and those up to 60 of term 2. Entry 40 is damaged. */
static uint32_t log_with_hole(struct fix *fix)
{
    fix_init(fix);
    fix_open(fix);
    append_singly(fix, 1, 30, 1);
    append_singly(fix, 31, 60, 2);
    const struct place place = place_of(fix, 40);
    const uint32_t salt = wal_end(fix->wal).salt;
    fix_close(fix);
    bytes_at(fix, &place)[WAL_RECORD_BYTES + 5] ^= 1;
    return salt;
}

START_TEST(a_hole_leaves_the_end_known)
{
    struct fix fix;
    const uint32_t salt = log_with_hole(&fix);
    const struct wal_last_entry survey = survey_of(&fix);

    ck_assert(survey.is_complete);
    ck_assert_uint_eq(survey.salt, salt);
    ck_assert_uint_eq(survey.last.term, 2);
    ck_assert_uint_eq(survey.last.index, 60);
    fix_fini(&fix);
}
END_TEST

START_TEST(all_intact_entries_are_salvaged)
{
    struct fix fix;
    struct wal_salvage *salvage;
    const uint32_t salt = log_with_hole(&fix);
    struct env *env = mem_env_env(fix.mem);

    ck_assert_int_eq(wal_set_aside(env, salt), WAL_OK);
    ck_assert_ptr_null(mem_env_file(fix.mem, "wal-00000001", NULL));
    ck_assert_int_eq(wal_salvage_open(env, NULL, &salvage), WAL_OK);
    for (uint64_t index = 1; index <= 61; index++) {
        const struct log_range wanted = {.term = index <= 30 ? 1 : 2, .first = index, .last = index};
        const struct wal_entry *entries;
        uint8_t expected[LEN];
        const unsigned n = wal_salvage_read(salvage, &wanted, 5, &entries);
        ck_assert_uint_eq(n, index != 40 && index != 61);
        fix_fill(expected, index, wanted.term, LEN);
        ck_assert(n == 0 || (entries->len == LEN && memcmp(entries->data, expected, LEN) == 0));
    }
    wal_salvage_close(salvage);
    ck_assert_int_eq(wal_salvage_remove(env), WAL_OK);
    ck_assert_uint_eq(mem_env_file_count(fix.mem), 0);
    fix_fini(&fix);
}
END_TEST

START_TEST(replaced_entries_do_not_keep_a_damaged_segment)
{
    struct fix fix;
    uint64_t needed;

    fix_init(&fix);
    fix_open(&fix);
    fix_append_durable(&fix, 1, 40, 1, LEN);
    fix_append(&fix, 5, 5, 2, LEN);
    ck_assert(wal_mark_damaged(fix.wal, 2));
    ck_assert(wal_has_damaged_segment(fix.wal, &needed));
    ck_assert_uint_eq(needed, 40); /* a crash may bring them back */
    wal_flush(fix.wal);
    mem_env_run(fix.mem);
    ck_assert(wal_has_damaged_segment(fix.wal, &needed));
    ck_assert_uint_eq(needed, 5);
    wal_drop_prefix(fix.wal, needed);
    mem_env_run(fix.mem);
    ck_assert(!wal_has_damaged_segment(fix.wal, &needed));
    fix_crash(&fix, NULL, NULL);
    fix.start_index = 5;
    fix.start_term = 2;
    fix_open(&fix);
    ck_assert_uint_eq(wal_last(fix.wal), 5);
    ck_assert_uint_eq(wal_term_of(fix.wal, 5), 2);
    fix_fini(&fix);
}
END_TEST

START_TEST(a_damaged_checkpoint_leaves_the_other_one)
{
    struct mem_env *mem = mem_env_new(1);
    struct checkpoints *checkpoints;
    struct wal_end end = {.salt = 9, .seq = 1, .last = {3, 4}};
    uint8_t golden[ENV_BLOCK];
    unsigned intact;

    ck_assert_int_eq(checkpoints_open(mem_env_env(mem), INCARNATION, &end, &checkpoints), ENV_OK);
    ck_assert_uint_eq(golden_read("checkpoint.hex", golden, sizeof golden), ENV_BLOCK);
    ck_assert_mem_eq(mem_env_file(mem, "checkpoint-a", NULL), golden, ENV_BLOCK);
    for (end.seq = 2; end.seq <= 3; end.seq++) {
        checkpoints_store(checkpoints, &end);
        mem_env_run(mem);
    }
    checkpoints_close(checkpoints);
    for (unsigned damaged = 0; damaged <= CHECKPOINT_FILES; damaged++) {
        end = (struct wal_end){0};
        ck_assert_int_eq(checkpoints_read(mem_env_env(mem), INCARNATION, &end, &intact), ENV_OK);
        ck_assert_uint_eq(intact, CHECKPOINT_FILES - damaged);
        ck_assert_uint_eq(end.seq, intact > 0 ? 3 - damaged : 0);
        mem_env_file(mem, checkpoint_name(damaged), NULL)[17] ^= 1;
    }
    ck_assert(!checkpoint_decode(golden, INCARNATION + 1, &end));
    mem_env_free(mem);
}
END_TEST

START_TEST(each_flipped_bit_changes_the_checksum_of_a_sector)
{
    uint8_t sector[WAL_SECTOR] = {0};
    uint32_t before, after;

    wal_sectors_sum(&before, sector, sizeof sector);
    ck_assert_uint_eq(before, 0);
    fix_fill(sector, 1, 1, sizeof sector);
    wal_sectors_sum(&before, sector, sizeof sector);
    for (unsigned bit = 0; bit < 8 * WAL_SECTOR; bit++) {
        sector[bit / 8] ^= (uint8_t)(1u << bit % 8);
        wal_sectors_sum(&after, sector, sizeof sector);
        ck_assert_uint_ne(after, before);
        sector[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    sector[3] ^= 0x80; /* the top bits of two words */
    sector[7] ^= 0x80;
    wal_sectors_sum(&after, sector, sizeof sector);
    ck_assert_uint_ne(after, before);
}
END_TEST

START_TEST(a_table_has_the_bytes_of_the_golden_file)
{
    struct wal_image segment = {.size = 2 * ENV_BLOCK, .generation = 3, .salt = 9};
    uint8_t old[ENV_BLOCK], table[ENV_BLOCK], golden[ENV_BLOCK];
    uint32_t sums[ENV_BLOCK / WAL_SECTOR], read[ENV_BLOCK / WAL_SECTOR];

    for (size_t i = 0; i < sizeof old; i++) {
        old[i] = (uint8_t)(i % 251);
    }
    wal_sectors_sum(sums, old, sizeof old);
    wal_table_encode(table, &segment, sums);
    ck_assert_uint_eq(golden_read("wal-table.hex", golden, sizeof golden), ENV_BLOCK);
    ck_assert_mem_eq(table, golden, ENV_BLOCK);
    segment.window = (struct wal_window){.bytes = golden, .offset = ENV_BLOCK, .len = ENV_BLOCK};
    ck_assert(wal_table_decode(&segment, read));
    ck_assert_mem_eq(read, sums, sizeof sums);
    segment.generation++;
    ck_assert(!wal_table_decode(&segment, read));
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("damage");
    Suite *suite = suite_create("wal_damage");

    tcase_set_timeout(cases, 100);
    tcase_add_loop_test(cases, no_changed_byte_of_the_last_write_passes_for_a_torn_tail, 0, 2);
    tcase_add_loop_test(cases, no_torn_write_passes_for_damage, 0, 2);
    tcase_add_loop_test(cases, stray_bytes_are_damage_only_if_a_record_may_have_been_there, 0, 2);
    tcase_add_loop_test(cases, damage_to_a_spare_segment_costs_nothing, 0, 2);
    tcase_add_test(cases, no_changed_byte_of_a_new_segment_passes_for_a_spare);
    tcase_add_test(cases, a_long_first_write_shows_that_a_segment_was_begun);
    tcase_add_test(cases, the_closing_mark_outlives_the_block_of_the_last_entry);
    tcase_add_test(cases, a_log_that_ends_before_its_checkpoint_has_an_unknown_end);
    tcase_add_test(cases, a_hole_leaves_the_end_known);
    tcase_add_test(cases, all_intact_entries_are_salvaged);
    tcase_add_test(cases, replaced_entries_do_not_keep_a_damaged_segment);
    tcase_add_test(cases, a_damaged_checkpoint_leaves_the_other_one);
    tcase_add_test(cases, each_flipped_bit_changes_the_checksum_of_a_sector);
    tcase_add_test(cases, a_table_has_the_bytes_of_the_golden_file);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
