/* The rules of merge prefixes (docs/internals/MERGE.md), their refusals, and scripts. */
#include "base/levels.h"
#include "tests/unit/sites_fixture.h"

static struct site *const a = &sites.at[0], *const b = &sites.at[1];

/* --- Rules -------------------------------------------------------------------------------------------------------- */

#define LATE "1700000900000"
#define LATER "1700000990000"

/* All sites have `before`. Then A runs `first`, and B, a little later and without having seen that, `second`. */
static const struct conflict {
    const char *before, *first, *second, *read, *reply;
} conflicts[] = {
    /* Assignments */
    {NULL, "SET u:k a", "SET u:k b", "GET u:k", "$b"},
    {"SET u:k x", "APPEND u:k a", "APPEND u:k b", "GET u:k", "$xb"},
    {NULL, "HSET u:k f a g a", "HSET u:k f b h b", "HMGET u:k f g h", "*3 $b $a $b"},
    {NULL, "ZADD u:k 9 m", "ZADD u:k 2 m", "ZSCORE u:k m", ",2"},
    {NULL, "SET u:k a", "@1 SET u:k b", "GET u:k; @1 GET u:k", "*2 $a $b"},
    /* Increments */
    {"SET u:k 10", "INCRBY u:k 3", "DECR u:k", "GET u:k", "$12"},
    {NULL, "INCRBYFLOAT u:k 0.5", "INCRBY u:k 2", "GET u:k", "$2.5"},
    {"HSET u:k f 10", "HINCRBY u:k f 3", "HINCRBYFLOAT u:k f 0.25", "HGET u:k f", "$13.25"},
    {"ZADD u:k 10 m", "ZINCRBY u:k 3 m", "ZADD u:k INCR 0.5 m", "ZSCORE u:k m", ",13.5"},
    {NULL, "INCRBY u:k 9223372036854775807", "INCRBY u:k 9223372036854775807", "GET u:k", "$18446744073709551614"},
    /* Increment and assignment */
    {"INCRBY u:k 5", "INCRBY u:k 2", "SET u:k 100", "GET u:k", "$102"},
    {"INCRBY u:k 5", "SET u:k 100", "INCRBY u:k 2", "GET u:k", "$102"},
    {"INCRBY u:k 5", "SET u:k text", "INCRBY u:k 2", "GET u:k", "$text"},
    {"HINCRBY u:k f 5", "HINCRBY u:k f 2", "HSET u:k f 100", "HGET u:k f", "$102"},
    {"ZINCRBY u:k 5 m", "ZINCRBY u:k 2 m", "ZADD u:k 100 m", "ZSCORE u:k m", ",102"},
    /* Increment and removal */
    {"INCRBY u:k 5", "INCR u:k", "DEL u:k", "GET u:k", "$1"},
    {"SET u:k 5", "DEL u:k", "INCR u:k", "GET u:k", "$1"},
    {"HINCRBY u:k f 5", "HINCRBY u:k f 1", "HDEL u:k f", "HGET u:k f", "$1"},
    {"ZINCRBY u:k 5 m", "ZINCRBY u:k 1 m", "ZREM u:k m", "ZSCORE u:k m", ",1"},
    {"INCRBY u:k 5", "INCR u:k", "FLUSHALL", "GET u:k", "$1"},
    /* GT and LT */
    {"ZADD u:k 1 m", "ZADD u:k GT 9 m", "ZADD u:k GT 5 m", "ZSCORE u:k m", ",9"},
    {"ZADD u:k 10 m", "ZADD u:k LT 2 m", "ZADD u:k LT 5 m", "ZSCORE u:k m", ",2"},
    {"ZADD u:k 1 m", "ZADD u:k GT 9 m", "ZADD u:k 5 m", "ZSCORE u:k m", ",5"},
    {"ZADD u:k 5 m 1 n", "ZADD u:k GT 2 m", "ZREM u:k m", "ZSCORE u:k m", "_"},
    /* Add and remove */
    {"SADD u:k m n", "SADD u:k m", "SREM u:k m n", "SMEMBERS u:k", "*1 $m"},
    {"HSET u:k f 1 g 1", "HSET u:k f 1", "HDEL u:k f g", "HGETALL u:k", "*1 $f $1"},
    {"ZADD u:k 1 m 2 n", "ZADD u:k 1 m", "ZREMRANGEBYRANK u:k 0 -1", "ZRANGE u:k 0 -1", "*1 $m"},
    {"SADD u:k m n", "SREM u:k m", "SREM u:k n", "EXISTS u:k", ":0"},
    {"SADD r:k m; SADD r:l n", "SMOVE r:k r:l m", "SADD r:k o", "SMEMBERS r:k; SCARD r:l", "*2 *1 $o :2"},
    {"SADD r:k m n o", "SPOP r:k 2", "SADD r:k p", "SCARD r:k", ":2"},
    /* Deadlines */
    {"SET u:k v", "PEXPIREAT u:k " LATER, "PEXPIREAT u:k " LATE, "PEXPIRETIME u:k", ":" LATER},
    {"SET u:k v PXAT " LATE, "PERSIST u:k", "PEXPIREAT u:k " LATER, "PEXPIRETIME u:k", ":-1"},
    {"SET u:k v", "SET u:k w", "PEXPIREAT u:k " LATE, "PEXPIRETIME u:k", ":-1"},
    {NULL, "SADD u:k m", "SADD u:k n; PEXPIREAT u:k " LATE, "PEXPIRETIME u:k", ":-1"},
    {"SADD u:k m", "PEXPIREAT u:k " LATE, "SADD u:k n", "PEXPIRETIME u:k", ":" LATE},
    /* Deletes */
    {"SET u:k v", "DEL u:k", "PEXPIREAT u:k " LATE, "EXISTS u:k", ":0"},
    {"SET u:k v", "SET u:k w", "DEL u:k", "GET u:k", "$w"},
    {"HSET u:k f 1; PEXPIREAT u:k " LATE, "HSET u:k g 2", "DEL u:k", "HGETALL u:k; PEXPIRETIME u:k",
     "*2 *1 $g $2 :" LATE},
    {NULL, "SET d:k v", "DEL d:k", "GET d:k", "$v"},
    {"SET d:k v", "DEL d:k", "SET d:k w", "EXISTS d:k", ":0"},
    {"INCR d:k", "INCR d:k", "DEL d:k", "EXISTS d:k", ":0"},
    {"SADD d:k m", "SREM d:k m", "SADD d:k n", "EXISTS d:k", ":0"},
    {"SADD d:k m n", "SREM d:k m", "SADD d:k m", "SCARD d:k", ":2"},
    {"SET u:k v; @1 SET u:k v", "@1 FLUSHDB", "@1 SET u:l w", "DBSIZE; @1 KEYS *", "*2 :1 *1 $u:l"},
    /* Stored collections */
    {"SADD u:l a; SADD u:m b", "SUNIONSTORE u:k u:l", "COPY u:m u:k REPLACE", "SCARD u:k", ":2"},
    {"SADD d:k a; SADD d:l b", "SUNIONSTORE d:k d:l", "DEL d:k", "SMEMBERS d:k", "*1 $b"},
    /* Types */
    {NULL, "SET u:k v", "HSET u:k f 1", "GET u:k", "$v"},
    {NULL, "HSET u:k f 1", "SADD u:k m", "HGETALL u:k", "*1 $f $1"},
    {NULL, "SADD u:k m", "ZADD u:k 1 n", "SMEMBERS u:k", "*1 $m"},
    {NULL, "ZADD u:k 1 n", "INCR u:k", "GET u:k", "$1"},
    /* Bounded counters */
    {NULL, "INCRBY b:k 5; DECRBY b:k 2", "INCRBY b:k 4", "GET b:k", "$7"},
    {"INCRBY b:k 1", "DEL b:k", "INCRBY b:k 4", "GET b:k", "$4"},
};

