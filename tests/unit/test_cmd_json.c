/* The commands on JSON documents: their replies, their limits, and the texts that they accept. */
#include "store/value/json/splitter.h"
#include "tests/unit/golden.h"
#include "tests/unit/store_probe.h"

#define DOC "JSON.SET k $ {\"n\":1,\"s\":\"é\\\"\",\"t\":true,\"a\":[1,2,3],\"o\":{\"n\":2.5,\"a\":[]}}; "

static const struct probe_row rows[] = {
    /* Setting and getting. */
    {DOC "TYPE k", "+ReJSON-RL"},
    {"JSON.GET k", "_"},
    {DOC "JSON.GET k o", "${\"n\":2.5,\"a\":[]}"},
    {DOC "JSON.GET k $..n", "$[1,2.5]"},
    {DOC "JSON.GET k .x", "-ERR Path does not exist"},
    {DOC "JSON.GET k n t n", "${\"n\":1,\"t\":true}"},
    {DOC "JSON.GET k n $[\"x\"]", "${\"n\":[1],\"$[\\\"x\\\"]\":[]}"},
    {DOC "JSON.GET k INDENT - NEWLINE | SPACE _ o", "${|-\"n\":_2.5,|-\"a\":_[]|}"},
    {DOC "JSON.GET k FORMAT EXPAND $.o $.x", "*2 *1 %2 $n ,2.5 $a *0 *0"},
    {DOC "JSON.GET k FORMAT EXPAND1 $.o.*", "*1 *2 ,2.5 $[]"},
    {DOC "SET s 1; JSON.MGET k s none $.n", "*3 $[1] _ _"},
    {DOC "JSON.SET k $.o.x 1; JSON.GET k o", "${\"n\":2.5,\"a\":[],\"x\":1}"},
    {DOC "JSON.SET k $.x.y 1", "_"},
    {DOC "JSON.SET k $.n 2 NX", "_"},
    {DOC "JSON.SET k $ 2 NX", "_"},
    {DOC "JSON.SET k $.x 2 XX", "_"},
    {DOC "JSON.SET k $.n 2 NX XX", "-ERR syntax error"},
    {DOC "JSON.SET k $.a[3] 2", "-ERR array index out of range"},
    {DOC "JSON.SET k $..x 2", "-ERR wrong static path"},
    {DOC "JSON.SET k $..* 0; JSON.GET k", "${\"n\":0,\"s\":0,\"t\":0,\"a\":0,\"o\":0}"},
    {DOC "EXPIRE k 50; JSON.SET k $.n 2; JSON.SET k $ 1; TTL k", ":50"},
    {"JSON.SET k $.a 1", "-ERR new objects must be created at the root"},
    {"SET k 1; JSON.SET k $ 1", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {DOC
     "JSON.MERGE k $ {\"n\":null,\"s\":null,\"a\":{\"x\":null},\"o\":{\"a\":null,\"z\":[null],\"b\":1}}; JSON.GET k",
     "${\"t\":true,\"a\":{},\"o\":{\"n\":2.5,\"z\":[null],\"b\":1}}"},
    {"JSON.SET k $ {\"a\":{\"a\":{}}}; JSON.MERGE k $..a {\"a\":{\"x\":1},\"x\":2}; JSON.GET k $.a.a.x", "$[2]"},
    {"JSON.MSET k $ {} j $ 1 k $.a [0] k $.a[0] 2; JSON.MGET k j .", "*2 ${\"a\":[2]} $1"},
    {DOC "JSON.MSET j $ 1 k $.a [] k $.a[0] 2; JSON.MGET k j a", "*2 $[1,2,3] _"},
    {"JSON.MSET k $ 1 j", "-ERR wrong number of arguments for 'json.mset' command"},
    /* Removing. */
    {DOC "JSON.DEL k; EXISTS k", ":0"},
    {DOC "JSON.DEL k $..*", ":5"},
    {DOC "JSON.FORGET k $.a[0,2,0]; JSON.GET k a", "$[2]"},
    {DOC "JSON.CLEAR k $.*; JSON.GET k", "${\"n\":0,\"s\":\"é\\\"\",\"t\":true,\"a\":[],\"o\":{}}"},
    /* Scalars. */
    {DOC "JSON.TYPE k $.*", "*5 $integer $string $boolean $array $object"},
    {DOC "JSON.NUMINCRBY k $.o.* 0.5", "$[3.0,null]"},
    {DOC "JSON.NUMMULTBY k n -7", "$-7"},
    {DOC "JSON.NUMINCRBY k n 9223372036854775807", "-ERR numeric overflow"},
    {DOC "JSON.NUMMULTBY k $..n 1e308; JSON.GET k $..n", "$[1,2.5]"},
    {DOC "JSON.NUMINCRBY k n \"1\"", "-ERR bad input number"},
    {DOC "JSON.NUMPOWBY k $.a[*] 3", "$[1,8,27]"},
    {DOC "JSON.NUMPOWBY k a[1] 0.5", "$1.4142135623730951"},
    {DOC "JSON.NUMPOWBY k a[1] -2", "$0.25"},
    {DOC "JSON.NUMPOWBY k a[1] 1e300", "-ERR result is not a number"},
    {DOC "JSON.TOGGLE k t", "$false"},
    {DOC "JSON.TOGGLE k $['t','n']", "*2 :0 _"},
    {DOC "JSON.STRLEN k s", ":3"},
    {DOC "JSON.STRAPPEND k s \",]\"; JSON.RESP k s", "$é\",]"},
    {"JSON.SET k $ \"a\"; JSON.STRAPPEND k \"\\n\"", ":2"},
    /* Arrays and objects. */
    {DOC "JSON.ARRAPPEND k $..a 4 []", "*2 :5 :2"},
    {DOC "JSON.ARRINSERT k a -1 8 9; JSON.GET k a", "$[1,2,8,9,3]"},
    {DOC "JSON.ARRINSERT k $..a 1 0; JSON.GET k $..a", "$[[1,2,3],[]]"},
    {DOC "JSON.ARRPOP k $..a", "*2 $3 _"},
    {DOC "JSON.ARRPOP k a -99", "$1"},
    {DOC "JSON.ARRPOP k FORMAT EXPAND $.a 99", "*1 :3"},
    {DOC "JSON.ARRTRIM k a 1 1; JSON.GET k a", "$[2]"},
    {DOC "JSON.ARRTRIM k a 3 9; JSON.GET k a", "$[]"},
    {DOC "JSON.ARRINDEX k $..a 3", "*2 :2 :-1"},
    {DOC "JSON.ARRINDEX k a 3 0 -1", ":-1"},
    {DOC "JSON.ARRINDEX k a 3.0", ":-1"},
    {"JSON.SET k $ [{\"a\":[1],\"b\":3},{\"a\":[1],\"b\":2}]; JSON.ARRINDEX k . {\"b\":2,\"a\":[1]}", ":1"},
    {DOC "JSON.ARRLEN k n", "-ERR Path does not exist or not an array"},
    {"JSON.ARRLEN k", "_"},
    {"JSON.ARRLEN k $", "-ERR could not perform this operation on a key that doesn't exist"},
    {DOC "JSON.OBJKEYS k $['o','a']", "*2 *2 $n $a _"},
    {DOC "JSON.OBJLEN k", ":5"},
    {DOC "JSON.RESP k o", "*5 +{ $n ,2.5 $a *1 +["},
    {DOC "JSON.DEBUG MEMORY k a", ":7"},
    /* Paths. */
    {DOC "JSON.GET k $.a[::-2]", "$[3,1]"},
    {DOC "JSON.GET k $.a[-2:,0,-4]", "$[2,3,1]"},
    {DOC "JSON.GET k $.a[?@==1.0||@>$.o.n&&!(@==2)]", "$[1,3]"},
    {DOC "JSON.GET k $[?length(@)==2]", "$[\"é\\\"\",{\"n\":2.5,\"a\":[]}]"},
    {DOC "JSON.GET k $[?count(@[?@>1])==2]", "$[[1,2,3]]"},
    {DOC "JSON.GET k $[?value(@..n)>2].a", "$[[]]"},
    {DOC "JSON.GET k $[?@[*]==3]", "$[[1,2,3]]"},
    {DOC "JSON.GET k $[?@<'\\u00e9#']", "$[\"é\\\"\"]"},
    {"JSON.SET k $ {\"$a-1\":{\"é\":2}}; JSON.GET k $a-1.é", "$2"},
    {DOC "JSON.GET k $.a[", "-ERR invalid JSONPath at byte 4: expected a quoted name, an index, a slice, * or ?"},
    {DOC "JSON.GET k $[?match(@,\"a\")]",
     "-ERR invalid JSONPath at byte 9: regular expressions are not supported in functions: use =~"},
    {DOC "JSON.GET k $[?@[0,1].*==3]", "-ERR invalid JSONPath at byte 13: expected a single value"},
    {DOC "JSON.GET k $[?3==@[1:]]", "-ERR invalid JSONPath at byte 11: expected a single value"},
    {DOC "JSON.GET k $[?1]", "-ERR invalid JSONPath at byte 4: a value must be compared with something"},
};

START_TEST(command_replies)
{
    probe_check_row(&rows[_i]);
}
END_TEST

static const struct probe_mutations mutations[] = {
    {DOC "EXISTS k", "JSON.SET k $..n 0", 1},         {DOC "EXISTS k", "JSON.DEL k $.x", 0},
    {DOC "EXISTS k", "JSON.ARRPOP k o.a", 0},         {DOC "EXISTS k", "JSON.MSET k $.n 2 k $.s 3", 2},
    {DOC "EXISTS k", "JSON.MSET k $.n 2 k $.s [", 0},
};

START_TEST(only_changes_are_mutations)
{
    probe_check_mutations(&mutations[_i]);
}
END_TEST

START_TEST(texts_become_those_of_the_golden_file)
{
    FILE *file = golden_open("json-texts.txt");
    char line[256], text[128], canonical[128];
    struct probe probe;
    unsigned n = 0;
    probe_init(&probe);
    while (fgets(line, sizeof line, file) != NULL) {
        if (line[0] != '#' && sscanf(line, "%127s %127s", text, canonical) == 2) {
            (void)snprintf(line, sizeof line, "JSON.SET k $ %s", text);
            const bool is_accepted = probe_ask(&probe, line)[0] == '+';
            ck_assert_str_eq(is_accepted ? probe_ask(&probe, "JSON.GET k") + 1 : "refused", canonical);
            n++;
        }
    }
    ck_assert_uint_gt(n, 20);
    probe_fini(&probe);
    (void)fclose(file);
}
END_TEST

/* The parts at odd positions are repeated `n` times. */
static const char *ask_repeated(struct probe *probe, unsigned n, const char *const parts[5])
{
    static char line[128 * 1024];
    char *at = line;
    for (unsigned i = 0; i < 5 && parts[i] != NULL; i++) {
        for (unsigned times = i % 2 == 1 ? n : 1; times > 0; times--) {
            at = stpcpy(at, parts[i]);
        }
    }
    return probe_ask(probe, line);
}
#define EXPECT(word, n, ...)                                                                                           \
    ck_assert_ptr_nonnull(strstr(ask_repeated(&probe, n, (const char *[5]){__VA_ARGS__}), word))

START_TEST(a_large_object_keeps_one_member_of_each_name)
{
    struct probe probe;
    probe_init(&probe);
    EXPECT("+OK", 100, "JSON.SET k $ {", "\"b\":0,\"a\":1,", "\"b\":2}");
    ck_assert_str_eq(probe_ask(&probe, "JSON.GET k"), "${\"b\":2,\"a\":1}");
    probe_fini(&probe);
}
END_TEST

START_TEST(nesting_is_limited)
{
    struct probe probe;
    probe_init(&probe);
    EXPECT("+OK", 128, "JSON.SET k $ ", "[", "1", "]");
    const uint64_t revision = store_revision(probe.store);
    EXPECT(":1", 0, "JSON.RESP k");
    EXPECT("128 levels", 129, "JSON.SET k $ ", "[", "", "]");
    EXPECT("128 levels", 128, "JSON.SET k $", "[0]", " []");
    EXPECT("128 levels", 0, "JSON.ARRAPPEND k $..* {}");
    EXPECT("$[[[", 32, "JSON.GET k $", "[?@", "", "]");
    EXPECT("nested too deeply", 33, "JSON.DEL k $", "[?@", "", "]");
    EXPECT("nested too deeply", 9999, "JSON.DEL k $[?", "(", "@", ")", "]");
    ck_assert_uint_eq(store_revision(probe.store), revision);
    probe_fini(&probe);
}
END_TEST

START_TEST(multiplication_by_a_path_is_limited)
{
    struct probe probe;
    probe_init(&probe);
    EXPECT("+OK", 2000, "JSON.SET k $ [[0", ",0", "]]");
    EXPECT("+OK", 2000, "JSON.SET j $ [[\"", "x", "\"]]");
    const uint64_t revision = store_revision(probe.store);
    EXPECT("exceed 64 MiB", 40000, "JSON.SET k $[0][*] \"", "x", "\"");
    EXPECT("too many values", 50, "JSON.DEL k $[0", ",0", "][*]");
    EXPECT("too many values", 50, "JSON.STRAPPEND j $[0", ",0", "][0] \"y\"");
    EXPECT("too many values", 50, "JSON.ARRPOP j $[0", ",0", "]");
    ck_assert_uint_eq(store_revision(probe.store), revision);
    probe_fini(&probe);
}
END_TEST

/* --- Long texts --------------------------------------------------------------------------------------------------- */

static const char *const cut_texts[] = {
    "{\"a\":[1,{\"\":2,\"b\":[[],\"],\\\",\"],\"\":3} , 1e2],\"c\":{},\"a\":{\"x\":[4,5],\"x\":6},\"d\":0}",
    "\"aé😀\\\\\\ud83d\\uDE00\\\"\\u0041\\\\\" ",
    "[{},\"first\",{\"name\":\"second\"},[\"third\"]]",
    "[\"ab\\ud83dcdefghi\"]",
    "{\"a\" \"long\"}",
    "[[1,2],[,3]]",
    "[1,,2]",
    "[1,2,]",
    "{\"a\":1,2}",
    "{\"a\",1}",
    "{\"a\":,1}",
    "[1,2},3]",
    "[1,2],3",
    "[[1,2]",
    "[1,\"2,3",
    "[1,1e999,2]"};

START_TEST(a_text_may_be_cut_anywhere)
{
    const size_t len = strlen(cut_texts[_i]);
    struct json_buffer want = {0}, got = {0};
    struct json_parse whole = {0}, cut = {0};
    ck_assert(json_parse(arg_span(cut_texts[_i], len), &want, &whole) == (_i < 3));
    for (cut.chunk_bytes = 1; cut.chunk_bytes < len; cut.chunk_bytes++) {
        got.len = 0;
        if (json_parse(arg_span(cut_texts[_i], len), &got, &cut)) {
            ck_assert_uint_eq(got.len, want.len);
            ck_assert_mem_eq(got.data, want.data, want.len);
        } else {
            ck_assert_uint_eq(cut.error.offset, whole.error.offset);
        }
        ck_assert_int_eq(cut.error.status, whole.error.status);
    }
    json_buffer_fini(&want);
    json_buffer_fini(&got);
}
END_TEST

static bool count_cb(void *n)
{
    ++*(unsigned *)n;
    return true;
}

/* The first text has no end, so the command does nothing but parse. */
START_TEST(parsing_pauses)
{
    static char text[10 * JSON_CHUNK_BYTES] = "[";
    const struct iovec argv[] = {{"JSON.SET", 8}, {"k", 1}, {"$", 1}, {text, sizeof text}};
    struct probe probe;
    unsigned n_pauses = 0;
    for (size_t i = 1; i < sizeof text; i++) {
        text[i] = i % 2 == 1 ? '0' : ',';
    }
    probe_init(&probe);
    store_set_pause(probe.store, &(struct store_pause){.ask = count_cb, .ctx = &n_pauses});
    ck_assert_str_eq(probe_execute(&probe, argv, 4), "-ERR invalid JSON at byte 655360: unexpected end of data");
    ck_assert_uint_ge(n_pauses, 9);
    text[0] = text[sizeof text - 1] = '"';
    n_pauses = 0;
    ck_assert_str_eq(probe_execute(&probe, argv, 4), "+OK");
    ck_assert_uint_ge(n_pauses, 9);
    probe_fini(&probe);
}
END_TEST

START_TEST(only_a_string_value_may_be_of_any_length)
{
    static const char *const around[][2] = {{"{\"a\":\"", "\"}"}, {"{\"", "\":1}"}, {"[0.", "]"}};
    static char text[1100 * 1000];
    struct json_buffer canonical = {0};
    struct json_parse parse = {0};
    memset(text, '1', sizeof text);
    memcpy(text, around[_i][0], strlen(around[_i][0]));
    const char *end = stpcpy(text + sizeof text - 8, around[_i][1]);
    (void)json_parse(arg_span(text, (size_t)(end - text)), &canonical, &parse);
    ck_assert_int_eq(parse.error.status, _i == 0 ? JSON_OK : JSON_LONG_TOKEN);
    json_buffer_fini(&canonical);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_json");
    TCase *tests = tcase_create("cmd_json");
    tcase_add_loop_test(tests, command_replies, 0, sizeof rows / sizeof rows[0]);
    tcase_add_loop_test(tests, only_changes_are_mutations, 0, sizeof mutations / sizeof mutations[0]);
    tcase_add_test(tests, texts_become_those_of_the_golden_file);
    tcase_add_test(tests, a_large_object_keeps_one_member_of_each_name);
    tcase_add_test(tests, nesting_is_limited);
    tcase_add_test(tests, multiplication_by_a_path_is_limited);
    tcase_add_loop_test(tests, a_text_may_be_cut_anywhere, 0, sizeof cut_texts / sizeof cut_texts[0]);
    tcase_add_test(tests, parsing_pauses);
    tcase_add_loop_test(tests, only_a_string_value_may_be_of_any_length, 0, 3);
    tcase_set_timeout(tests, 120);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
