/* The operator `=~` of JSONPath. */
#include <regex.h>

#include "base/levels.h"
#include "store/arg.h"
#include "tests/unit/store_probe.h"

#define YES "$[1]"
#define NO "$[]"
#define INVALID "-ERR the regular expression is invalid"

/* Both strings are in the notation of JSON. */
static void expect(struct probe *probe, const char *pattern, const char *text, const char *wanted)
{
    char *document;

    ck_assert_int_gt(asprintf(&document, "[{\"p\":\"%s\",\"t\":\"%s\",\"n\":1}]", pattern, text), 0);
    ck_assert_str_eq(
        probe_execute(probe, (struct iovec[]){arg_of("JSON.SET"), arg_of("k"), arg_of("$"), arg_of(document)}, 4),
        "+OK");
    const char *reply = probe_script(probe, "JSON.GET k $[?@.t=~@.p].n");
    ck_assert_msg(strncmp(reply, wanted, strlen(wanted)) == 0, "%s in %.40s: got <%s>", pattern, text, reply);
    free(document);
}

static const char *const rows[][3] = {
    {"", "", YES},
    {"(?i)al", "ALloy", YES},
    {"(?i:a)l", "AL", NO},
    {"(?i)[^a]", "A", NO},
    {"^.[ä-ü]$", "€ö", YES},
    {"a.b", "a\\nb", NO},
    {"^\\\\d+?\\\\s[\\\\D-]\\\\.\\\"$", "12\\tx.\\\"", YES},
    {"\\\\btea\\\\b", "a tea.", YES},
    {"\\\\btea", "steam", NO},
    {"^[]a-]+$", "]-", YES},
    {"\\\\w", "ä", "-ERR \\w and \\b"},
    {"(?i)ä", "", INVALID},
    {"(?=a)", "", INVALID},
    {"(a)\\\\1", "", INVALID},
    {"[[:alpha:]]", "", INVALID},
    {"[a&&b]", "", INVALID},
    {"[a", "", INVALID},
    {"(a", "", INVALID},
    {"a)", "", INVALID},
    {"a{2,1}", "", INVALID},
    {"a{99}{99}", "", INVALID},
};

START_TEST(pattern_has_its_result)
{
    struct probe probe;

    probe_init(&probe);
    expect(&probe, rows[_i][0], rows[_i][1], rows[_i][2]);
    probe_fini(&probe);
}
END_TEST

static void write_pattern(char *to, unsigned *seed)
{
    static const char *const atoms[] = {"a", "b", ".", "[^a]"}, *const counts[] = {"",  "",    "",      "*",   "+",
                                                                                   "?", "{2}", "{0,2}", "{2,}"};

    to = stpcpy(to, rand_r(seed) % 4 != 0 ? "^" : "");
    for (int i = 0, depth = 0; i < 7 || depth > 0; i++) {
        const int choice = i < 7 ? rand_r(seed) % 6 : 0;
        const bool closes = choice == 0 && depth > 0, opens = choice == 1 && depth < 2;
        depth += opens - closes;
        if (opens || choice == 2) {
            to = stpcpy(to, opens ? "(" : "|");
        } else {
            to = stpcpy(to, closes ? ")" : atoms[rand_r(seed) % 4]);
            to = stpcpy(to, counts[rand_r(seed) % 9]);
        }
    }
    (void)stpcpy(to, rand_r(seed) % 4 != 0 ? "$" : "");
}

START_TEST(random_patterns_agree_with_posix)
{
    unsigned seed = 1, n_matches = 0;
    struct probe probe;
    char pattern[128];
    regex_t model;

    probe_init(&probe);
    for (unsigned i = 0; i < 5000; i++) {
        char text[8] = "";
        for (int at = rand_r(&seed) % 8; at-- > 0;) {
            text[at] = "abc"[rand_r(&seed) % 3];
        }
        write_pattern(pattern, &seed);
        ck_assert_int_eq(regcomp(&model, pattern, REG_EXTENDED | REG_NOSUB), 0);
        const bool matches = regexec(&model, text, 0, NULL, 0) == 0;
        expect(&probe, pattern, text, matches ? YES : NO);
        n_matches += matches;
        regfree(&model);
    }
    ck_assert(n_matches > 1000 && n_matches < 4000);
    probe_fini(&probe);
}
END_TEST

START_TEST(work_is_linear_and_bounded)
{
    static char text[500000];
    struct probe probe;

    probe_init(&probe);
    memset(text, 'a', sizeof text - 1);
    expect(&probe, "(a*)*b", text, NO);
    expect(&probe, "a{500}b", text, "-ERR the path visits too many values");
    probe_fini(&probe);
}
END_TEST

START_TEST(writes_need_the_feature_level)
{
    static const char deletion[] = "JSON.DEL k $[?@=~\"^t\"]",
                      creation[] = "FT.CREATE i ON JSON SCHEMA $[?@=~\"e\"] AS t TAG";
    struct probe probe;

    probe_init(&probe);
    probe.level = LEVEL_DOCUMENTS;
    probe_script(&probe, "JSON.SET k $ [\"tea\",true,\"mate\",\"milk\"]");
    ck_assert_str_eq(probe_script(&probe, deletion),
                     "-ERR invalid JSONPath at byte 6: regular expressions are not supported");
    ck_assert_str_eq(probe_script(&probe, creation), "-ERR invalid JSONPath `$[?@=~\"e\"]`");
    probe.level = STORE_LEVEL_MAX;
    ck_assert_str_eq(probe_script(&probe, deletion), ":1");
    probe_script(&probe, creation);
    ck_assert_str_eq(probe_script(&probe, "FT.TAGVALS i t"), "~1 $mate");
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("json_regex");
    TCase *tcase = tcase_create("json_regex");
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, pattern_has_its_result, 0, (int)(sizeof rows / sizeof *rows));
    tcase_add_test(tcase, random_patterns_agree_with_posix);
    tcase_add_test(tcase, work_is_linear_and_bounded);
    tcase_add_test(tcase, writes_need_the_feature_level);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
