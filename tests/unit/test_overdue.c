/* Keys, fields, holds and refusals that are overdue, behind a backlog of other keys: in reads, writes and trials. */
#include "store/entry/format.h"
#include "store/once.h"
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
    ck_assert_uint_eq(store_ledger_backlog(probe.store, 0, (struct iovec){"b", 1}, probe.time_ms).overdue, HOLDS + 1);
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
    make_backlog(STORE_LEVEL_OVERDUE);
    ck_assert_str_eq(probe_script(&probe, rows[_i].script), rows[_i].reply);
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
    ck_assert_uint_eq(store_ledger_backlog(probe.store, 0, (struct iovec){"b", 1}, probe.time_ms).overdue,
                      HOLDS + 1 - 16);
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
                     STORE_TRIAL_LOGGED);
    ck_assert_int_eq(RUN("EVAL", "return 1", "0"), STORE_TRIAL_LATER);
    end();
}
END_TEST

/* The key changes between the trial and its entry, as only a bug could make it. */
START_TEST(a_retry_does_not_get_a_false_reply)
{
    const char *script = "return redis.call('incr', 'n')";
    begin();
    ck_assert_int_eq(RUN("IDMP", "p", "1", "EVAL", script, "0"), STORE_TRIAL_ANSWERED);
    ck_assert_int_eq(RUN("IDMP", "p", "2", "EVAL", "return redis.call('get', 'n')", "0"), STORE_TRIAL_ANSWERED);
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
    ck_assert_uint_eq(record_checksum(effects.data + ENTRY_HEADER_BYTES, STORE_LEVEL_CHECKSUMS), 2587852);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("overdue");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, what_is_overdue_is_gone, 0, sizeof rows / sizeof rows[0]);
    tcase_add_test(tcase, older_entries_keep_their_meaning);
    tcase_add_loop_test(tcase, a_step_takes_one_step, 7, STORE_LEVEL_MAX + 1);
    tcase_add_loop_test(tcase, the_log_does_what_the_script_was_told, 7, STORE_LEVEL_MAX + 1);
    tcase_add_loop_test(tcase, a_script_waits_for_what_the_overlay_cannot_foresee, 0, 3);
    tcase_add_test(tcase, a_retry_does_not_get_a_false_reply);
    tcase_add_test(tcase, the_checksum_is_pinned);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
