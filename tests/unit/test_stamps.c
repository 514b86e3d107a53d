/* Stamps of entries, and what the store and its snapshots keep of them. */
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/reply_record.h"
#include "store/snapshot.h"
#include "store/request_ids.h"
#include "tests/unit/golden.h"
#include "tests/unit/suite.h"

struct entry {
    void *data;
    size_t len;
};

static const uint8_t null_reply[] = {REPLY_NULL};
static const struct store_request_id samples[] = {
    {.session = 7, .number = 100, .record = 0, .count = 1},
    {.session = 7, .number = 101, .record = 1, .count = 1},
    {9, 5, 2, 1, STORE_REQUEST_ID_REPLY, 2, {(void *)null_reply, sizeof null_reply}, {0}},
};

/* Three empty transactions. */
static struct entry entry_new(uint64_t time_ms, const struct store_request_id *each, unsigned n)
{
    struct store_request_ids stamps = {.data = NULL};
    struct store_batch batch;
    struct entry entry;

    store_batch_init(&batch, 4096);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(store_batch_add_transaction(&batch, NULL, 0, NULL, 0), STORE_OK);
    }
    ck_assert_int_eq(store_batch_seal(&batch, time_ms, LEVEL_REQUEST_IDS, &entry.data, &entry.len), STORE_OK);
    for (unsigned i = 0; i < n; i++) {
        store_request_ids_add(&stamps, &each[i]);
    }
    entry.len = store_entry_add_request_ids(&entry.data, entry.len, &stamps);
    store_request_ids_fini(&stamps);
    ck_assert_int_eq(store_entry_check(entry.data, entry.len), STORE_OK);
    return entry;
}

static void apply(struct store *store, uint64_t time_ms, const struct store_request_id *each, unsigned n)
{
    const struct entry entry = entry_new(time_ms, each, n);

    store_apply(store, entry.data, entry.len, NULL);
    free(entry.data);
}

static struct store *store_of_test(void)
{
    return store_new(&(struct store_config){.hash_seed = 1});
}

START_TEST(the_bytes_are_pinned)
{
    uint8_t golden[256];
    const struct entry entry = entry_new(1000, samples, 3);

    ck_assert_uint_eq(golden_read("entry-stamps.hex", golden, sizeof golden), entry.len);
    ck_assert_mem_eq(entry.data, golden, entry.len);
    free(entry.data);
}
END_TEST

START_TEST(damaged_stamps_are_refused)
{
    static const struct {
        unsigned at;
        uint8_t value;
    } damages[] = {{64, 0},   /* session 0 */
                   {84, 0},   /* no records */
                   {84, 3},   /* they overlap those of the next stamp */
                   {112, 3},  /* a record that the entry does not have */
                   {116, 2},  /* one reply for two records */
                   {120, 0},  /* a reply in a plain stamp */
                   {120, 3},  /* an unknown kind */
                   {124, 2},  /* a reply beyond the end */
                   {128, 0},  /* no recorded reply */
                   {129, 64}, /* another length */
                   {1, 0}};   /* no flag */
    const struct entry entry = entry_new(1000, samples, 3);

    for (size_t i = 0; i < sizeof damages / sizeof damages[0]; i++) {
        uint8_t *byte = (uint8_t *)entry.data + damages[i].at;
        const uint8_t good = *byte;
        *byte = damages[i].value;
        ck_assert_msg(store_entry_check(entry.data, entry.len) == STORE_MALFORMED, "damage %zu", i);
        *byte = good;
    }
    for (size_t len = 0; len < entry.len; len++) {
        ck_assert_int_eq(store_entry_check(entry.data, len), STORE_MALFORMED);
    }
    free(entry.data);
}
END_TEST

START_TEST(a_reply_that_does_not_fit_is_left_out)
{
    static const char text[STORE_REQUEST_IDS_BYTES_MAX / 2];
    struct store_request_id_reader reader;
    struct reply_record reply;

    reply_record_init(&reply);
    reply.reply.ops->bulk(&reply.reply, text, sizeof text);
    struct store_request_id stamp = {9, 5, 2, 1, STORE_REQUEST_ID_REPLY, 0, {reply.data, reply.len}, {0}};
    const struct entry entry = entry_new(1000, &stamp, 1);
    store_request_id_reader_init(&reader, entry.data, entry.len);
    ck_assert(store_request_id_next(&reader, &stamp));
    ck_assert_int_eq(stamp.kind, STORE_REQUEST_ID_REPLY_LOST);
    reply_record_fini(&reply);
    free(entry.data);
}
END_TEST

static void feed_cb(void *loader, const void *data, size_t len)
{
    ck_assert_int_eq(store_loader_feed(loader, data, len), STORE_OK);
}

