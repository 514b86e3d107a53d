/* The bytes of merge prefixes (docs/internals/FORMATS.md, section Merge prefixes): pinned, and damaged. */
#include "store/keyspace/state.h"
#include "store/merge/payload.h"
#include "tests/unit/golden.h"
#include "tests/unit/merge_probe.h"
#include "tests/unit/snapshot_probe.h"

/* Of region 2: steps from region 1, and a comparison with region 0. */
static struct bytes payloads[2];

static void record_cb(unsigned r, const struct store_merger_command *command)
{
    const struct iovec payload = command->argv[2];
    const uint8_t kind = *(const uint8_t *)payload.iov_base;
    if (r == 2 && (kind == PAYLOAD_DELTAS || kind == PAYLOAD_BATCH) && payloads[kind == PAYLOAD_BATCH].len == 0) {
        bytes_add(&payloads[kind == PAYLOAD_BATCH], payload.iov_base, payload.iov_len);
    }
}

/* Leaves versions of all kinds but those of bounded counters in region 2, and a hidden key. */
static void make_sample(void)
{
    EXPECT(0, "SET s zero; HINCRBYFLOAT h f 0.5", "$0.5");
    merger_start(2, 65536);
    EXPECT(1, "SET s one; INCRBY n 300; SET t v PX 1000", "+OK");
    merger_proposes = record_cb;
    pull(2);
    EXPECT(2, "DEL n", ":1");
}

static void teardown(void)
{
    regions_teardown();
    for (unsigned i = 0; i < 2; i++) {
        bytes_fini(&payloads[i]);
        payloads[i] = (struct bytes){0};
    }
}

static void expect_golden(const char *name, const struct bytes *got)
{
    uint8_t want[2000];
    const size_t len = golden_read(name, want, sizeof want);
    ck_assert_uint_eq(got->len, len);
    ck_assert_mem_eq(got->data, want, len);
}

START_TEST(bytes_are_those_of_the_golden_files)
{
    regions[2].level = 9; /* from level 10 on, the hidden key's removal has another revision */
    make_sample();
    struct bytes snapshot = snapshot_all(regions[2].store);
    expect_golden("merge-steps-v1.hex", &payloads[0]);
    expect_golden("merge-batch-v1.hex", &payloads[1]);
    expect_golden("snapshot-merge-v6.hex", &snapshot);
    bytes_fini(&snapshot);
}
END_TEST

START_TEST(a_replica_from_a_snapshot_goes_on_alike)
{
    static const char *const lines[] = {"INCR n", "HINCRBYFLOAT h f 0.1", "DEL t s", "lockstep.merge apply H"};
    struct store *replica = probe_store(PROBE_SEED);
    struct store_merge_info info;
    make_sample();
    add_many(2, "SADD large", NULL, 0, 500);
    EXPECT(2, "PEXPIRE large 1; lockstep.merge retire 9; lockstep.merge heir 9 1; lockstep.merge stage 0 piece", "+OK");
    probe_advance(&regions[2], 1);
    struct bytes snapshot = snapshot_all(regions[2].store);
    store_replace(replica, load_ok(&snapshot, PROBE_SEED));
    store_merge_info(replica, &info);
    ck_assert_uint_eq(info.origin, 3);
    ck_assert_uint_eq(info.hidden_keys, 2);
    ck_assert_uint_eq(info.markers, 1);
    ck_assert_uint_eq(info.origins[3].heir, 1);
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        tell_at(replica, regions[2].time_ms, lines[i]);
        (void)probe_ask(&regions[2], lines[i]);
        ck_assert_uint_eq(store_digest(replica), store_digest(regions[2].store));
    }
    store_replace(replica, probe_store(PROBE_SEED));
    ck_assert_uint_eq(store_merge_origin(replica), 0);
    bytes_fini(&snapshot);
    store_free(replica);
}
END_TEST