static void write_at(struct site *site, const char *line)
{
    const char *reply = site_ask(site, "%s", line);
    ck_assert_msg(reply[0] != '-' && strstr(reply, " -") == NULL, "%s: %s", line, reply);
    pass_ms(5);
}

static void check_conflict(const struct conflict *row, bool compares)
{
    begin(compares, 2);
    if (row->before != NULL) {
        write_at(a, row->before);
        sites_settle(&sites);
    }
    write_at(a, row->first);
    write_at(b, row->second);
    if (compares) {
        site_install(a, b);
        site_install(b, a);
    }
    sites_settle(&sites);
    sites_expect(&sites, row->reply, "%s", row->read);
    ck_assert(world.violated || (sites_comparisons(&sites) > 0) == compares);
    end();
}

START_TEST(steps_merge_by_the_rules)
{
    check_conflict(&conflicts[_i], false);
}
END_TEST

START_TEST(comparisons_merge_by_the_rules)
{
    check_conflict(&conflicts[_i], true);
}
END_TEST

START_TEST(a_clock_ahead_wins_conflicts_but_not_against_later_writes)
{
    begin(1, 2);
    a->skew_ms = INT64_C(365) * 24 * 3600 * 1000;
    write_at(a, "SET u:k ahead");
    write_at(b, "SET u:k concurrent");
    sites_settle(&sites);
    sites_expect(&sites, "$ahead", "GET u:k");
    write_at(b, "SET u:k later");
    sites_settle(&sites);
    sites_expect(&sites, "$later", "GET u:k");
    ck_assert_uint_lt(store_time_ms(b->dataset.store), SITES_START_MS + 60000);
    end();
}
END_TEST