/* Frees the store. */
static struct store *through_snapshot(struct store *store)
{
    struct store *copy = store_of_test(), *loaded = store_of_test();
    struct store_snapshot *snapshot = store_snapshot_begin(store, 1 << 20);
    struct store_loader *loader = store_loader_new(loaded, UINT64_MAX);

    while (store_snapshot_step(snapshot, 4096, feed_cb, loader) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    ck_assert_int_eq(store_loader_finish(loader), STORE_OK);
    store_loader_free(loader);
    store_replace(copy, loaded);
    store_free(store);
    return copy;
}

START_TEST(a_snapshot_keeps_the_highest_numbers)
{
    struct store *store = store_of_test(), *plain = store_of_test();

    apply(store, 1000, samples, 3);
    apply(store, 1000, &(struct store_request_id){.session = 7, .number = 90, .count = 1}, 1);
    apply(plain, 1000, NULL, 0);
    store = through_snapshot(store);
    ck_assert(store_may_have_applied(store, 7, 101, 0));
    ck_assert(!store_may_have_applied(store, 7, 102, 0));
    ck_assert(store_may_have_applied(store, 9, 5, 0));
    ck_assert(!store_may_have_applied(store, 8, 1, 0));
    ck_assert_uint_eq(store_digest(store), store_digest(plain));
    store_free(store);
    store_free(plain);
}
END_TEST

START_TEST(a_forgotten_session_may_have_written_until_it_fell_silent)
{
    struct store *store = store_of_test();

    for (uint64_t session = 1; session <= 65; session++) {
        apply(store, 1000 + session, &(struct store_request_id){.session = session, .number = 5, .count = 1}, 1);
    }
    store = through_snapshot(store);
    ck_assert(store_may_have_applied(store, 1, 5, 1001));
    ck_assert(!store_may_have_applied(store, 1, 6, 1002));
    ck_assert(store_may_have_applied(store, 2, 5, 1002));
    store_free(store);
}
END_TEST

START_TEST(a_run_ends_where_its_tags_do_not_follow_each_other)
{
    const struct store_request_id tagged[] = {
        {.session = 7, .number = 1, .record = 0, .count = 1, .tag = {3, 50, 8, 6}},
        {.session = 7, .number = 2, .record = 1, .count = 1, .tag = {3, 50, 9, 6}},
        {.session = 7, .number = 3, .record = 2, .count = 1, .tag = {5, 51, 10, 0}}};
    const struct entry entry = entry_new(1000, tagged, 3);
    struct store_request_id_reader reader;
    struct store_request_id stamp;

    store_request_id_reader_init(&reader, entry.data, entry.len);
    for (unsigned i = 0; i < 3; i += 2) {
        ck_assert(store_request_id_next(&reader, &stamp));
        ck_assert_uint_eq(stamp.count, i == 0 ? 2 : 1);
        ck_assert_mem_eq(&stamp.tag, &tagged[i].tag, sizeof stamp.tag);
    }
    ck_assert(!store_request_id_next(&reader, &stamp));
    free(entry.data);
}
END_TEST

START_TEST(a_fence_outlasts_snapshots_and_any_number_of_others)
{
    struct store *store = store_of_test();
    struct store_request_id fence = {.session = 7, .count = 1, .tag = {.tunnel = 1, .number = STORE_TAG_BARRIER}};
    const uint64_t n = 2 * STORE_BARRIERS_MAX;

    for (uint64_t i = 0; i < n; i++) {
        fence.tag.opened = 10 + 2 * (i * 389 % n); /* each once, in no order */
        apply(store, 1000, &fence, 1);
        store = i % 100 == 0 ? through_snapshot(store) : store;
        ck_assert(i >= STORE_BARRIERS_MAX - 1 || !store_barriers_have(store_barriers(store), 9));
    }
    store = through_snapshot(store);
    for (uint64_t i = 0; i < n; i++) {
        ck_assert(store_barriers_have(store_barriers(store), 10 + 2 * i));
        ck_assert_int_eq(store_barriers_have(store_barriers(store), 11 + 2 * i), i < n - STORE_BARRIERS_MAX);
    }
    store_free(store);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("stamps");
    TCase *tcase = tcase_create("all");

    tcase_add_test(tcase, the_bytes_are_pinned);
    tcase_add_test(tcase, damaged_stamps_are_refused);
    tcase_add_test(tcase, a_reply_that_does_not_fit_is_left_out);
    tcase_add_test(tcase, a_snapshot_keeps_the_highest_numbers);
    tcase_add_test(tcase, a_forgotten_session_may_have_written_until_it_fell_silent);
    tcase_add_test(tcase, a_run_ends_where_its_tags_do_not_follow_each_other);
    tcase_add_test(tcase, a_fence_outlasts_snapshots_and_any_number_of_others);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
