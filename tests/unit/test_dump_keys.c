/* What `lockstep dump --keys` prints of keys. */
#include "cmd/lockstep/files/inspect/dump_keys.h"

#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static struct probe probe;

static void setup(void)
{
    probe_init(&probe);
}

static void teardown(void)
{
    probe_fini(&probe);
}

/* Malloc'd. */
static char *dumped(bool json)
{
    char *text = NULL;
    size_t len = 0;
    FILE *terminal = stdout;
    stdout = open_memstream(&text, &len);
    ck_assert_ptr_nonnull(stdout);
    const bool ok = dump_keys(probe.store, json);
    fclose(stdout);
    stdout = terminal;
    ck_assert(ok);
    return text;
}

START_TEST(a_hash_is_printed_with_its_fields)
{
    (void)probe_ask(&probe, "HSET h a 1 b 2");
    char *text = dumped(false);
    ck_assert_str_eq(text, "\"h\" hash revision 1 \"a\" \"1\" \"b\" \"2\"\n");
    free(text);
    text = dumped(true);
    ck_assert_ptr_nonnull(strstr(text, "[\"a\",\"1\",\"b\",\"2\"]"));
    free(text);
}
END_TEST

START_TEST(a_field_s_deadline_is_not_the_key_s)
{
    (void)probe_ask(&probe, "HSET h a 1");
    (void)probe_ask(&probe, "HPEXPIRE h 1000 FIELDS 1 a");
    char *text = dumped(false);
    ck_assert_ptr_null(strstr(text, "deadline"));
    free(text);
}
END_TEST

START_TEST(a_long_string_is_printed)
{
    (void)probe_ask(&probe, "SETRANGE long 300000 end");
    char *text = dumped(false);
    ck_assert_uint_gt(strlen(text), 300000);
    ck_assert_ptr_nonnull(strstr(text, "end\"\n"));
    free(text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("dump_keys");
    TCase *tcase = tcase_create("dump_keys");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_hash_is_printed_with_its_fields);
    tcase_add_test(tcase, a_field_s_deadline_is_not_the_key_s);
    tcase_add_test(tcase, a_long_string_is_printed);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
