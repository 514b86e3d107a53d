/* store/cut.h: what a drop leaves of an entry. */
#include "base/levels.h"
#include "store/cut.h"

#include <stdlib.h>

#include "cmd/lockstepd/node/groups/lost/stall_cause.h"
#include "store/prepared.h"
#include "store/request_ids.h"
#include "tests/unit/suite.h"

/* An entry with a record for each letter: 'i' is an INCR, 't' a transaction, 'c' a commit, and 'f' a finish. The first
 * `ids` records have request ids, two of each session. */
static struct iovec entry_of(const char *records, uint32_t ids)
{
    static const struct iovec incr[] = {{"incr", 4}, {"n", 1}};
    struct store_request_ids list = {0};
    struct store_batch_op commit, finish;
    struct store_batch batch;
    struct iovec entry;

    store_batch_op_commit(&commit, (struct store_batch_id){1, 1, 1}, 2);
    store_batch_op_finish(&finish, (struct store_batch_id){1, 1, 1}, (struct store_batch_id){1, 1, 1});
    store_batch_init(&batch, 4096);
    for (const char *c = records; *c != '\0'; c++) {
        ck_assert_int_eq(*c == 'i' ? store_batch_add(&batch, incr, 2)
                         : *c == 't'
                             ? store_batch_add_transaction(&batch, NULL, 0, &(struct store_queued){incr, 2, 0}, 1)
                             : store_batch_add_request(&batch, *c == 'c' ? &commit.request : &finish.request),
                         STORE_OK);
    }
    ck_assert_int_eq(store_batch_seal(&batch, 1000, STORE_LEVEL_MAX, &entry.iov_base, &entry.iov_len), STORE_OK);
    for (uint32_t i = 0; i < ids; i++) {
        store_request_ids_add(&list,
                              &(struct store_request_id){.session = 1 + i / 2, .number = i, .record = i, .count = 1});
    }
    entry.iov_len = store_entry_add_request_ids(&entry.iov_base, entry.iov_len, &list);
    store_request_ids_fini(&list);
    store_batch_fini(&batch);
    return entry;
}

/* Takes both entries. */
static void expect_cut(struct iovec entry, uint32_t kept, struct iovec expected)
{
    ck_assert_uint_eq(store_entry_cut(entry.iov_base, entry.iov_len, kept), expected.iov_len);
    ck_assert_mem_eq(entry.iov_base, expected.iov_base, expected.iov_len);
    free(entry.iov_base);
    free(expected.iov_base);
}

START_TEST(a_cut_entry_is_one_that_never_had_the_later_requests)
{
    static const char *const kept[] = {"", "i", "it", "iti", "itii"};

    expect_cut(entry_of("itii", 4), (uint32_t)_i, entry_of(kept[_i], (uint32_t)_i));
    expect_cut(entry_of("itii", 0), (uint32_t)_i, entry_of(kept[_i], 0));
}
END_TEST

START_TEST(a_commit_stays_with_the_transactions_that_it_covers)
{
    const struct iovec entry = entry_of("titiic", 5);

    ck_assert_uint_eq(store_entry_cut_min(entry.iov_base), 3);
    expect_cut(entry, 3, entry_of("titc", 3));
    expect_cut(entry_of("titiic", 5), 0, entry_of("", 0));
}
END_TEST

START_TEST(a_part_is_dropped_whole)
{
    const struct iovec whole = entry_of("iii", 3);
    const struct store_part part = store_part_new(whole, 0, 4096);

    ck_assert_uint_eq(store_entry_cut_min(part.data), UINT32_MAX);
    expect_cut((struct iovec){part.data, part.len}, 0, entry_of("", 0));
    free(whole.iov_base);
}
END_TEST

START_TEST(only_the_finish_would_be_logged_again)
{
    const struct iovec entry = entry_of("fitc", 0);
    struct stall_cause cause;

    stall_cause_find(entry.iov_base, entry.iov_len, (uint32_t)_i, &cause);
    ck_assert_int_eq(cause.is_repeated, _i == 0);
    free(entry.iov_base);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cut");
    TCase *tc = tcase_create("cut");
    tcase_add_loop_test(tc, a_cut_entry_is_one_that_never_had_the_later_requests, 0, 5);
    tcase_add_test(tc, a_commit_stays_with_the_transactions_that_it_covers);
    tcase_add_test(tc, a_part_is_dropped_whole);
    tcase_add_loop_test(tc, only_the_finish_would_be_logged_again, 0, 4);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
