/* The change feed of a store: transactions that are larger than a block. */
#include "cmd/lockstepd/feed/feed.h"
#include "store_probe.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

#define RENAMES 200u
#define VALUE 60000u

static struct probe probe;
static uv_loop_t loop;
static struct feed *feed;
static uint64_t before;      /* the last revision before the transaction */
static size_t n_asked;       /* how often others got a turn meanwhile */
static uint64_t bytes_early; /* that had left the open block when they got it */

static void setup(void)
{
    static const uint8_t group[FEED_RING_UUID_BYTES] = "group";
    temp_dir_make();
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    probe_init(&probe);
    feed = feed_new(&(struct feed_config){.loop = &loop,
                                          .store = probe.store,
                                          .dir = temp_dir,
                                          .group = group,
                                          .bytes_max = (uint64_t)256 * 1024 * 1024});
    ck_assert_ptr_nonnull(feed);
    ck_assert_str_eq(probe_ask(&probe, "lockstep.settings always feed text yes"), "+OK");
    feed_follow(feed);
    n_asked = 0;
    bytes_early = 0;
}

static void teardown(void)
{
    feed_close(feed, NULL, NULL);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    probe_fini(&probe);
    temp_dir_remove();
}

/* How many events there are behind this revision. */
static uint64_t count_events(uint64_t revision)
{
    struct feed_location places[FEED_LOCATIONS];
    const struct iovec all = {.iov_len = 0};
    struct feed_search search = {.prefixes = &all,
                                 .n_prefixes = 1,
                                 .position = {revision, FEED_ALL_PARTS},
                                 .count_max = UINT64_MAX,
                                 .bytes_max = SIZE_MAX};
    enum feed_outcome outcome;
    unsigned n;
    resp_buffer_init(&search.entries);
    do {
        outcome = feed_search(feed, &search, places, &n);
    } while (outcome == FEED_MORE);
    ck_assert_int_eq(outcome, FEED_AT_END);
    resp_buffer_fini(&search.entries);
    return search.count;
}

static bool ask_cb(void *ctx)
{
    struct feed_status figures;
    (void)ctx;
    n_asked++;
    feed_status(feed, &figures);
    ck_assert_uint_eq(figures.end, before);
    ck_assert_uint_eq(count_events(before - 1), 1);
    bytes_early = figures.bytes;
    return true;
}

static void add(struct store_batch *batch, const char *from, const char *to)
{
    const struct iovec argv[] = {
        {"RENAME", 6}, {(void *)(uintptr_t)from, strlen(from)}, {(void *)(uintptr_t)to, strlen(to)}};
    ck_assert_int_eq(store_batch_add(batch, argv, 3), STORE_OK);
}

/* It does not stay in memory as a whole. Still nobody sees a part of it. */
START_TEST(a_long_transaction_leaves_the_memory)
{
    struct store_batch commands, batch;
    char text[VALUE] = "SET a ";
    memset(text + strlen(text), 'x', sizeof text - strlen(text) - 1);
    ck_assert_str_eq(probe_ask(&probe, text), "+OK");
    before = store_revision(probe.store);
    store_batch_init(&commands, PROBE_BATCH_BYTES_MAX);
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    for (unsigned i = 0; i < RENAMES / 2; i++) {
        add(&commands, "a", "b");
        add(&commands, "b", "a");
    }
    ck_assert_int_eq(store_batch_add_effects(&batch, &commands, 0, NULL), STORE_OK);
    store_batch_fini(&commands);
    store_set_pause(probe.store, &(struct store_pause){.ask = ask_cb});
    probe_seal(&probe, &batch, &probe);
    store_set_pause(probe.store, &(struct store_pause){.ask = NULL});
    ck_assert_uint_gt(n_asked, 0);
    ck_assert_uint_gt(bytes_early, (uint64_t)RENAMES * VALUE / 2);
    ck_assert_uint_eq(count_events(before), 2 * RENAMES);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("feed");
    TCase *cases = tcase_create("feed");
    tcase_add_checked_fixture(cases, setup, teardown);
    tcase_add_test(cases, a_long_transaction_leaves_the_memory);
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
