/* The texts of scripts and libraries: what there is, what is kept, and that it survives. */
#include "base/levels.h"
#include "store/script/texts.h"

#include "store/snapshot.h"
#include "tests/unit/script_probe.h"
#include "tests/unit/suite.h"

static void write_cb(void *ctx, const void *data, size_t len)
{
    ck_assert_uint_eq(fwrite(data, 1, len, ctx), len);
}

#define RETURN_7 "59b6ab2fbe0ee4b25733de0f62e6cda4899ef8e9"

START_TEST(texts_are_content)
{
    const uint64_t digest = store_digest(probe.store);
    ck_assert_str_eq(ASK("EVALSHA", RETURN_7, "0"), "-NOSCRIPT No matching script. Please use EVAL.");
    ck_assert_str_eq(ASK("SCRIPT", "LOAD", "return 7"), "$" RETURN_7);
    ck_assert_uint_ne(store_digest(probe.store), digest);
    store_scripts_free(scripts); /* another node leads */
    scripts = store_scripts_new(probe.store, &(struct store_script_host){.ask = ask_cb});
    ck_assert_str_eq(ASK("EVALSHA", RETURN_7, "0"), ":7");
    ck_assert_str_eq(ASK("SCRIPT", "EXISTS", RETURN_7, "x"), "*2 :1 :0");
    ck_assert_str_eq(ASK("SCRIPT", "FLUSH"), "+OK");
    ck_assert_str_eq(ASK("SCRIPT", "EXISTS", RETURN_7), "*1 :0");
}
END_TEST

#define LIBRARY                                                                                                        \
    "#!lua name=lib\nlocal n = 0 redis.register_function('Next', function(keys, args) n = n + 1 "                      \
    "return redis.call('INCR', keys[1]) + n * 10 end) "                                                                \
    "redis.register_function{function_name = 'ro', callback = function() return redis.call('SET', 'a', 1) end, "       \
    "flags = {'no-writes'}}"

/* The store comes back from its snapshot. */
static void expect_snapshot_loads(void)
{
    char *stream = NULL;
    size_t len = 0;
    FILE *file = open_memstream(&stream, &len);
    struct store_snapshot *snapshot = store_snapshot_begin(probe.store, 1 << 20);
    while (store_snapshot_step(snapshot, 1000, write_cb, file) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    ck_assert_int_eq(fclose(file), 0);
    struct store *loaded = store_new(&(struct store_config){.hash_seed = 42});
    struct store_loader *loader = store_loader_new(loaded, len);
    for (size_t at = 0; at < len; at += 777) {
        ck_assert_int_eq(store_loader_feed(loader, stream + at, len - at < 777 ? len - at : 777), STORE_OK);
    }
    ck_assert_int_eq(store_loader_finish(loader), STORE_OK);
    ck_assert_uint_eq(store_digest(loaded), store_digest(probe.store));
    store_loader_free(loader);
    store_free(loaded);
    free(stream);
}

/* A text of several pieces, one whose last piece is empty, and an empty one. */
START_TEST(snapshots_hold_texts)
{
    static const size_t lens[] = {0, 10, 3584, 10000, 7168};
    char *text = malloc(10001);
    for (size_t i = 0; i < sizeof lens / sizeof lens[0]; i++) {
        memset(text, ' ', lens[i]);
        text[lens[i]] = '\0';
        (void)ASK("SCRIPT", "LOAD", text);
    }
    free(text);
    expect_snapshot_loads();
}
END_TEST

static void evaluate(unsigned n)
{
    char script[64];
    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(script, sizeof script, "return 'number %u'", i);
        (void)ASK("EVAL", script, "0");
    }
}

START_TEST(a_text_that_is_used_is_kept)
{
    char script[64];
    probe.level = _i == 2 ? LEVEL_SCRIPT_USE - 1 : LEVEL_SCRIPT_USE;
    (void)ASK("EVAL", "return 7", "0");
    for (unsigned i = 0; i < SCRIPT_EVALUATED_MAX + 50; i++) {
        (void)snprintf(script, sizeof script, "return 'number %u'", i);
        (void)ASK("EVAL", script, "0");
        if (i == 400) {
            ck_assert_str_eq(_i == 0 ? ASK("EVAL", "return 7", "0") : ASK("EVALSHA", RETURN_7, "0"), ":7");
            const uint64_t revision = store_revision(probe.store);
            ck_assert_str_eq(ASK("EVALSHA", RETURN_7, "0"), ":7");
            ck_assert_uint_eq(store_revision(probe.store), revision); /* not every use is logged */
        }
    }
    ck_assert_str_eq(ASK("SCRIPT", "EXISTS", RETURN_7), _i == 2 ? "*1 :0" : "*1 :1");
    expect_snapshot_loads();
}
END_TEST

