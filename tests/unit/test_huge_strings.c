/* Huge strings change in place and move, while a snapshot emits their old version. */
#include "base/levels.h"
#include "store/keyspace/relocate.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/suite.h"

#define STRING_BYTES (RELOCATE_BYTES_MIN + 12345)
#define STEP_BYTES 70001u

static const char *const writes[][6] = {
    {"SETRANGE huge 4094 across", "SETRANGE huge 209900 x", "SETBIT huge 67207623 1", "APPEND huge more"},
    {"PEXPIRE huge 5000", "BITFIELD huge INCRBY u8 #8000000 1 INCRBY u8 #7000000 1", "PERSIST huge"},
    {"SETRANGE huge 10000000 grown", "SETRANGE huge 8400950 across-the-old-end"},
    {"RENAME huge a-longer-name", "SETRANGE a-longer-name 8300000 x", "RENAME a-longer-name h", "SET huge small"},
    {"MOVE huge 1", "SWAPDB 0 1", "SETRANGE huge 8300000 x"},
    {"SETRANGE huge 8300000 x", "DEL huge"},
    {"SETRANGE huge 8300000 x", "FLUSHALL", "SET huge small"},
};
#define N_WRITES (sizeof writes / sizeof *writes)

static struct store_snapshot *snapshot;
static struct bytes stream;

static struct store *filled(void)
{
    struct store *store = probe_store(PROBE_SEED);
    set_filled(store, "huge", STRING_BYTES, 1);
    return store;
}

static bool step_cb(void *ctx)
{
    (void)ctx;
    ck_assert_int_eq(step_into(snapshot, STEP_BYTES, &stream), STORE_SNAPSHOT_MORE);
    return true;
}

static void check_stream(void)
{
    finish_into(snapshot, STEP_BYTES, &stream);
    struct store *loaded = load_ok(&stream, 7), *original = filled();
    ck_assert_same(original, loaded);
    store_free(loaded);
    store_free(original);
    bytes_fini(&stream);
}

/* Before the walk reaches the key, and in the middle of its value; with both kinds of digest. */
START_TEST(a_snapshot_keeps_only_the_changed_pages)
{
    entry_level = _i % 4 == 3 ? LEVEL_CHUNKS - 1 : STORE_LEVEL_MAX;
    struct store *store = filled(), *twin = filled();
    const unsigned level = entry_level;
    snapshot = begin(store);
    for (int i = 0; i < 3 * (_i % 2); i++) {
        (void)step_cb(NULL);
    }
    store_set_pause(store, &(struct store_pause){.ask = _i % 4 > 0 ? step_cb : NULL});
    entry_level = STORE_LEVEL_MAX;
    for (const char *const *line = writes[_i / 4]; *line != NULL; line++) {
        struct store_footprint footprint;
        tell(store, *line);
        tell(twin, *line);
        store_footprint(store, &footprint);
        ck_assert_uint_lt(footprint.bytes, STRING_BYTES * 3 / 2);
    }
    entry_level = level;
    check_stream();
    ck_assert_same(twin, store);
    stream = snapshot_all(store); /* compares the bytes with the digest */
    bytes_fini(&stream);
    store_free(twin);
    store_free(store);
}
END_TEST

START_TEST(a_new_value_of_equal_length_leaves_the_shared_block_alone)
{
    struct store *store = filled();
    snapshot = begin(store);
    tell(store, "SETBIT huge 1 1");
    set_filled(store, "huge", STRING_BYTES, 2);
    check_stream();
    store_free(store);
}
END_TEST

static bool end_cb(void *ctx)
{
    unsigned *pauses_left = ctx;
    if (--*pauses_left == 0) {
        store_snapshot_end(snapshot);
        snapshot = NULL;
    }
    return true;
}

START_TEST(a_snapshot_may_end_while_the_string_moves)
{
    unsigned pauses_left = 4;
    struct store *store = filled(), *original = filled();
    snapshot = begin(store);
    store_set_pause(store, &(struct store_pause){.ask = end_cb, .ctx = &pauses_left});
    tell(store, "SETRANGE huge 10000000 grown");
    ck_assert_ptr_null(snapshot);
    const struct iovec name = {"huge", 4};
    ck_assert_int_eq(memcmp(key_value(keyspace_find(store, name)).iov_base,
                            key_value(keyspace_find(original, name)).iov_base, STRING_BYTES),
                     0);
    store_free(original);
    store_free(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("huge_strings");
    TCase *tc = tcase_create("all");
    tcase_set_timeout(tc, 120);
    tcase_add_test(tc, a_new_value_of_equal_length_leaves_the_shared_block_alone);
    tcase_add_test(tc, a_snapshot_may_end_while_the_string_moves);
    tcase_add_loop_test(tc, a_snapshot_keeps_only_the_changed_pages, 0, 4 * N_WRITES);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
