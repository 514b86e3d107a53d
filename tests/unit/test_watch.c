/* WATCH on keys that do not exist: no removal is missed, few transactions are refused without need, and every replica
 * decides alike. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "snapshot_probe.h"
#include "store/entry/format.h"
#include "store/keyspace/watch/removals.h"
#include "store/snapshot/format.h"
#include "tests/unit/bytes.h"
#include "tests/unit/suite.h"

#define NAMES 3000u

static uint64_t draw(uint64_t *random, uint64_t n)
{
    *random = *random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (*random >> 33) % n;
}

/* Applies a transaction, SET done KEY, that watches `key`. */
static bool executes(struct store *store, struct iovec key, uint64_t revision, unsigned level)
{
    const struct iovec argv[] = {text("SET"), text("done"), key};
    const struct store_queued set = {.argv = argv, .argc = 3};
    const struct store_watch watch = {.key = key, .revision = revision};
    const uint64_t before = store_key_revision(store, text("done"));
    struct store_batch batch;
    void *data;
    size_t len;

    store_batch_init(&batch, 65536);
    ck_assert_int_eq(store_batch_add_transaction(&batch, &watch, 1, &set, 1), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, store_time_ms(store), level, &data, &len), STORE_OK);
    store_apply(store, data, len, NULL);
    free(data);
    store_batch_fini(&batch);
    return store_key_revision(store, text("done")) != before;
}

static struct iovec name_of(char to[16], uint64_t i)
{
    return bytes(to, (size_t)snprintf(to, 16, "k%u", (unsigned)i));
}

/* --- The table of removals ---------------------------------------------------------------------------------------- */

START_TEST(no_removal_is_missed_and_few_are_made_up)
{
    struct removals removals = {0};
    uint64_t last[NAMES] = {0}, random = (uint64_t)_i, made_up = 0, asked = 0;
    char name[16];

    removals_begin(&removals, 0);
    for (uint64_t revision = 1; revision < 200000; revision++) {
        /* Some names are removed again and again, as locks are. */
        const uint64_t i = draw(&random, 4) == 0 ? draw(&random, 8) : draw(&random, NAMES);
        /* Expired keys count as removed earlier. */
        const uint64_t at = revision - (_i % 2 == 1 ? draw(&random, revision < 50000 ? revision : 50000) : 0);
        removals_add(&removals, 0, name_of(name, i), at);
        last[i] = at > last[i] ? at : last[i];
        const uint64_t other = draw(&random, NAMES), seen = revision - draw(&random, revision < 4000 ? revision : 4000);
        const bool removed = removals_after(&removals, 0, name_of(name, other), seen);
        ck_assert_msg(removed || last[other] <= seen, "removal of %s at %llu", name, (unsigned long long)last[other]);
        made_up += removed && last[other] <= seen;
        asked++;
    }
    ck_assert_uint_lt(made_up, asked / 5000);
    removals_fini(&removals);
}
END_TEST

START_TEST(a_full_bucket_counts_what_it_forgot_as_removed)
{
    struct removals removals = {0};
    char name[16];

    removals_begin(&removals, 10);
    ck_assert(removals_after(&removals, 0, text("k"), 9));
    ck_assert(!removals_after(&removals, 0, text("k"), 10));
    removals_add(&removals, 0, text("k"), 11);
    for (uint64_t i = 0; i < 20 * REMOVALS_BUCKETS * REMOVALS_PER_BUCKET; i++) {
        removals_add(&removals, 0, name_of(name, i), 12 + i);
    }
    ck_assert(removals_after(&removals, 0, text("k"), 10));
    ck_assert(removals_after(&removals, 0, text("other"), 10)); /* nobody knows */
    ck_assert(!removals_after(&removals, 0, text("other"), 12 + 20 * REMOVALS_BUCKETS * REMOVALS_PER_BUCKET));
    removals_fini(&removals);
}
END_TEST

/* --- Replicas ----------------------------------------------------------------------------------------------------- */