START_TEST(an_expired_key_is_hidden_and_then_purged)
{
    begin(1, 2);
    write_at(a, "HSET u:k f 1; PEXPIRE u:k 2000");
    sites_settle(&sites);
    site_isolate(a);
    sites_run(&sites, 4000);
    sites_expect(&sites, "*2 :0 :0", "EXISTS u:k; DBSIZE");
    ck_assert_uint_eq(site_info(a)->hidden_keys, 1);
    ck_assert_uint_eq(site_info(b)->hidden_keys, 1);
    sites_settle(&sites);
    sites_run(&sites, 3000);
    ck_assert_uint_eq(site_info(a)->hidden_keys, 0);
    ck_assert_uint_eq(site_info(b)->hidden_keys, 0);
    end();
}
END_TEST

START_TEST(changes_travel_around_a_broken_link)
{
    begin(1, 3);
    a->copies[b->id].is_cut = b->copies[a->id].is_cut = true;
    write_at(a, "SET u:k v; INCR u:n");
    sites_run(&sites, 500);
    site_expect(b, "*2 $v $1", "MGET u:k u:n");
    ck_assert_uint_eq(sites_comparisons(&sites), 0);
    end();
}
END_TEST

/* --- Refusals ----------------------------------------------------------------------------------------------------- */

static const struct refusal {
    const char *line, *error;
} refusals[] = {
    {"RPUSH u:new a", STORE_NOMERGE},
    {"RPUSH r:new a", STORE_NOMERGE},
    {"XADD u:new * f v", STORE_NOMERGE},
    {"PFADD u:new a", STORE_NOMERGE},
    {"HEXPIRE u:hash 100 FIELDS 1 f", STORE_NOMERGE},
    {"RENAME u:text u:new", STORE_NOMERGE},
    {"MOVE u:text 1", STORE_NOMERGE},
    {"SWAPDB 0 1", STORE_NOMERGE},
    {"SETBIT u:text 1 0", STORE_NOMERGE},
    {"SORT u:set ALPHA STORE u:new", STORE_NOMERGE},
    {"ZINCRBY u:sorted inf m", STORE_NOMERGE},
    {"SET b:stock 5", STORE_NOMERGE_BOUNDED},
    {"MSET u:new 1 b:stock 5", STORE_NOMERGE_BOUNDED},
    {"INCRBYFLOAT b:stock 1", STORE_NOMERGE_BOUNDED},
    {"APPEND b:stock 0", STORE_NOMERGE_BOUNDED},
    {"HSET b:new f 1", STORE_NOMERGE_BOUNDED},
    {"COPY u:text b:stock REPLACE", STORE_NOMERGE_BOUNDED},
    {"DECRBY b:stock 4", STORE_SUM_SHORT},
    {"INCRBY b:stock -4", STORE_SUM_SHORT},
    {"DECR b:new", STORE_SUM_SHORT},
};