/* The loaded one comes last, behind as many of EVAL as are kept. */
START_TEST(snapshots_hold_all_texts)
{
    evaluate(SCRIPT_EVALUATED_MAX);
    ck_assert_str_eq(ASK("SCRIPT", "LOAD", "return 418999"), "$fffff7fa43b84aa9c4c9db949fe0495395cd633f");
    (void)ASK("FUNCTION", "LOAD", LIBRARY);
    expect_snapshot_loads();
}
END_TEST

/* About 1 MB. */
static char *long_script(char last)
{
    char *text = malloc(1000001);
    ck_assert_ptr_nonnull(text);
    memset(text, ' ', 1000000);
    text[999999] = last;
    text[1000000] = '\0';
    return text;
}

/* Scripts of SCRIPT LOAD stay until they are flushed, those of EVAL make room. */
START_TEST(texts_that_find_no_room_are_refused)
{
    char *text = long_script('\n');
    (void)ASK("EVAL", text, "0");
    for (unsigned i = 0; i < 16; i++) {
        memset(text, '\n', i + 2);
        ck_assert_int_eq(ASK("SCRIPT", "LOAD", text)[0], '$');
    }
    memset(text, '\n', 100);
    ck_assert_str_eq(ASK("SCRIPT", "LOAD", text), "-" SCRIPT_TEXTS_FULL);
    ck_assert_str_eq(ASK("SCRIPT", "FLUSH"), "+OK");
    ck_assert_int_eq(ASK("SCRIPT", "LOAD", text)[0], '$');
    free(text);
    expect_snapshot_loads();
}
END_TEST

START_TEST(functions_are_called_by_name)
{
    ck_assert_str_eq(ASK("FCALL", "next", "1", "n"), "-ERR Function not found");
    ck_assert_str_eq(ASK("FUNCTION", "LOAD", LIBRARY), "$lib");
    ck_assert_str_eq(ASK("FCALL", "next", "1", "n"), ":11");
    ck_assert_str_eq(ASK("FCALL", "next", "1", "n"), ":22");
    ck_assert_str_eq(ASK("FCALL_RO", "next", "1", "n"),
                     "-ERR Can not execute a script with write flag using *_ro command.");
    ck_assert_ptr_nonnull(strstr(ASK("FCALL", "ro", "0"), "Write commands are not allowed"));
    ck_assert_str_eq(ASK("FUNCTION", "LOAD", LIBRARY), "-ERR Library 'lib' already exists");
    ck_assert_str_eq(ASK("FUNCTION", "DELETE", "lib"), "+OK");
    ck_assert_str_eq(ASK("FCALL", "next", "1", "n"), "-ERR Function not found");
}
END_TEST

START_TEST(functions_register_no_others)
{
    ck_assert_str_eq(ASK("FUNCTION", "LOAD", "#! name=lib\nreturn 1"), "-ERR Engine '' not found");
    ck_assert_str_eq(ASK("FUNCTION", "LOAD",
                         "#!lua name=lib\nlocal kept = redis redis.register_function('f', function() "
                         "kept.register_function('g', function() return 1 end) end)"),
                     "$lib");
    ck_assert_ptr_nonnull(strstr(ASK("FUNCTION", "LOAD", "#!lua name=bad\nerror('no')"), "registering functions"));
    ck_assert_ptr_nonnull(strstr(ASK("FCALL", "f", "0"), "can only be called on FUNCTION LOAD command"));
    ck_assert_str_eq(ASK("FCALL", "g", "0"), "-ERR Function not found");
}
END_TEST

/* The interpreter is made anew after each call then. */
START_TEST(a_library_may_hold_much)
{
    ck_assert_str_eq(ASK("FUNCTION", "LOAD",
                         "#!lua name=much\nlocal t = {} for i = 1, 70 do t[i] = ('x'):rep(1000000) .. i end "
                         "redis.register_function('much', function() return #t end)"),
                     "$much");
    ck_assert_str_eq(ASK("FCALL", "much", "0"), ":70");
    ck_assert_str_eq(ASK("FCALL", "much", "0"), ":70");
}
END_TEST