/* Whoever got the content as a snapshot, between WATCH and EXEC, decides as whoever applied all entries. */
START_TEST(a_loaded_snapshot_knows_what_was_removed)
{
    struct store *store = probe_store(1);
    char name[16];

    tell(store, "SET first 1");
    const uint64_t seen = store_watch_revision(store, text("k7"));
    for (unsigned i = 0; i < 100; i++) {
        struct iovec argv[] = {text("SET"), name_of(name, i), text("v")};
        struct bytes entry = entry_of(1000, argv, 3);
        store_apply(store, entry.data, entry.len, NULL);
        bytes_fini(&entry);
    }
    tell(store, _i == 0 ? "DEL k7" : _i == 1 ? "RENAME k7 k8" : "FLUSHALL");
    struct bytes stream = snapshot_all(store);
    struct store *loaded = load_ok(&stream, 2), *installed = probe_store(2);
    store_replace(installed, loaded);
    ck_assert(!executes(store, text("k7"), seen, STORE_LEVEL_MAX));
    ck_assert(!executes(installed, text("k7"), seen, STORE_LEVEL_MAX));
    const bool other = executes(store, text("absent"), seen, STORE_LEVEL_MAX);
    ck_assert(other == (_i < 2));
    ck_assert(executes(installed, text("absent"), seen, STORE_LEVEL_MAX) == other);
    ck_assert_same(store, installed);
    store_free(store);
    store_free(installed);
    bytes_fini(&stream);
}
END_TEST

/* Nodes of level 1 compare revisions only, so in entries of that level everybody does. */
START_TEST(below_its_level_an_absent_key_is_revision_0)
{
    struct store *store = probe_store(1);

    ck_assert_uint_eq(store_watch_revision(store, text("k")), 0);
    ck_assert(executes(store, text("k"), 0, 1));
    ck_assert_uint_eq(store_watch_revision(store, text("k")), 0);
    tell(store, "SET other 1"); /* the first entry of the new level */
    ck_assert_uint_eq(store_watch_revision(store, text("k")), 2);
    /* What was watched before it is refused, since nobody knows. */
    ck_assert(!executes(store, text("k"), 0, STORE_LEVEL_MAX));
    ck_assert(executes(store, text("k"), 2, STORE_LEVEL_MAX));
    store_free(store);
}
END_TEST

/* The key is dead, and one of too many to be removed by one entry. */
START_TEST(an_expired_key_that_is_not_removed_yet_has_changed)
{
    struct store *store = probe_store(1);
    char name[16];

    const uint64_t absent = store_watch_revision(store, text("k2999"));
    for (unsigned i = 0; i < NAMES; i++) {
        struct iovec argv[] = {text("SET"), name_of(name, i), text("v"), text("PXAT"), text("2000")};
        struct bytes entry = entry_of(1000, argv, 5);
        store_apply(store, entry.data, entry.len, NULL);
        bytes_fini(&entry);
    }
    const uint64_t alive = store_watch_revision(store, text("k2999"));
    tell_at(store, 3000, "SET other 1");
    ck_assert_uint_gt(store_keys(store), NAMES / 2);
    const uint64_t dead = store_watch_revision(store, text("k2999"));
    ck_assert(!executes(store, text("k2999"), absent, STORE_LEVEL_MAX));
    ck_assert(!executes(store, text("k2999"), alive, STORE_LEVEL_MAX));
    ck_assert(executes(store, text("k2999"), dead, STORE_LEVEL_MAX));
    store_free(store);
}
END_TEST

/* --- Bytes -------------------------------------------------------------------------------------------------------- */

START_TEST(removals_in_a_snapshot_have_the_documented_bytes)
{
    struct store *store = probe_store(1);

    tell(store, "SET k v");
    tell(store, "DEL k");
    struct bytes stream = snapshot_all(store);
    const uint64_t hash = XXH3_64bits("k", 1);
    const uint64_t bucket = (hash >> 16) % 4096;
    uint64_t record[3] = {1 << 8 | 6, bucket, UINT64_C(2) << 16 | (hash & 0xffff)};
    record[1] |= XXH3_64bits(record, sizeof record) << 32;
    ck_assert_uint_ne(bucket, 0); /* the first bucket has a record of its own */
    ck_assert_uint_eq(stream.len, SNAPSHOT_HEADER_BYTES + 16 + sizeof record + SNAPSHOT_TRAILER_BYTES);
    ck_assert_mem_eq(stream.data + SNAPSHOT_HEADER_BYTES + 16, record, sizeof record);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("watch");
    TCase *tests = tcase_create("watch");
    tcase_set_timeout(tests, 30);
    tcase_add_loop_test(tests, no_removal_is_missed_and_few_are_made_up, 0, 3);
    tcase_add_test(tests, a_full_bucket_counts_what_it_forgot_as_removed);
    tcase_add_loop_test(tests, a_loaded_snapshot_knows_what_was_removed, 0, 3);
    tcase_add_test(tests, below_its_level_an_absent_key_is_revision_0);
    tcase_add_test(tests, an_expired_key_that_is_not_removed_yet_has_changed);
    tcase_add_test(tests, removals_in_a_snapshot_have_the_documented_bytes);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
