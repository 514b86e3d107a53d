/* Keys, fields, holds and refusals that are overdue, behind a backlog of other keys: in reads, writes and trials. */
#include "base/levels.h"
#include "store/entry/format.h"
#include "store/keyspace/keys.h"
#include "store/keyspace/watch/watch.h"
#include "store/idmp.h"
#include "store/overdue.h"
#include "tests/unit/script_probe.h"

#define BACKLOG 6000u
#define HOLDS 100u

/* `key` is a hash whose only field is overdue, and `half` has one of two. `b` has overdue holds and a refusal. */
static void make_backlog(unsigned level)
{
    char line[96];
    probe.level = level;
    probe_script(&probe, "HSETEX key PX 2 FIELDS 1 f 1; HSETEX half PX 2 FIELDS 1 f 1; HSET half g 1; "
                         "SELECT 1; HSETEX moved PX 2 FIELDS 1 f 1; SELECT 0; SET moved 1; "
                         "LEDGER.OPEN b bank NOFLOOR; LEDGER.OPEN b ann; LEDGER.TRANSFER b refused ann bank 1; "
                         "LEDGER.TRANSFER b salary bank ann 1");
    for (unsigned i = 0; i < HOLDS; i++) {
        (void)snprintf(line, sizeof line, "LEDGER.TRANSFER b p%u bank ann 1 PENDING 1", i);
        probe_ask(&probe, line);
    }
    for (unsigned i = 0; i < BACKLOG; i++) {
        (void)snprintf(line, sizeof line, "SET dead%u 1 PX 1", i);
        probe_ask(&probe, line);
    }
    probe_advance(&probe, 600000);
    ck_assert_uint_eq(store_key_backlog(probe.store, 0, (struct iovec){"b", 1}, probe.time_ms).overdue, HOLDS + 1);
}

static void reclaim_all(void)
{
    while (store_next_deadline_ms(probe.store) <= probe.time_ms) {
        probe_advance(&probe, 0);
    }
}

static const struct probe_row rows[] = {
    {"EXISTS key half", ":1"},
    {"TYPE key", "+none"},
    {"TTL key", ":-2"},
    {"GET key", "_"},
    {"DUMP key", "_"},
    {"OBJECT ENCODING key", "_"},
    {"MEMORY USAGE key", "_"},
    {"PFCOUNT key", ":0"},
    {"KEYS k*", "*0"},
    {"DBSIZE", ":3"},
    {"SELECT 1; RANDOMKEY", "_"},
    {"CHECK XX key GET moved", "_"},
    {"DEL key", ":0"},
    {"EXPIRE key 100", ":0"},
    {"SET key v XX", "_"},
    {"LPUSH key v", ":1"},
    {"RENAME key other", "-ERR no such key"},
    {"MOVE moved 1", ":1"},
    {"LEDGER.POST b p99; LEDGER.BALANCE b ann", "*1 *2 :1 :0"},
    {"LEDGER.TRANSFER b refused ann bank 1; LEDGER.BALANCE b ann", "*1 *2 :0 :0"},
};

START_TEST(what_is_overdue_is_gone)
{
    make_backlog(LEVEL_OVERDUE);
    ck_assert_str_eq(probe_script(&probe, rows[_i].script), rows[_i].reply);
}
END_TEST

START_TEST(reclaiming_does_not_change_a_watched_key)
{
    const struct iovec dead = {"dead999", 7}, dying = {"dying", 5};
    make_backlog(LEVEL_OVERDUE);
    probe_ask(&probe, "SET dying 1 PX 5");
    const struct store_watch watches[] = {{dead, store_watch_revision(probe.store, dead), 0},
                                          {dying, store_watch_revision(probe.store, dying), 0}};
    ck_assert_ptr_nonnull(keyspace_find_any(probe.store, dead));
    probe_advance(&probe, 5);
    reclaim_all();
    ck_assert(watch_is_unchanged(probe.store, &watches[0], probe.level));
    ck_assert(!watch_is_unchanged(probe.store, &watches[1], probe.level));
    probe_ask(&probe, "SET dead999 1 PX 5");
    probe_advance(&probe, 5);
    ck_assert(!watch_is_unchanged(probe.store, &watches[0], probe.level));
}
END_TEST

START_TEST(a_script_sees_the_layout_of_a_settled_hash)
{
    char seen[64];
    make_backlog(LEVEL_OVERDUE);
    ck_assert_int_eq(eval("return redis.call('object', 'revision', 'half')")[0], ':');
    (void)snprintf(seen, sizeof seen, "%s", eval("return redis.call('memory', 'usage', 'half')"));
    reclaim_all();
    ck_assert_str_eq(seen, probe_ask(&probe, "MEMORY USAGE half"));
}
END_TEST

/* What the ledger has beside an overdue hold, and whether that protects it. */
static const struct probe_row protections[] = {
    {"LEDGER.TRANSFER l refused b a 5", "+OK"},
    {"LEDGER.TRANSFER l paid a b 5", "-INUSE"},
    {"LEDGER.TRANSFER l live a b 5 PENDING 900", "-INUSE"},
    {"LEDGER.CONSUMER CREATE l c", "-INUSE"},
    {"LEDGER.CONFIG l KEEP 900", "-INUSE"},
};
#define PROTECTIONS (sizeof protections / sizeof protections[0])
static const char *const clearings[] = {"'flushall'", "'flushdb'", "'swapdb', 0, 1"};

