#include <string.h>

#include "cmd/lockstepd/control/move/move.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/topology/answer.h"
#include "store/conversion.h"
#include "store/prefixes.h"
#include "tests/unit/suite.h"

static const struct {
    const char *text;
    enum answer_kind kind;
} errors[] = {
    {ERROR_SLOT_MOVING, ANSWER_SLOT_MOVES},
    {ERROR_STALE_USER, ANSWER_STALE_USER},
    {ERROR_CROSS_SLOTS, ANSWER_SEVERAL_SLOTS},
    {ERROR_CROSSSLOT, ANSWER_REFUSED},
    {ERROR_TRYAGAIN, ANSWER_RETRY},
    {ERROR_LOADING, ANSWER_RETRY},
    {ERROR_CLUSTERDOWN, ANSWER_NO_LEADER},
    {ERROR_SHARD_UNCONFIRMED, ANSWER_UNCONFIRMED},
    {ERROR_UNKNOWN, ANSWER_UNKNOWN},
    {ERROR_OOM, ANSWER_NO_MEMORY},
    {ERROR_FEED_OFF, ANSWER_FEED_OFF},
    {ERROR_PER_SHARD, ANSWER_FEED_PER_SHARD},
    {ERROR_CONVERTING, ANSWER_CONVERTING},
    {ERROR_MERGE_LACKS, ANSWER_LACKS_MERGE_GROUP},
    {MOVE_CLOCKS_APART, ANSWER_CLOCKS_APART},
    {STORE_CONVERSION_BUSY, ANSWER_NOT_YET},
    {STORE_PREFIX_THAWED, ANSWER_THAWED},
    {STORE_PREFIX_HAS_KEYS, ANSWER_HAS_KEYS},
    {STORE_CONVERSION_HAS_RECORDS, ANSWER_HAS_KEYS},
};

START_TEST(the_servers_errors_have_their_kinds)
{
    ck_assert_int_eq(answer_of_error(errors[_i].text, strlen(errors[_i].text)), errors[_i].kind);
}
END_TEST

START_TEST(names_in_an_error_do_not_change_its_kind)
{
    ck_assert_int_eq(answer_of("-ERR the key 'the prefix is being given away' is a list").kind, ANSWER_REFUSED);
    ck_assert_int_eq(answer_of("-ERR the key 'lockstep group add' is a list").kind, ANSWER_REFUSED);
    ck_assert_int_eq(answer_of("-ERR the index i covers keys with this prefix").kind, ANSWER_REFUSED);
}
END_TEST

START_TEST(an_unknown_reply_is_no_success)
{
    ck_assert_int_eq(answer_of("+OK").kind, ANSWER_OK);
    ck_assert_int_eq(answer_of("+OK half merged").kind, ANSWER_UNKNOWN);
    ck_assert_int_eq(answer_of("+OKAY").kind, ANSWER_UNKNOWN);
    ck_assert_int_eq(answer_of(":0").kind, ANSWER_UNKNOWN);
    ck_assert_int_eq(answer_of("$not yet").kind, ANSWER_DATA);
    ck_assert_int_eq(answer_of("+QUEUED").kind, ANSWER_UNKNOWN);
    ck_assert_int_eq(answer_of("").kind, ANSWER_UNKNOWN);
}
END_TEST

START_TEST(a_transfer_names_leader_and_term)
{
    const struct answer transfer = answer_of("+OK node 2 leads term 5");

    ck_assert(transfer.kind == ANSWER_OK && transfer.node == 2 && transfer.term == 5);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("answer");
    TCase *tcase = tcase_create("answer");

    tcase_add_loop_test(tcase, the_servers_errors_have_their_kinds, 0, sizeof errors / sizeof *errors);
    tcase_add_test(tcase, names_in_an_error_do_not_change_its_kind);
    tcase_add_test(tcase, an_unknown_reply_is_no_success);
    tcase_add_test(tcase, a_transfer_names_leader_and_term);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