/* These are allowed if the prefix has the option `regional`. ? is the prefix. */
static const char *const single_winners[] = {
    "SET ?:new v NX",
    "SETNX ?:new v",
    "MSETNX ?:new v",
    "SET ?:text w IFEQ v",
    "GETDEL ?:text",
    "GETSET ?:text w",
    "HSETNX ?:hash g 1",
    "HGETDEL ?:hash FIELDS 1 f",
    "SPOP ?:set",
    "ZPOPMIN ?:sorted",
    "ZADD ?:sorted NX 1 n",
    "SMOVE ?:set ?:new m",
    "COPY ?:text ?:new",
    "INCREX ?:new UBOUND 5",
    "WATCH ?:text; SET ?:text w",
};

static void fill(void)
{
    begin(1, 2);
    write_at(a, "SET u:text v; HSET u:hash f 1; SADD u:set m; ZADD u:sorted 1 m; INCRBY b:stock 3");
    write_at(a, "SET r:text v; HSET r:hash f 1; SADD r:set m; ZADD r:sorted 1 m");
}

static void check_refused(const char *line, const char *error)
{
    struct store_merge_sums before, after;
    store_merge_sums(a->dataset.store, &before);
    const char *reply = site_ask(a, "%s", line);
    ck_assert_msg(reply[0] == '-' && strncmp(reply + 1, error, strlen(error)) == 0, "%s: %s", line, reply);
    store_merge_sums(a->dataset.store, &after);
    ck_assert_uint_eq(after.checksum, before.checksum);
    ck_assert_uint_eq(store_keys(a->dataset.store), before.keys);
}

/* The same command, called by a script. */
static void check_refused_in_script(const char *line, const char *error)
{
    char script[200];
    (void)snprintf(
        script, sizeof script,
        "EVAL local t = {} for w in ('%s'):gmatch('%%S+') do t[#t + 1] = w end return redis.pcall(unpack(t))", line);
    check_refused(script, error);
}

START_TEST(a_refused_write_changes_nothing)
{
    fill();
    check_refused(refusals[_i].line, refusals[_i].error);
    if (strncmp(refusals[_i].line, "SWAPDB", 6) != 0) {
        check_refused_in_script(refusals[_i].line, refusals[_i].error);
    }
    end();
}
END_TEST

static void with_prefix(char line[64], const char *text, char prefix)
{
    (void)snprintf(line, 64, "%s", text);
    for (char *at = line; (at = strchr(at, '?')) != NULL;) {
        *at = prefix;
    }
}

START_TEST(a_single_winner_needs_the_option_regional)
{
    char line[64];
    fill();
    with_prefix(line, single_winners[_i], 'u');
    check_refused(line, STORE_REGIONAL);
    if (strchr(line, ';') == NULL) {
        check_refused_in_script(line, STORE_REGIONAL);
    }
    const uint64_t last_write = site_info(a)->last_write;
    with_prefix(line, single_winners[_i], 'r');
    write_at(a, line);
    ck_assert_uint_gt(site_info(a)->last_write, last_write);
    sites_settle(&sites);
    end();
}
END_TEST

/* --- Scripts ------------------------------------------------------------------------------------------------------ */

/* A's script changes no visible key, but it decides the conflict. */
static const struct conflict scripts[] = {
    {"SADD u:k m", "EVAL return redis.call('SADD', 'u:k', 'm')", "SREM u:k m", "SMEMBERS u:k", "*1 $m"},
    {"ZADD u:k 1 m", "EVAL return redis.call('ZADD', 'u:k', 1, 'm')", "ZREM u:k m", "ZSCORE u:k m", ",1"},
    {"HSET u:k f 1", "EVAL return redis.call('HSET', 'u:k', 'f', 1)", "DEL u:k", "HGET u:k f", "$1"},
    {"ZADD u:k 1 m", "EVAL return redis.call('ZINCRBY', 'u:k', 0, 'm')", "DEL u:k", "ZSCORE u:k m", ",0"},
};

START_TEST(a_command_that_changes_only_cells_is_an_effect)
{
    check_conflict(&scripts[_i], false);
}
END_TEST

