/* One region writes to a key that has expired there, while another has extended it (docs/internals/MERGE.md, section
 * Expiry). */
#include "base/levels.h"
#include "tests/unit/sites_fixture.h"

static struct site *const a = &sites.at[0], *const b = &sites.at[1], *const c = &sites.at[2];

#define EXTEND "PEXPIRE u:k 900000"
#define CART "HSET u:k f 1 g 2"
#define FIELDS "HMGET u:k f g h"

/* B creates the key with `before`, and all learn of its deadline. Then B runs `kept`. A runs `late` after that
 * deadline, and `later` after as much time again. */
static const struct row {
    const char *before, *kept, *late, *later, *read, *reply;
} rows[] = {
    {CART, EXTEND, "HSET u:k h 3", EXTEND, FIELDS, "*3 $1 $2 $3"},
    {CART, "PERSIST u:k", "HSET u:k f 5", NULL, FIELDS, "*3 $5 $2 _"},
    {CART, EXTEND, "HSET u:k h 3", "HSET u:k f 5", FIELDS, "*3 $5 $2 $3"},
    {CART, EXTEND "; HDEL u:k f; HSET u:k g 7", "HSET u:k h 3", NULL, FIELDS, "*3 _ $7 $3"},
    {"SADD u:k m n", EXTEND, "SADD u:k o", NULL, "SCARD u:k", ":3"},
    {"ZADD u:k 1.5 m 2 n", EXTEND, "ZINCRBY u:k 1 m", NULL, "ZMSCORE u:k m n", "*2 ,2.5 ,2"},
    {"ZADD u:k GT 9 m", EXTEND, "ZADD u:k 1 n", "ZADD u:k GT 5 m", "ZSCORE u:k m", ",9"},
    /* Counters */
    {"INCRBY u:k 5", EXTEND, "INCR u:k", "INCR u:k", "GET u:k", "$7"},
    {"SET u:k 100", EXTEND, "INCR u:k", NULL, "GET u:k", "$101"},
    {"SET u:k 100; INCRBY u:k 5", EXTEND "; INCRBY u:k 20", "INCR u:k", NULL, "GET u:k", "$126"},
    {"HINCRBY u:k f 5; HINCRBYFLOAT u:k g 0.5", EXTEND "; HINCRBY u:k f 20", "HINCRBY u:k f 1", NULL, FIELDS,
     "*3 $26 $0.5 _"},
    /* Nothing is kept */
    {CART, "PEXPIRE u:k 6000", "HSET u:k h 3", NULL, FIELDS, "*3 _ _ $3"},
    {CART, EXTEND, "DEL u:k; HSET u:k h 3", NULL, FIELDS, "*3 _ _ $3"},
    {CART, EXTEND, "DEL u:k; HSET u:k i 1; PEXPIRE u:k 10", "HSET u:k h 3", FIELDS, "*3 _ _ $3"},
    {CART, EXTEND, "HSET u:k h 3", "DEL u:k", "EXISTS u:k", ":0"},
    {CART, EXTEND, "SADD u:k m", NULL, "SMEMBERS u:k", "*1 $m"},
    {"INCRBY u:k 5", EXTEND, "SET u:k 1", NULL, "GET u:k", "$1"},
    {"INCRBY u:k 5", "DEL u:k; INCR u:k; " EXTEND, "INCRBY u:k 50; PEXPIRE u:k 10", "INCR u:k", "GET u:k", "$2"},
};

enum way { BY_STEPS, BY_COMPARISON, BY_RELAY, WAYS };

static void create(const char *line)
{
    (void)site_ask(b, "%s; PEXPIRE u:k 5000", line);
    sites_settle(&sites);
}

START_TEST(an_extension_keeps_what_nobody_has_deleted)
{
    const struct row *row = &rows[_i / WAYS];
    begin((uint64_t)_i, 3);
    create(row->before);
    (void)site_ask(b, "%s", row->kept);
    pass_ms(7000);
    site_expect(a, ":0", "EXISTS u:k");
    (void)site_ask(a, "%s", row->late);
    pass_ms(7000);
    if (row->later != NULL) {
        (void)site_ask(a, "%s", row->later);
    }
    pass_ms(5);
    if (_i % WAYS == BY_COMPARISON) {
        site_install(b, a);
        site_hear(b, a);
    } else if (_i % WAYS == BY_RELAY) {
        site_hear(c, b);
        site_hear(c, a);
        site_hear(b, c);
    }
    sites_settle(&sites);
    sites_expect(&sites, row->reply, "%s", row->read);
    end();
}
END_TEST

START_TEST(two_regions_that_keep_a_counter_count_it_once_and_later_removals_hold)
{
    begin(1, 3);
    create("HINCRBY u:k f 5; HSET u:k g 2");
    site_expect(b, ":1", EXTEND);
    site_expect(c, ":1", EXTEND);
    pass_ms(7000);
    site_expect(a, ":1", "HINCRBY u:k f 1");
    site_hear(b, a);
    site_hear(c, a);
    sites_settle(&sites);
    site_expect(a, ":1", "HDEL u:k g");
    sites_settle(&sites);
    sites_expect(&sites, "*3 $6 _ _", FIELDS);
    end();
}
END_TEST

START_TEST(a_group_at_an_older_level_keeps_nothing)
{
    begin(1, 2);
    sites.at[_i].dataset.level = LEVEL_MERGE;
    create(CART);
    site_expect(b, ":1", EXTEND);
    pass_ms(7000);
    site_expect(a, ":1", "HSET u:k h 3");
    sites_settle(&sites);
    sites_expect(&sites, "*3 _ _ $3", FIELDS);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("merge expiry");
    TCase *tcase = tcase_create("merge expiry");
    tcase_add_loop_test(tcase, an_extension_keeps_what_nobody_has_deleted, 0, WAYS * COUNT(rows));
    tcase_add_test(tcase, two_regions_that_keep_a_counter_count_it_once_and_later_removals_hold);
    tcase_add_loop_test(tcase, a_group_at_an_older_level_keeps_nothing, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
