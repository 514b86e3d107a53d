#include <check.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/sync/mapping.h"
#include "tests/unit/suite.h"

#define COLUMN(name, value, type)                                                                                      \
    {                                                                                                                  \
        request_arg(name), request_arg(value), type                                                                    \
    }
#define TEXT(name, value) COLUMN(name, value, COLUMN_TEXT)
#define NONE(name) COLUMN(name, "", COLUMN_NULL)
#define UNCHANGED(name) COLUMN(name, "", COLUMN_UNCHANGED)
#define ROW(...)                                                                                                       \
    (&(struct row){(struct column[]){__VA_ARGS__}, sizeof((struct column[]){__VA_ARGS__}) / sizeof(struct column)})

static struct sync_settings settings;
static struct sync connector = {.settings = &settings, .lease_key = "state:lease", .position_key = "state:position"};

static struct mapping *open_map(const char *key, enum sync_form form)
{
    settings = (struct sync_settings){.maps = {{"t", key}, {"other", "other:x:{id}"}}, .n_maps = 2, .form = form};
    return mapping_new(&connector, &settings.maps[0]);
}

static void print(FILE *out, const char *before, struct iovec bytes)
{
    (void)fprintf(out, "%s%.*s", before, (int)bytes.iov_len, bytes.iov_base != NULL ? (char *)bytes.iov_base : "");
}

/* The changes as text, or the error. */
static const char *mapped(const char *key, enum sync_form form, const struct row *before, const struct row *after)
{
    static const char *const KINDS[] = {
        [CHANGE_DELETE] = "delete ", [CHANGE_STRING] = "string ", [CHANGE_HASH] = "hash ", [CHANGE_PATCH] = "patch "};
    static char text[500];
    struct mapping *mapping = open_map(key, form);
    struct batch batch = {0};
    FILE *out = fmemopen(text, sizeof text, "w");

    text[0] = '\0';
    connector.skipped = 0;
    ck_assert_ptr_nonnull(mapping);
    const enum sync_status status = mapping_row(mapping, before, after, &batch);
    ck_assert(status == SYNC_OK || (status == SYNC_STOP && batch.n == 0));
    for (const struct change *change = batch.changes; batch.n > 0 && change < batch.changes + batch.n; change++) {
        print(out, KINDS[change->kind], change->key);
        print(out, change->kind == CHANGE_STRING ? " " : "", change->value);
        for (unsigned i = 0; i < change->n_fields; i++) {
            print(out, " ", change->fields[i].name);
            print(out, change->fields[i].value.iov_base != NULL ? "=" : "", change->fields[i].value);
        }
        (void)fputs(";", out);
    }
    (void)fputs(connector.skipped > 0 ? "skipped" : "", out);
    (void)fclose(out);
    batch_fini(&batch);
    mapping_free(mapping);
    return status == SYNC_OK ? text : connector.error;
}

static void assert_has(const char *text, const char *part)
{
    ck_assert_msg(strstr(text, part) != NULL, "%s", text);
}

START_TEST(bad_templates_are_refused)
{
    static const char *const CASES[][2] = {
        {"", "name a column"},         {"user", "name a column"}, {"{id}", "prefix of its own"},
        {"u:{a}{b}", "separator"},     {"u:{id", "{NAME}"},       {"u:{}", "{NAME}"},
        {"u:}{id}", "{NAME}"},         {"u:{a{b}", "{NAME}"},     {"sta{id}", "their state"},
        {"lock{id}", "their state"},   {"other:{id}", "overlap"}, {"other:x:y{id}", "overlap"},
        {"other:x:{id}:z", "overlap"},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        ck_assert_ptr_null(open_map(CASES[i][0], FORM_HASH));
        assert_has(connector.error, CASES[i][1]);
    }
}
END_TEST

START_TEST(a_template_has_columns_braces_and_a_prefix)
{
    struct mapping *mapping = open_map("{{c}}u:{a}:{{{b}}}", FORM_HASH);
    struct batch batch = {0};

    ck_assert_str_eq(mapping_column(mapping, 0), "a");
    ck_assert_str_eq(mapping_column(mapping, 1), "b");
    ck_assert_ptr_null(mapping_column(mapping, 2));
    mapping_clear(mapping, &batch);
    ck_assert(batch.n == 1 && batch.changes[0].kind == CHANGE_CLEAR && batch.changes[0].key.iov_len == 5);
    ck_assert_mem_eq(batch.changes[0].key.iov_base, "{c}u:", 5);
    batch_fini(&batch);
    mapping_free(mapping);
    ck_assert_str_eq(mapped("{{c}}u:{a}:{{{b}}}", FORM_INVALIDATE, NULL, ROW(TEXT("b", "2"), TEXT("a", "1"))),
                     "delete {c}u:1:{2};");
}
END_TEST