START_TEST(an_overdue_hold_does_not_refuse_a_flush)
{
    const struct probe_row *row = &protections[(unsigned)_i % PROTECTIONS];
    const char *clearing = clearings[(unsigned)_i / PROTECTIONS];
    char line[128];
    probe_script(&probe, "LEDGER.OPEN l a NOFLOOR; LEDGER.OPEN l b; LEDGER.TRANSFER l hold a b 1 PENDING 1");
    probe_ask(&probe, row->script);
    for (unsigned i = 0; i < BACKLOG; i++) {
        (void)snprintf(line, sizeof line, "SET dead%u 1 PX 1", i);
        probe_ask(&probe, line);
    }
    probe_advance(&probe, 2000);
    ck_assert_uint_eq(store_key_backlog(probe.store, 0, (struct iovec){"l", 1}, probe.time_ms).overdue, 1);
    (void)snprintf(line, sizeof line, "redis.pcall(%s) return redis.pcall(%s)", clearing, clearing);
    ck_assert_int_eq(strncmp(eval(line), row->reply, strlen(row->reply)), 0);
    ck_assert_uint_eq(store_mismatches(probe.store), 0);
}
END_TEST

START_TEST(older_entries_keep_their_meaning)
{
    make_backlog(9);
    ck_assert_str_eq(probe_ask(&probe, "IDMP p 1 EXISTS key"), ":1");
    ck_assert_str_eq(probe_ask(&probe, "COPY key other"), ":1");
    ck_assert_str_eq(probe_script(&probe, "LEDGER.POST b p99; LEDGER.BALANCE b ann"), "*1 *2 :2 :0");
}
END_TEST

START_TEST(a_step_takes_one_step)
{
    make_backlog((unsigned)_i);
    ck_assert_str_eq(probe_ask(&probe, "XTRIM b MINID 0"), ":0");
    ck_assert_uint_eq(store_key_backlog(probe.store, 0, (struct iovec){"b", 1}, probe.time_ms).overdue, HOLDS + 1 - 16);
}
END_TEST

START_TEST(the_log_does_what_the_script_was_told)
{
    make_backlog((unsigned)_i);
    ck_assert_str_eq(eval("return {redis.call('dbsize'), redis.call('exists', 'key')}"), "*2 :3 :0");
    ck_assert_str_eq(eval("return redis.call('set', 'key', 'v', 'nx')"), "+OK");
    ck_assert_int_eq(eval("redis.pcall('ledger.post', 'b', 'p99') "
                          "return redis.call('ledger.transfer', 'b', 'refused', 'ann', 'bank', 1)")[0],
                     '$');
    reclaim_all();
    ck_assert_str_eq(probe_ask(&probe, "GET key"), "$v");
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.BALANCE b ann"), "*1 *2 :0 :0");
    ck_assert_uint_eq(store_mismatches(probe.store), 0);
}
END_TEST

START_TEST(a_script_waits_for_what_the_overlay_cannot_foresee)
{
    make_backlog(9);
    begin();
    ck_assert_int_eq(_i == 0   ? RUN("DEL", "key")
                     : _i == 1 ? RUN("FLUSHALL")
                               : RUN("lockstep.settings", "always", "databases", "number", "1"),
                     STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return 1", "0"), STORE_SPECULATION_LATER);
    end();
}
END_TEST

/* The key changes between the trial and its entry, as only a bug could make it. */
START_TEST(a_retry_does_not_get_a_false_reply)
{
    const char *script = "return redis.call('incr', 'n')";
    begin();
    ck_assert_int_eq(RUN("IDMP", "p", "1", "EVAL", script, "0"), STORE_SPECULATION_ANSWERED);
    ck_assert_int_eq(RUN("IDMP", "p", "2", "EVAL", "return redis.call('get', 'n')", "0"), STORE_SPECULATION_ANSWERED);
    probe_ask(&probe, "SET n 10");
    end();
    ck_assert_uint_eq(store_mismatches(probe.store), 1);
    ck_assert_str_eq(ASK("IDMP", "p", "1", "EVAL", script, "0"), "-" STORE_MISMATCH);
    ck_assert_str_eq(ASK("IDMP", "p", "2", "EVAL", "return redis.call('get', 'n')", "0"), "-" STORE_MISMATCH);
    ck_assert_str_eq(ASK("IDMP", "p", "3", "EVAL", script, "0"), ":12");
    ck_assert_str_eq(ASK("IDMP", "p", "3", "EVAL", script, "0"), ":12");
}
END_TEST

/* Nodes of later versions must compute the same. */
START_TEST(the_checksum_is_pinned)
{
    begin();
    RUN("EVAL", "redis.call('set', 'a', 'x', 'get') redis.call('zadd', 'z', 1.5, 'm') redis.call('zpopmin', 'z')", "0");
    ck_assert_uint_eq(record_checksum(effects.data + ENTRY_HEADER_BYTES, LEVEL_CHECKSUMS), 2587852);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("overdue");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, what_is_overdue_is_gone, 0, sizeof rows / sizeof rows[0]);
    tcase_add_test(tcase, reclaiming_does_not_change_a_watched_key);
    tcase_add_test(tcase, a_script_sees_the_layout_of_a_settled_hash);
    tcase_add_loop_test(tcase, an_overdue_hold_does_not_refuse_a_flush, 0, 3 * PROTECTIONS);
    tcase_add_test(tcase, older_entries_keep_their_meaning);
    tcase_add_loop_test(tcase, a_step_takes_one_step, 7, STORE_LEVEL_MAX + 1);
    tcase_add_loop_test(tcase, the_log_does_what_the_script_was_told, 7, STORE_LEVEL_MAX + 1);
    tcase_add_loop_test(tcase, a_script_waits_for_what_the_overlay_cannot_foresee, 0, 3);
    tcase_add_test(tcase, a_retry_does_not_get_a_false_reply);
    tcase_add_test(tcase, the_checksum_is_pinned);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
