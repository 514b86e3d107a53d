/* FT.CREATE from RediSearch's reply to FT.INFO. */
#include <string.h>

#include "cmd/lockstep/redis/servers/index_info.h"
#include "tests/unit/suite.h"

static const char info[] =
    "+index_name\r\n+i\r\n+index_options\r\n*0\r\n+index_definition\r\n*8\r\n+key_type\r\n+JSON\r\n"
    "+prefixes\r\n*2\r\n+a:\r\n+b:\r\n+filter\r\n+@n>1\r\n+default_score\r\n+1\r\n+attributes\r\n*2\r\n"
    "*11\r\n+identifier\r\n+$.t\r\n+attribute\r\n+SORTABLE\r\n+type\r\n+TAG\r\n+SEPARATOR\r\n+\r\n"
    "+CASESENSITIVE\r\n+SORTABLE\r\n+UNF\r\n*16\r\n+identifier\r\n+$.v\r\n+attribute\r\n+v\r\n+type\r\n"
    "+VECTOR\r\n+algorithm\r\n+HNSW\r\n+data_type\r\n+FLOAT32\r\n+dim\r\n:4\r\n+distance_metric\r\n"
    "+L2\r\n+M\r\n:16\r\n+stopwords_list\r\n*0\r\n";
static struct index_command command;

START_TEST(options_are_kept_even_if_the_cluster_lacks_them)
{
    char text[512] = "", *at = text;
    ck_assert(index_info_read(&command, (struct reply_cursor){info, info + strlen(info)}));
    for (unsigned i = 0; i < command.argc; i++) {
        at = mempcpy(at, command.argv[i].iov_base, command.argv[i].iov_len);
        *at++ = ' ';
    }
    ck_assert_str_eq(text, "FT.CREATE i ON JSON PREFIX 2 a: b: FILTER @n>1 SCORE 1 STOPWORDS 0 SCHEMA "
                           "$.t AS SORTABLE TAG CASESENSITIVE SORTABLE UNF "
                           "$.v AS v VECTOR HNSW 8 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 M 16 ");
}
END_TEST

START_TEST(a_reply_without_fields_is_refused)
{
    ck_assert(!index_info_read(&command, (struct reply_cursor){info, strstr(info, "+attributes")}));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("index_info");
    TCase *tcase = tcase_create("index_info");
    tcase_add_test(tcase, options_are_kept_even_if_the_cluster_lacks_them);
    tcase_add_test(tcase, a_reply_without_fields_is_refused);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