START_TEST(two_rows_never_get_one_key)
{
    const struct row *first = ROW(TEXT("a", "x:y"), TEXT("b", "z")), *second = ROW(TEXT("a", "x"), TEXT("b", "y:z"));

    ck_assert_str_eq(mapped("u:{a}:{b}", FORM_HASH, NULL, first), "skipped");
    ck_assert_str_eq(mapped("u:{a}:{b}", FORM_JSON, first, NULL), "skipped");
    ck_assert_str_eq(mapped("u:{a}::{b}", FORM_HASH, NULL, ROW(TEXT("a", "x:"), TEXT("b", "z"))), "skipped");
    ck_assert_str_eq(mapped("u:{a}:{b}", FORM_HASH, NULL, second), "hash u:x:y:z a=x b=y:z;");
    ck_assert_str_eq(mapped("u:{a}:{b}", FORM_INVALIDATE, NULL, first), "delete u:x:y:z;");
}
END_TEST

START_TEST(a_key_needs_its_columns)
{
    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, NULL, ROW(NONE("id"))), "");
    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, ROW(TEXT("id", "1")), ROW(NONE("id"))), "delete u:1;");
    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, ROW(NONE("id")), ROW(TEXT("id", "1"))), "hash u:1 id=1;");
    assert_has(mapped("u:{id}", FORM_HASH, NULL, ROW(TEXT("a", "1"))), "\"id\" is missing");
    assert_has(mapped("u:{id}", FORM_HASH, ROW(TEXT("a", "1")), ROW(TEXT("id", "1"))), "\"id\" is missing");
    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, ROW(TEXT("id", "1")), ROW(UNCHANGED("id"))), "hash u:1 id=1;");
}
END_TEST

START_TEST(null_is_not_the_empty_text)
{
    const struct row *row = ROW(COLUMN("id", "1", COLUMN_JSON), NONE("n"), {request_arg("e"), {0}, COLUMN_TEXT});

    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, NULL, row), "hash u:1 id=1 e=;");
    ck_assert_str_eq(mapped("u:{id}", FORM_JSON, NULL, row), "string u:1 {\"id\":1,\"n\":null,\"e\":\"\"};");
}
END_TEST

START_TEST(json_is_escaped)
{
    ck_assert_str_eq(mapped("u:{id}", FORM_JSON, NULL, ROW(TEXT("id", "1"), TEXT("a\"", "\\x\n\xc3\xa4"))),
                     "string u:1 {\"id\":\"1\",\"a\\\"\":\"\\\\x\\u000a\xc3\xa4\"};");
}
END_TEST

START_TEST(a_new_key_deletes_the_old_one)
{
    const struct row *old = ROW(TEXT("id", "1"));

    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, old, ROW(TEXT("id", "2"))), "delete u:1;hash u:2 id=2;");
    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, old, ROW(TEXT("id", "2"), UNCHANGED("big"))),
                     "delete u:1;delete u:2;skipped");
    ck_assert_str_eq(mapped("u:{id}", FORM_JSON, old, NULL), "delete u:1;");
}
END_TEST

START_TEST(unchanged_columns)
{
    const struct row *row = ROW(TEXT("id", "1"), NONE("n"), UNCHANGED("big"));

    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, NULL, row), "patch u:1 id=1 n;");
    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, ROW(TEXT("id", "1"), NONE("big")), row), "patch u:1 id=1 n;");
    ck_assert_str_eq(mapped("u:{id}", FORM_HASH, ROW(TEXT("id", "1"), TEXT("big", "b")), row), "hash u:1 id=1 big=b;");
    ck_assert_str_eq(mapped("u:{id}", FORM_JSON, NULL, row), "delete u:1;skipped");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sync_mapping");
    TCase *tcase = tcase_create("sync_mapping");
    tcase_add_test(tcase, bad_templates_are_refused);
    tcase_add_test(tcase, a_template_has_columns_braces_and_a_prefix);
    tcase_add_test(tcase, two_rows_never_get_one_key);
    tcase_add_test(tcase, a_key_needs_its_columns);
    tcase_add_test(tcase, null_is_not_the_empty_text);
    tcase_add_test(tcase, json_is_escaped);
    tcase_add_test(tcase, a_new_key_deletes_the_old_one);
    tcase_add_test(tcase, unchanged_columns);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
