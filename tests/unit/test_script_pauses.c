/* Scripts: long work outside of the interpreter pauses, too, or is bounded. */
#include "store/parts.h"
#include "tests/unit/script_probe.h"
#include "tests/unit/suite.h"

/* Runs a script that sets one key to a million bytes, `n` times, in a trial with room for the largest entry. */
static void set_megabytes(const char *n)
{
    begin();
    store_batch_init(&effects, STORE_WHOLE_BYTES_MAX);
    ck_assert_int_eq(
        RUN("EVAL",
            "local v = ('x'):rep(1000):rep(1000) for i = 1, ARGV[1] do redis.call('SET', 'big', v) end return 1", "0",
            n),
        STORE_SPECULATION_ANSWERED);
}

static unsigned n_asked_in_copy;
static const char *error_in_copy;

/* The entry gets its memory when the copy begins. */
static const char *ask_in_copy_cb(void *ctx)
{
    (void)ctx;
    n_asked_in_copy += effects.data != NULL;
    return effects.data != NULL ? error_in_copy : NULL;
}

static void use_host(const struct store_script_host *host)
{
    store_scripts_free(scripts);
    scripts = store_scripts_new(probe.store, host);
    ck_assert_ptr_nonnull(scripts);
}

START_TEST(the_copy_of_large_effects_pauses_and_can_be_ended)
{
    use_host(&(struct store_script_host){.ask = ask_in_copy_cb});
    n_asked_in_copy = 0;
    error_in_copy = _i == 0 ? NULL : "ERR enough";
    set_megabytes("4");
    ck_assert_uint_ge(n_asked_in_copy, 4);
    ck_assert_str_eq(end(), _i == 0 ? ":1" : "-ERR enough");
    ck_assert_str_eq(probe_ask(&probe, "STRLEN big"), _i == 0 ? ":1000000" : ":0");
}
END_TEST

START_TEST(effects_above_64_mib_are_refused)
{
    set_megabytes("68");
    ck_assert_str_eq(end(), "-ERR the script changes too much at once: not executed");
    ck_assert_str_eq(probe_ask(&probe, "DBSIZE"), ":0");
}
END_TEST

static const struct store_command *node_find_cb(void *ctx, const struct iovec *argv, unsigned argc, bool *is_allowed)
{
    static const struct store_command row = {.name = "pubsub", .arity = -2};
    (void)ctx, (void)argv, (void)argc;
    *is_allowed = true;
    return &row;
}

static void node_called_cb(void *ctx, const struct store_script_call *call, struct reply_record *reply)
{
    (void)ctx, (void)call;
    if (reply->len == 0) {
        reply->reply.ops->integer(&reply->reply, 0);
    }
}

START_TEST(each_call_that_the_node_answers_may_pause)
{
    static const struct store_script_node node = {.find = node_find_cb, .called = node_called_cb};
    use_host(&(struct store_script_host){.ask = ask_cb, .node = &node});
    (void)eval("return 1");
    n_asked = 0;
    ck_assert_str_eq(eval(_i == 0 ? "for i = 1, 50 do redis.call('PUBSUB', 'CHANNELS') end return 1"
                                  : "for i = 1, 50 do redis.call('PUBLISH', 'c', 'm') end return 1"),
                     ":1");
    ck_assert_uint_ge(n_asked, 50);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("script pauses");
    TCase *tcase = tcase_create("all");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, the_copy_of_large_effects_pauses_and_can_be_ended, 0, 2);
    tcase_add_test(tcase, effects_above_64_mib_are_refused);
    tcase_add_loop_test(tcase, each_call_that_the_node_answers_may_pause, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
