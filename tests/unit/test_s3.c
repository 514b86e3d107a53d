/* Object storage: names, their URLs, and answers in XML. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/s3/name.h"
#include "cmd/lockstep/s3/page.h"
#include "cmd/lockstep/s3/xml.h"
#include "tests/unit/suite.h"

START_TEST(names_have_a_bucket_and_a_key)
{
    static const struct {
        const char *text, *bucket, *key; /* NULL: refused */
    } rows[] = {
        {"s3://bucket/a", "bucket", "a"},    {"s3://my.bucket-1/a/b c", "my.bucket-1", "a/b c"},
        {"s3://bucket", NULL, NULL},         {"s3://bucket/", NULL, NULL},
        {"s3://bucket/folder/", NULL, NULL}, {"s3:///a", NULL, NULL},
        {"s3://ab/a", NULL, NULL},           {"s3://buck?t/a", NULL, NULL},
        {"s3://buck@host/a", NULL, NULL},    {"bucket/a", NULL, NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct s3_name name;
        ck_assert_msg(s3_name_parse(rows[i].text, &name) == (rows[i].bucket != NULL), "%s", rows[i].text);
        if (rows[i].bucket != NULL) {
            ck_assert_str_eq(name.bucket, rows[i].bucket);
            ck_assert_str_eq(name.key, rows[i].key);
        }
    }
    char text[S3_KEY_MAX + 32] = "s3://bucket/";
    struct s3_name name;
    memset(text + 12, 'k', S3_KEY_MAX);
    ck_assert(s3_name_parse(text, &name));
    text[12 + S3_KEY_MAX] = 'k';
    ck_assert(!s3_name_parse(text, &name));
}
END_TEST

START_TEST(urls_are_those_that_the_storage_signs)
{
    const struct s3_name plain = {"bucket", "a b/\xc3\xb6+&=%~"}, dots = {"my.bucket", "a"};
    char url[S3_URL_MAX];
    ck_assert(s3_url(&plain, NULL, "eu-central-1", "", url));
    ck_assert_str_eq(url, "https://bucket.s3.eu-central-1.amazonaws.com/a%20b/%C3%B6%2B%26%3D%25~");
    ck_assert(s3_url(&dots, NULL, "us-east-1", "uploads=", url));
    ck_assert_str_eq(url, "https://s3.us-east-1.amazonaws.com/my.bucket/a?uploads=");
    ck_assert(s3_url(&dots, "http://127.0.0.1:9000/", "x", "", url));
    ck_assert_str_eq(url, "http://127.0.0.1:9000/my.bucket/a");
}
END_TEST

START_TEST(each_partition_has_its_domain)
{
    static const char *const regions[][2] = {
        {"eu-west-1", "amazonaws.com"},       {"us-gov-west-1", "amazonaws.com"},
        {"cn-north-1", "amazonaws.com.cn"},   {"cn-northwest-1", "amazonaws.com.cn"},
        {"eusc-de-east-1", "amazonaws.eu"},   {"us-iso-east-1", "c2s.ic.gov"},
        {"us-isob-east-1", "sc2s.sgov.gov"},  {"eu-isoe-west-1", "cloud.adc-e.uk"},
        {"us-isof-south-1", "csp.hci.ic.gov"}};
    const struct s3_name plain = {"bucket", "a"}, dots = {"my.bucket", "a"};
    char urls[3][S3_URL_MAX], wanted[3][100];
    for (size_t i = 0; i < sizeof regions / sizeof regions[0]; i++) {
        const char *region = regions[i][0], *domain = regions[i][1];
        ck_assert(s3_url(&plain, NULL, region, "", urls[0]) && s3_url(&dots, NULL, region, "", urls[1]));
        s3_sts_url(NULL, region, urls[2]);
        (void)snprintf(wanted[0], sizeof wanted[0], "https://bucket.s3.%s.%s/a", region, domain);
        (void)snprintf(wanted[1], sizeof wanted[1], "https://s3.%s.%s/my.bucket/a", region, domain);
        (void)snprintf(wanted[2], sizeof wanted[2], "https://sts.%s.%s/", region, domain);
        for (size_t j = 0; j < 3; j++) {
            ck_assert_str_eq(urls[j], wanted[j]);
        }
    }
}
END_TEST

START_TEST(texts_are_found_in_xml)
{
    static const char xml[] = " \n<?xml version='1.0'?><s:Error xmlns:s='urn:s'><!-- <Code>no</Code> -->"
                              "<s:Code >No&lt;&#x53;uch<![CDATA[>]]></s:Code></s:Error>";
    char text[16];
    ck_assert(s3_xml_find(xml, strlen(xml), "/Error/Code", text, sizeof text));
    ck_assert_str_eq(text, "No<Such>");
    ck_assert(!s3_xml_find(xml, strlen(xml) - 1, "/Error/Code", text, sizeof text));
    ck_assert_str_eq(text, "");
    ck_assert(!s3_xml_find(xml, strlen(xml), "/Message", text, sizeof text));
    ck_assert(!s3_xml_find(xml, strlen(xml), "/Error/Code", text, 8)); /* too long */
}
END_TEST

#define PAGE(content) "<ListBucketResult>" content "</ListBucketResult>"

static void object_cb(void *seen, const char *name, const char *etag)
{
    (void)snprintf(strchr(seen, '\0'), 16, "%s=%s ", name, etag);
}

START_TEST(a_page_is_whole_or_rejected)
{
    static const char xml[] =
        PAGE("<Prefix>p/</Prefix><Contents><Key>p/</Key></Contents>"
             "<Contents><Key>p/a</Key></Contents><Contents><ETag>e</ETag><Key>p/b</Key></Contents>"
             "<CommonPrefixes><Prefix>p/c/</Prefix></CommonPrefixes>"
             "<NextContinuationToken>t</NextContinuationToken>");
    static const char *const bad[] = {"<html/>",
                                      "<ListBucketResults/>",
                                      "<Error><Code>InternalError</Code></Error>",
                                      "<!DOCTYPE ListBucketResult>" PAGE(""),
                                      PAGE("") PAGE(""),
                                      PAGE("<IsTruncated>true</IsTruncated>"),
                                      PAGE("<IsTruncated>1</IsTruncated><NextContinuationToken/>"),
                                      PAGE("<Contents/>"),
                                      PAGE("<Error/>"),
                                      PAGE("<Contents><Key>q/a</Key></Contents>"),
                                      PAGE("<Contents><Key>p/a</Key><Key>p/b</Key></Contents>")};
    char seen[128] = "";
    struct s3_page page = {.prefix = "p/", .each = object_cb, .ctx = seen};
    ck_assert(s3_page_parse(&page, xml, strlen(xml)));
    ck_assert_str_eq(seen, "a= b=e c= ");
    ck_assert_str_eq(page.next, "t");
    page.each = NULL;
    for (size_t len = 0; len < strlen(xml); len++) {
        ck_assert(!s3_page_parse(&page, xml, len));
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        ck_assert_msg(!s3_page_parse(&page, bad[i], strlen(bad[i])), "%s", bad[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("s3");
    TCase *tests = tcase_create("s3");
    tcase_add_test(tests, names_have_a_bucket_and_a_key);
    tcase_add_test(tests, urls_are_those_that_the_storage_signs);
    tcase_add_test(tests, each_partition_has_its_domain);
    tcase_add_test(tests, texts_are_found_in_xml);
    tcase_add_test(tests, a_page_is_whole_or_rejected);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