START_TEST(a_script_deletes_a_hidden_key)
{
    begin(1, 2);
    write_at(a, "SET u:k v PX 2000");
    sites_settle(&sites);
    write_at(b, "PERSIST u:k");
    pass_ms(2000);
    site_expect(a, ":0", "EVAL return redis.call('DEL', 'u:k')");
    sites_settle(&sites);
    sites_expect(&sites, ":0", "EXISTS u:k");
    end();
}
END_TEST

START_TEST(a_script_spends_only_the_local_share)
{
    begin(1, 2);
    write_at(b, "INCR b:k");
    site_hear(a, b);
    site_expect(a, "*4 :3 :2 :1 -" STORE_SHARE_SHORT,
                "EVAL return {redis.pcall('INCRBY', 'b:k', 2), redis.pcall('DECR', 'b:k'), redis.pcall('DECR', 'b:k'), "
                "redis.pcall('DECR', 'b:k')}");
    sites_settle(&sites);
    sites_expect(&sites, "$1", "GET b:k");
    end();
}
END_TEST

START_TEST(a_sale_takes_idmp_but_no_condition)
{
    begin(1, 2);
    site_expect(a, ":10", "INCRBY b:k 10");
    a->dataset.level = LEVEL_MERGE;
    site_expect(a, "-" STORE_REGIONAL, "IDMP me 1 DECR b:k");
    a->dataset.level = STORE_LEVEL_MAX;
    for (unsigned i = 0; i < 2; i++) {
        site_expect(a, ":9", "IDMP me 1 DECR b:k");
        site_expect(a, "*3 +OK :8 :1", "IDMP me 2; DECR b:k; INCR u:sold");
        site_expect(a, ":7", "IDMP me 3 EVAL return(redis.call('DECR',KEYS[1])) 1 b:k");
    }
    site_expect(a, "-" STORE_REGIONAL, "IDMP me 4 CHECK XX b:k DECR b:k");
    site_expect(a, "-" STORE_REGIONAL, "IDMP me 4; CHECK XX b:k; DECR b:k");
    site_expect(a, "-" STORE_REGIONAL, "IDMP me 4 INCR u:sold");
    sites_settle(&sites);
    sites_expect(&sites, "*2 $7 $1", "MGET b:k u:sold");
    end();
}
END_TEST

START_TEST(a_script_arrives_whole)
{
    begin(1, 2);
    site_expect(a, "_", "EVAL for i = 1, 3000 do redis.call('SET', 'u:' .. i, string.rep('v', 50)) end");
    site_follow(b, a, 1);
    unsigned n_entries = 0;
    for (; store_keys(b->dataset.store) == 0 && (site_propose(b) || b->n_proposed > 0); n_entries++) {
        site_commit(b, 1);
    }
    ck_assert_uint_eq(store_keys(b->dataset.store), 3000);
    ck_assert_uint_gt(n_entries, 2); /* it was staged */
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("merge rules");
    TCase *tcase = tcase_create("merge rules");
    tcase_add_loop_test(tcase, steps_merge_by_the_rules, 0, COUNT(conflicts));
    tcase_add_loop_test(tcase, comparisons_merge_by_the_rules, 0, COUNT(conflicts));
    tcase_add_test(tcase, a_clock_ahead_wins_conflicts_but_not_against_later_writes);
    tcase_add_test(tcase, an_expired_key_is_hidden_and_then_purged);
    tcase_add_test(tcase, changes_travel_around_a_broken_link);
    tcase_add_loop_test(tcase, a_refused_write_changes_nothing, 0, COUNT(refusals));
    tcase_add_loop_test(tcase, a_single_winner_needs_the_option_regional, 0, COUNT(single_winners));
    tcase_add_loop_test(tcase, a_command_that_changes_only_cells_is_an_effect, 0, COUNT(scripts));
    tcase_add_test(tcase, a_script_deletes_a_hidden_key);
    tcase_add_test(tcase, a_script_spends_only_the_local_share);
    tcase_add_test(tcase, a_sale_takes_idmp_but_no_condition);
    tcase_add_test(tcase, a_script_arrives_whole);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
