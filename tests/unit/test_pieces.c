/* Long strings: their digest is a sum over pieces, so a small change costs little, and is always that of the content.
 */
#include "base/levels.h"
#include "golden.h"
#include "snapshot_probe.h"
#include "store/keyspace/digest/chunks.h"
#include "tests/unit/suite.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

static unsigned n_asked;

static bool ask_cb(void *ctx)
{
    (void)ctx;
    n_asked++;
    return true;
}

/* What is loaded from a snapshot has a digest that was computed from all of its bytes. */
static void check(struct store *store)
{
    struct bytes stream = snapshot_all(store);
    struct store *loaded = load_ok(&stream, 1);
    ck_assert_same(store, loaded);
    bytes_fini(&stream);
    store_free(loaded);
}

static struct store *sample(void)
{
    struct store *store = probe_store(PROBE_SEED);
    tell(store, "SETRANGE bits 9999 x");
    return store;
}

START_TEST(stream_has_the_bytes_of_the_golden_file)
{
    static uint8_t want[12000];
    struct store *store = sample();
    struct bytes got = snapshot_all(store);
    const size_t len = golden_read("snapshot-pieces-v4.hex", want, sizeof want);
    ck_assert_uint_eq(got.len, len);
    ck_assert_mem_eq(got.data, want, len);
    struct store *loaded = load_ok(&got, PROBE_SEED);
    ck_assert_same(store, loaded);
    store_free(loaded);
    store_free(store);
    bytes_fini(&got);
}
END_TEST

/* As docs/internals/FORMATS.md tells it, section Digest of the dataset. */
START_TEST(digest_is_the_sum_over_pieces)
{
    static uint8_t value[10000];
    struct store *store = sample();
    uint64_t sum = 0;
    value[9999] = 'x';
    for (uint64_t i = 0; i < 3; i++) {
        const uint64_t piece[] = {XXH3_64bits(value + i * 4096, i < 2 ? 4096 : 10000 - 8192), i};
        sum += XXH3_64bits(piece, sizeof piece);
    }
    const uint64_t name = XXH3_64bits("bits", 4), key[] = {name, 4 * 256, UINT64_MAX, 1};
    const uint64_t all[] = {XXH3_64bits(key, sizeof key) + (name | 1) * sum, 1, 1, 1000};
    ck_assert_uint_eq(store_digest(store), XXH3_64bits(all, sizeof all));
    store_free(store);
}
END_TEST

/* Each command on a string of 20 MB reads less than a megabyte. */
START_TEST(small_changes_cost_little)
{
    static const char *const lines[] = {"SETBIT bits 80000000 1", "SETRANGE bits 5000000 hello",
                                        "APPEND bits more",       "PEXPIREAT bits 200000",
                                        "PERSIST bits",           "BITFIELD bits SET u8 0 1 INCRBY u8 #19000000 3"};
    const struct store_pause pause = {.ask = ask_cb};
    struct store *store = probe_store(1);
    tell(store, "SETRANGE bits 20000000 x");
    store_set_pause(store, &pause);
    for (unsigned i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        n_asked = 0;
        tell(store, lines[i]);
        ck_assert_msg(n_asked <= 1, "%s: asked %u times", lines[i], n_asked);
        check(store);
    }
    store_free(store);
}
END_TEST

/* What was written below the level keeps its digest until it is written again. */
START_TEST(strings_of_older_levels_change_when_they_are_written)
{
    static const char *const lines[] = {"PEXPIREAT a 100000", "RENAME b c",       "COPY a d",    "APPEND a x",
                                        "SETRANGE c 7000 yy", "COPY a c REPLACE", "SET a short", "DEL c",
                                        "APPEND d x"};
    static const unsigned in_pieces[] = {0, 0, 0, 1, 2, 2, 1, 0, 1};
    struct store *store = probe_store(1);
    entry_level = LEVEL_CHUNKS - 1;
    tell(store, "SETRANGE a 20000 x");
    tell(store, "SETRANGE b 20000 x");
    entry_level = STORE_LEVEL_MAX;
    for (unsigned i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        unsigned found = 0;
        tell(store, lines[i]);
        for (const char *name = "abcd"; *name != '\0'; name++) {
            const struct key *key = keyspace_find(store, (struct iovec){(void *)(uintptr_t)name, 1});
            found += key != NULL && key_is_chunked(key);
        }
        ck_assert_msg(found == in_pieces[i], "%s: %u in pieces", lines[i], found);
        check(store);
    }
    store_free(store);
}
END_TEST

START_TEST(digest_follows_random_changes)
{
    char line[9100];
    uint64_t random = (uint64_t)_i + 1;
    struct store *store = probe_store(1);
    for (unsigned i = 0; i < 400; i++) {
        random = random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        const unsigned kind = random >> 60 & 7, at = random >> 33 & 0xffff, len = random >> 20 & 0x1fff;
        static const char *const formats[] = {"SETRANGE s %u %0*u", "APPEND s %u%0*u", "SETBIT s %u 1",
                                              "BITFIELD s SET u8 #%u 9"};
        snprintf(line, sizeof line, formats[kind % 4], at, (int)len, i);
        tell(store, line);
        if (i % 100 == 99) {
            tell(store, "DEL s");
        }
        if (i % 5 == 0) {
            check(store);
        }
    }
    store_free(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("pieces");
    TCase *tests = tcase_create("pieces");
    tcase_set_timeout(tests, 100);
    tcase_add_test(tests, stream_has_the_bytes_of_the_golden_file);
    tcase_add_test(tests, digest_is_the_sum_over_pieces);
    tcase_add_test(tests, small_changes_cost_little);
    tcase_add_test(tests, strings_of_older_levels_change_when_they_are_written);
    tcase_add_loop_test(tests, digest_follows_random_changes, 0, 4);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
