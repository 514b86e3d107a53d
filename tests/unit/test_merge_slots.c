/* Merge groups with a table of slots: the bytes of contexts, refusals, and recovery. tests/sim/sites/ has the moves. */
#include <inttypes.h>

#include "store/arg.h"
#include "store/merge/cells/context.h"
#include "store/merge_slots.h"
#include "store/migration.h"
#include "store/recovery.h"
#include "store/slots/table.h"
#include "tests/unit/merge_probe.h"

#define BUSY "-TRYAGAIN slots of the group are moving, or locked by a transaction"

/* Position 2^48, the dot (2, 5), the slots 3-4 and 15495, and the prefix "a", whose slot that is. */
static const uint8_t context_bytes[] = {1, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0xc0, 1, 1,    2,    0, 0, 0,  5,
                                        0, 0,    0,    0,    0,    0,    2,    3,    1, 0x82, 0x79, 0, 1, 'a'};
static struct contexts contexts;

static bool read_contexts(const uint8_t *bytes, size_t len)
{
    struct reader r = {bytes, bytes + len, true};
    contexts_read(&r, &contexts);
    return r.ok && r.at == r.end;
}

START_TEST(a_context_applies_to_its_slots_without_a_table)
{
    struct vector seen = {0};
    struct buffer written = {0};
    ck_assert(read_contexts(context_bytes, sizeof context_bytes));
    contexts_apply(&contexts, 0, arg_of("pear"), &seen);
    ck_assert_uint_eq(seen.n, 0);
    contexts_apply(&contexts, 0, arg_of("apple"), &seen);
    ck_assert_uint_eq(vector_get(&seen, 2), 5);
    contexts_write(&written, &contexts);
    ck_assert_uint_eq(written.len, sizeof context_bytes);
    ck_assert_mem_eq(written.data, context_bytes, sizeof context_bytes);
    buffer_fini(&written);
}
END_TEST

START_TEST(malformed_contexts_are_refused)
{
    uint8_t bytes[sizeof context_bytes];
    for (size_t len = 0; len < sizeof bytes; len++) {
        ck_assert(!read_contexts(context_bytes, len));
    }
    memcpy(bytes, context_bytes, sizeof bytes);
    bytes[24] = 0xff; /* the last range begins after the last slot */
    bytes[25] = 0x7f;
    ck_assert(!read_contexts(bytes, sizeof bytes));
}
END_TEST

START_TEST(a_payload_for_other_slots_is_refused)
{
    EXPECT(0, "lockstep.slots first; lockstep.merge apply Cabcd", BUSY);
    EXPECT(0, "lockstep.merge apply Cabcd 2", BUSY);
    EXPECT(0, "lockstep.merge apply Cabcd x", "-ERR syntax error");
    EXPECT(0, "lockstep.merge apply H", "+OK");
}
END_TEST

static void expect_of_move(const char *verb, const char *rest)
{
    char line[128];
    snprintf(line, sizeof line, "lockstep.slots %s %" PRIu64 "%s", verb, store_move(regions[0].store)->epoch, rest);
    EXPECT(0, line, "+OK");
}

static void give_away(void)
{
    struct store_leftovers found = {0};
    (void)probe_script(&regions[0], "lockstep.slots first; lockstep.slots begin 1 15495");
    expect_of_move("freeze", " 9000000000000");
    EXPECT(0, "lockstep.merge retire 7", BUSY);
    expect_of_move("give", "");
    expect_of_move("finish", "");
    while (store_leftovers_next(regions[0].store, &found)) {
        ck_assert(found.argc == 0 || strcmp(probe_execute(&regions[0], found.argv, found.argc), "+OK") == 0);
    }
}

static void recover_with_all_slots(void)
{
    static uint8_t owners[SLOTS_BYTES_MAX];
    struct slots *table = slots_new(0);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        table->epochs[slot] = 1;
    }
    const struct iovec one = arg_of("1");
    const struct iovec argv[] = {arg_of(STORE_SLOTS_COMMAND),          arg_of("resume"), one, one, one, one,
                                 {owners, slots_encode(owners, table)}};
    slots_free(table);
    store_recovery_begin(regions[0].store, 0);
    (void)probe_script(&regions[0], "lockstep.merge become 9; lockstep.slots fence 1 0");
    ck_assert_str_eq(probe_execute(&regions[0], argv, 7), "+OK");
}

START_TEST(other_regions_fill_a_slot_that_is_recovered_without_keys)
{
    EXPECT(0, "INCR a", ":1");
    EXPECT(1, "INCR a", ":1");
    converge();
    give_away();
    ck_assert(!store_merge_same_slots(regions[0].store, regions[1].store));
    recover_with_all_slots();
    ck_assert(store_merge_same_slots(regions[0].store, regions[1].store));
    EXPECT(0, "INCR a", ":1");
    converge();
    EXPECT(0, "INCR a", ":4");
    ck_assert(!store_merge_has_slot_contexts(regions[0].store));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("merge_slots");
    TCase *tcase = tcase_create("merge_slots");
    tcase_add_checked_fixture(tcase, regions_setup, regions_teardown);
    tcase_add_test(tcase, a_context_applies_to_its_slots_without_a_table);
    tcase_add_test(tcase, malformed_contexts_are_refused);
    tcase_add_test(tcase, a_payload_for_other_slots_is_refused);
    tcase_add_test(tcase, other_regions_fill_a_slot_that_is_recovered_without_keys);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
