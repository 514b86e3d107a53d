/* Scripts and transactions in a trial, on a sharded store. */
#include "store/arg.h"
#include "store/slots.h"
#include "tests/unit/script_probe.h"

#define EPOCH "1700000000000"
#define FREEZE_A "lockstep.slots begin 1 15495; lockstep.slots freeze " EPOCH " 1700000005000"
#define GET_ARG "return redis.pcall('get', ARGV[1])"

static void begin_sharded(void)
{
    store_batch_init(&effects, PROBE_BATCH_BYTES_MAX);
    reply_record_clear(&replies);
    store_speculation_begin(scripts, &(struct store_speculation){.time_ms = probe.time_ms,
                                                                 .level = probe.level,
                                                                 .memory_left = UINT64_MAX,
                                                                 .memory_max = UINT64_MAX,
                                                                 .not_here = "TRYAGAIN not here",
                                                                 .other_group = "CROSSSLOT other slot",
                                                                 .all_groups = "CROSSSLOT all keys"});
}

static const struct {
    const char *prepare, *script, *n_keys, *key, *arg, *reply;
} calls[] = {
    {"dbsize", GET_ARG, "1", "{a}other", "a", "$1"},
    {"dbsize", GET_ARG, "1", "a", "b", "-CROSSSLOT other slot"},
    {"dbsize", GET_ARG, "0", "a", "a", "-CROSSSLOT other slot"},
    {"dbsize", "return redis.pcall('dbsize')", "1", "a", "a", "-CROSSSLOT all keys"},
    {FREEZE_A, GET_ARG, "1", "a", "a", "-TRYAGAIN not here"},
    {FREEZE_A, GET_ARG, "1", "b", "b", "$2"},
    {"lockstep.slots only", GET_ARG, "1", "a", "b", "$2"},
};

START_TEST(a_script_touches_only_the_open_slot_of_its_request)
{
    probe_script(&probe, "mset a 1 b 2; lockstep.slots first");
    probe_script(&probe, calls[_i].prepare);
    begin_sharded();
    ck_assert_int_eq(RUN("EVAL", calls[_i].script, calls[_i].n_keys, calls[_i].key, calls[_i].arg),
                     STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), calls[_i].reply);
}
END_TEST

START_TEST(a_script_waits_for_a_change_of_slots_before_it)
{
    probe_script(&probe, "lockstep.slots first; lockstep.slots begin 1 15495");
    begin_sharded();
    ck_assert_int_eq(RUN("lockstep.slots", "drop", "0", "a"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return 1", "1", "a"), STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(RUN("lockstep.slots", "freeze", EPOCH, "1700000005000"), STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return 1", "1", "a"), STORE_SPECULATION_LATER);
    store_speculation_end(scripts);
    store_batch_fini(&effects);
}
END_TEST

START_TEST(a_transaction_in_a_trial_sees_no_hidden_keys)
{
    const struct iovec keys[] = {arg_of("keys"), arg_of("*")}, size[] = {arg_of("dbsize")},
                       swap[] = {arg_of("swapdb"), arg_of("0"), arg_of("1")};
    const struct store_queued queued[] = {{keys, 2, 0}, {size, 1, 0}, {swap, 3, 0}};

    probe_script(&probe,
                 "mset a 1 b 2; set {a}due 1 px 1; lockstep.slots first; " FREEZE_A "; lockstep.slots give " EPOCH);
    probe.time_ms += 5;
    begin_sharded();
    ck_assert_int_eq(store_speculation_run(scripts, &(struct store_request){.commands = queued, .n_commands = 3},
                                           &effects, &replies),
                     STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), "*3 *1 $b :1 -ERR SWAPDB is not allowed in cluster mode");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_scripts");
    TCase *tests = tcase_create("slot_scripts");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(tests, a_script_touches_only_the_open_slot_of_its_request, 0, sizeof calls / sizeof calls[0]);
    tcase_add_test(tests, a_script_waits_for_a_change_of_slots_before_it);
    tcase_add_test(tests, a_transaction_in_a_trial_sees_no_hidden_keys);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
