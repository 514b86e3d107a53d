/* A consumer that polls and gets nothing is seen, and the stream keeps its revision. */
#include "base/levels.h"
#include "store/commands/streams/consumer.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static const char *const polls[] = {"XREADGROUP GROUP g alice STREAMS s >",
                                    "XREADGROUP GROUP g alice CLAIM 9999 STREAMS s >", "XCLAIM s g alice 9999 1",
                                    "XAUTOCLAIM s g alice 9999 0"};

/* Five seconds after the last delivery. */
static void expect_after_poll(unsigned level, const char *poll, const char *consumers)
{
    const struct iovec name = {"s", 1};
    struct probe probe;
    probe_init(&probe);
    probe.level = level;
    (void)probe_script(&probe, "XADD s 1 a 1; XGROUP CREATE s g 0; XREADGROUP GROUP g alice STREAMS s >");
    const uint64_t revision = store_key_revision(probe.store, name);
    probe_advance(&probe, 5000);
    ck_assert_int_eq(probe_ask(&probe, poll)[0], '*');
    ck_assert_str_eq(probe_ask(&probe, "XINFO CONSUMERS s g"), consumers);
    ck_assert_uint_eq(store_key_revision(probe.store, name), revision);
    probe_fini(&probe);
}

START_TEST(a_consumer_that_polls_is_inactive_but_not_idle)
{
    expect_after_poll(LEVEL_POLLS, polls[_i], "*1 %4 $name $alice $pending :1 $idle :0 $inactive :5000");
}
END_TEST

START_TEST(below_the_level_a_poll_changes_nothing)
{
    expect_after_poll(LEVEL_POLLS - 1, polls[_i], "*1 %4 $name $alice $pending :1 $idle :5000 $inactive :5000");
}
END_TEST

#define STREAMS 60u

/* Every third stream has a name that makes its block large. */
static void tell_stream(struct store *store, uint64_t time_ms, unsigned stream, const char *line)
{
    static char name[MEMORY_SMALL_MAX + 1];
    struct iovec argv[8];
    unsigned argc = 0;
    name[0] = (char)stream;
    for (const char *at = line; *at != '\0'; at += strspn(at, " ")) {
        const size_t len = strcspn(at, " ");
        argv[argc++] =
            *at == '@' ? (struct iovec){name, stream % 3 == 0 ? sizeof name : 1} : (struct iovec){(void *)at, len};
        at += len;
    }
    struct bytes entry = entry_of(time_ms, argv, argc);
    store_apply(store, entry.data, entry.len, NULL);
    bytes_fini(&entry);
}

static void tell_streams(struct store *store, uint64_t time_ms, const char *line)
{
    for (unsigned i = 0; i < STREAMS; i++) {
        tell_stream(store, time_ms, i, line);
    }
}

#define POLL "XREADGROUP GROUP g alice STREAMS @ >"

/* Every second stream is a tree. */
static struct store *store_with_streams(uint64_t seed)
{
    struct store *store = probe_store(seed);
    for (unsigned i = 0; i < STREAMS * 200; i += 2) {
        tell_stream(store, 1000, i % STREAMS, "XADD @ * field value");
    }
    tell_streams(store, 1000, "XGROUP CREATE @ g $ MKSTREAM");
    tell_streams(store, 1000, POLL);
    return store;
}

static const char *const later_writes[] = {POLL, "XADD @ * a b", "DEL @", "MOVE @ 1", "FLUSHALL"};

static void poll_and_write(struct store *store, const char *write)
{
    const uint64_t revision = store_revision(store);
    tell_streams(store, 3000, POLL);
    ck_assert_uint_eq(store_revision(store), revision + STREAMS);
    tell_streams(store, 5000, write);
}

/* A snapshot tells by their revisions which keys have changed since it began. */
START_TEST(a_running_snapshot_does_not_see_polls)
{
    struct store *store = store_with_streams(1), *before = store_with_streams(2);
    struct store_snapshot *snapshot = begin(store);
    struct bytes stream = {0};
    for (int i = 0; i < _i % 2 * 10; i++) {
        ck_assert_int_eq(step_into(snapshot, 4096, &stream), STORE_SNAPSHOT_MORE);
    }
    poll_and_write(store, later_writes[_i / 2]);
    finish_into(snapshot, 4096, &stream);
    struct store *replica = load_ok(&stream, 3);
    ck_assert_same(replica, before);
    poll_and_write(replica, later_writes[_i / 2]);
    ck_assert_same(replica, store);
    bytes_fini(&stream);
    stream = snapshot_all(store);
    store_free(load_ok(&stream, 4)); /* which computes the digest anew */
    bytes_fini(&stream);
    store_free(replica);
    store_free(before);
    store_free(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("stream_polls");
    TCase *tcase = tcase_create("stream_polls");
    const int n_polls = (int)(sizeof polls / sizeof polls[0]);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_consumer_that_polls_is_inactive_but_not_idle, 0, n_polls);
    tcase_add_loop_test(tcase, below_the_level_a_poll_changes_nothing, 0, n_polls);
    tcase_add_loop_test(tcase, a_running_snapshot_does_not_see_polls, 0,
                        2 * (int)(sizeof later_writes / sizeof later_writes[0]));
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