/* Libraries survive what scripts don't, and the other way round; both are in one batch here. */
START_TEST(libraries_change_within_a_batch)
{
    begin();
    (void)RUN("EVAL", "return 7", "0");
    (void)RUN("FUNCTION", "LOAD", LIBRARY);
    (void)RUN("SCRIPT", "FLUSH");
    (void)RUN("FCALL", "next", "1", "n");
    (void)RUN("FUNCTION", "FLUSH");
    (void)RUN("EVALSHA", RETURN_7, "0");
    (void)RUN("FCALL", "next", "1", "n");
    ck_assert_str_eq(end(), ":7 $lib +OK :11 +OK -NOSCRIPT No matching script. Please use EVAL. "
                            "-ERR Function not found");
}
END_TEST

/* As redis-server 7.0 writes it, compressed; one name in it is taken, so nothing of it is restored. */
static const char dump[] = "\xf5\xc3@T@}\x1f#!lua name=one\nredis.register_fu\x0cnction('f1', \xe0\x00\x0e\x14) "
                           "return 'a long stri \x06\xe0 \r\x05' end)\n\x00g>\xb4\xd2uVS\x81";

START_TEST(dumps_of_redis_are_restored)
{
    struct iovec argv[] = {{"FUNCTION", 8}, {"RESTORE", 7}, {(void *)(uintptr_t)dump, sizeof dump - 1}};
    const struct store_request request = {.command = store_command_find("function", 8), .argv = argv, .argc = 3};
    begin();
    ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
    (void)RUN("FCALL", "f1", "0");
    ck_assert_str_eq(end(), "+OK $a long string a long string a long string a long string");
    begin();
    ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), "-ERR Library one already exists");
}
END_TEST

/* Nothing of it is restored, and the rest of the transaction takes effect. */
START_TEST(a_refused_restore_undoes_nothing_else)
{
    struct iovec restore[] = {{"FUNCTION", 8}, {"RESTORE", 7}, {(void *)(uintptr_t)dump, sizeof dump - 1}};
    struct iovec set_a[] = {{"SET", 3}, {"a", 1}, {"1", 1}}, set_b[] = {{"SET", 3}, {"b", 1}, {"2", 1}};
    const struct store_queued commands[] = {{set_a, 3, 0}, {restore, 3, 0}, {restore, 3, 0}, {set_b, 3, 0}};
    const struct store_request request = {.commands = commands, .n_commands = 4};
    begin();
    ck_assert_int_eq(store_speculation_run(scripts, &request, &effects, &replies), STORE_SPECULATION_ANSWERED);
    ck_assert_str_eq(end(), "*4 +OK +OK -ERR Library one already exists +OK");
    ck_assert_str_eq(probe_ask(&probe, "MGET a b"), "*2 $1 $2");
    ck_assert_str_eq(ASK("FCALL", "f1", "0"), "$a long string a long string a long string a long string");
}
END_TEST

START_TEST(the_newest_texts_of_eval_are_kept)
{
    ck_assert_str_eq(ASK("SCRIPT", "LOAD", "return 'loaded'"), "$b534286061d4b9e4026607613b95c06c06015ae8");
    ck_assert_str_eq(ASK("EVAL", "return 7", "0"), ":7");
    evaluate(SCRIPT_EVALUATED_MAX - 1);
    ck_assert_str_eq(ASK("SCRIPT", "EXISTS", RETURN_7), "*1 :1"); /* which is no use of it */
    (void)ASK("EVAL", "return 8", "0");
    ck_assert_str_eq(ASK("SCRIPT", "EXISTS", RETURN_7, "b534286061d4b9e4026607613b95c06c06015ae8"), "*2 :0 :1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("script texts");
    TCase *tc = tcase_create("script texts");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, snapshots_hold_texts);
    tcase_add_test(tc, snapshots_hold_all_texts);
    tcase_add_loop_test(tc, a_text_that_is_used_is_kept, 0, 3);
    tcase_add_test(tc, texts_that_find_no_room_are_refused);
    tcase_add_test(tc, a_refused_restore_undoes_nothing_else);
    tcase_add_test(tc, functions_are_called_by_name);
    tcase_add_test(tc, functions_register_no_others);
    tcase_add_test(tc, a_library_may_hold_much);
    tcase_add_test(tc, libraries_change_within_a_batch);
    tcase_add_test(tc, dumps_of_redis_are_restored);
    tcase_add_test(tc, texts_are_content);
    tcase_add_test(tc, the_newest_texts_of_eval_are_kept);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