static const struct {
    const char *name, *value;
    uint64_t deadline_ms;
} damaged[] = {{"", "", KEYSPACE_NO_DEADLINE},              /* no tag */
               {"\x01k", "\x02\x01", KEYSPACE_NO_DEADLINE}, /* a version that ends early */
               {"\x01k", "", PROBE_START_MS + 5000},        /* a head that expires */
               {"\x11k", "x", KEYSPACE_NO_DEADLINE},        /* elements that are no hash */
               {"\x21k", "x", PROBE_START_MS + 5000},       /* a body that would expire on the shelf */
               {"\x30", "\x03\x01", KEYSPACE_NO_DEADLINE},  /* the state */
               {"\x40", "x", KEYSPACE_NO_DEADLINE},         /* pieces that are no list */
               {"\x50", "", KEYSPACE_NO_DEADLINE}};

START_TEST(a_snapshot_with_damaged_cells_is_refused)
{
    struct store *store = regions[0].store, *loaded = probe_store(PROBE_SEED);
    char error[200];
    database_select(store, DATABASE_CELLS);
    keyspace_set_string(store, (struct iovec){(void *)damaged[_i].name, strlen(damaged[_i].name)},
                        (struct iovec){(void *)damaged[_i].value, strlen(damaged[_i].value)}, damaged[_i].deadline_ms,
                        STORE_EVENT_SET);
    database_select(store, 0);
    struct bytes snapshot = snapshot_all(store);
    ck_assert_int_eq(load_into(loaded, &snapshot, 65536, snapshot.len, error), STORE_MALFORMED);
    ck_assert_ptr_nonnull(strstr(error, "merge"));
    bytes_fini(&snapshot);
    store_free(loaded);
}
END_TEST

static const struct probe_row refused[] = {
    {"lockstep.merge become 0", "-ERR syntax error"},
    {"lockstep.merge become 4294967296", "-ERR syntax error"},
    {"lockstep.merge become 7; lockstep.merge become 1", "-ERR the origin has been used before"},
    {"lockstep.merge retire 5 1", "-ERR a group can't retire its own origin"},
    {"lockstep.merge other 1", "-ERR syntax error"},
    {"lockstep.merge apply ''", "-ERR the bytes of the merge command are malformed"},
    {"lockstep.merge apply Sabcd!", "-ERR the bytes of the merge command are malformed"},
    {"lockstep.merge apply Labcd", "-ERR the bytes of the merge command are malformed"},
    {"lockstep.merge retire 1684234849; lockstep.merge apply Cabcd", "-ERR the source of the merge command is retired"},
    {"lockstep.merge stage 0 H; lockstep.merge stage 2 H", "-ERR pieces of the merge command are missing"},
    {"lockstep.merge stage 0 H; lockstep.merge staged 1", "-ERR pieces of the merge command are missing"}};

START_TEST(malformed_commands_are_refused)
{
    EXPECT(0, refused[_i].script, refused[_i].reply);
}
END_TEST

START_TEST(no_more_origins_than_the_bound_are_taken)
{
    for (unsigned origin = 2; origin <= STORE_MERGE_ORIGINS_MAX + 1; origin++) {
        char line[64];
        snprintf(line, sizeof line, "lockstep.merge become %u", origin);
        EXPECT(0, line, origin <= STORE_MERGE_ORIGINS_MAX ? "+OK" : "-ERR too many origins");
    }
    EXPECT(0, "lockstep.merge retire 1000", "-ERR too many origins");
    EXPECT(0, "INCR n", ":1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("merge_formats");
    TCase *tcase = tcase_create("merge_formats");
    tcase_add_checked_fixture(tcase, regions_setup, teardown);
    tcase_add_test(tcase, bytes_are_those_of_the_golden_files);
    tcase_add_test(tcase, a_replica_from_a_snapshot_goes_on_alike);
    tcase_add_loop_test(tcase, a_snapshot_with_damaged_cells_is_refused, 0, sizeof damaged / sizeof *damaged);
    tcase_add_loop_test(tcase, malformed_commands_are_refused, 0, sizeof refused / sizeof *refused);
    tcase_add_test(tcase, no_more_origins_than_the_bound_are_taken);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
