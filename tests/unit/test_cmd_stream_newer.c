/* What streams have from LEVEL_STREAMS on: references, released entries, CLAIM and idempotent producers. */
#include "base/levels.h"
#include "store/blocking.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define T "1700000000000"
#define THREE "XADD s 1 a 1; XADD s 2 b 2; XADD s 3 c 3; XGROUP CREATE s g 0; "
#define READ THREE "XREADGROUP GROUP g alice STREAMS s >; "
/* The group h has read the first entry. */
#define TWO_GROUPS READ "XGROUP CREATE s h 0; XREADGROUP GROUP h bob COUNT 1 STREAMS s >; "
#define INVALID_ID "-ERR Invalid stream ID specified as stream command argument"
#define HIGHEST "9223372036854775807"

static const struct probe_row rows[] = {
    {THREE "XREAD COUNT 9 STREAMS s none + +", "=1 |2 $s *1 *2 $3-0 *2 $c $3"},
    {THREE "XDEL s 3; XREAD STREAMS s +", "=1 |2 $s *1 *2 $2-0 *2 $b $2"},
    {THREE "XDEL s 3; XSETID s 2", "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"},
    /* References */
    {READ "XDELEX s IDS 3 1 1 9", "*3 :1 :-1 :-1"},
    {READ "XDELEX s IDS 1 1; XPENDING s g - + 1", "*1 *4 $1-0 $alice :0 :1"},
    {TWO_GROUPS "XDELEX s DELREF IDS 1 1; XPENDING s h", "*4 :0 _ _ *_"},
    {READ "XDEL s 1; XDELEX s DELREF IDS 1 1; XPENDING s g - + 1", "*1 *4 $2-0 $alice :0 :1"},
    {READ "XACK s g 2; XDELEX s ACKED IDS 3 1 2 9", "*3 :2 :1 :2"},
    {READ "XDELEX s IDS 2 1 x; XLEN s", ":3"},
    {READ "XDELEX s IDS 2 1", "-ERR The `numids` parameter must match the number of arguments"},
    {"XDELEX s IDS 1 x", "*1 :-1"},
    {TWO_GROUPS "XACKDEL s g ACKED IDS 3 1 2 9", "*3 :2 :2 :-1"},
    {TWO_GROUPS "XACK s h 1; XACKDEL s g ACKED IDS 1 1; XLEN s", ":2"},
    {READ "XDEL s 1; XACKDEL s g IDS 2 1 1", "*2 :1 :-1"},
    {READ "XACK s g 2 3; XTRIM s MAXLEN 2 ACKED; XRANGE s - +", "*2 *2 $1-0 *2 $a $1 *2 $3-0 *2 $c $3"},
    {READ "XACK s g 2 3; XTRIM s ACKED MINID 3", ":1"},
    {TWO_GROUPS "XACK s g 1 2 3; XACK s h 1; XADD s ACKED MAXLEN 0 4 d 4; XLEN s", ":3"},
    {READ "XADD s DELREF MAXLEN 2 4 d 4; XPENDING s g", "*4 :1 $3-0 $3-0 *1 *2 $alice $1"},
    /* XNACK and CLAIM */
    {READ "XNACK s g SILENT IDS 2 1 9; XPENDING s g IDLE 5 - + 9", "*1 *4 $1-0 $ :-1 :0"},
    {READ "XNACK s g FAIL IDS 3 1 2 3; XPENDING s g", "*4 :3 $1-0 $3-0 *0"},
    {READ "XNACK s g FATAL IDS 1 1; XCLAIM s g bob " HIGHEST " 1; XPENDING s g - + 1", "*1 *4 $1-0 $bob :0 :" HIGHEST},
    {THREE "XNACK s g FAIL IDS 2 2 9 FORCE RETRYCOUNT 7; XPENDING s g - + 9", "*1 *4 $2-0 $ :-1 :7"},
    {READ "XNACK s g FAIL IDS 1 2; XAUTOCLAIM s g bob 1000 0 JUSTID", "*3 $0-0 *1 $2-0 *0"},
    {READ "XNACK s g FAIL IDS 2 3 1; XREADGROUP GROUP g bob CLAIM 1 STREAMS s >",
     "=1 |2 $s *2 *4 $3-0 *2 $c $3 :" T " :1 *4 $1-0 *2 $a $1 :" T " :1"},
    {READ "XCLAIM s g bob 0 2 1; XADD s 4 d 4; XDEL s 3; XREADGROUP GROUP g carol CLAIM 0 STREAMS s >",
     "=1 |2 $s *3 *4 $2-0 *2 $b $2 :0 :2 *4 $1-0 *2 $a $1 :0 :2 *4 $4-0 *2 $d $4 :0 :0"},
    {READ "XREADGROUP GROUP g bob CLAIM 1 STREAMS s >", "*_"},
    {READ "XREADGROUP GROUP g alice CLAIM 0 COUNT 1 STREAMS s 0", "=1 |2 $s *1 *2 $1-0 *2 $a $1"},
    /* Consumers and the lag */
    {READ "XREADGROUP GROUP g bob STREAMS s >; XINFO CONSUMERS s g",
     "*2 %4 $name $alice $pending :3 $idle :0 $inactive :0 %4 $name $bob $pending :0 $idle :0 $inactive :-1"},
    {THREE "XAUTOCLAIM s g bob 0 0; XGROUP CREATECONSUMER s g bob", ":0"},
    {THREE "XREADGROUP GROUP g c COUNT 1 STREAMS s >; XTRIM s MAXLEN 1; XINFO GROUPS s",
     "*1 %6 $name $g $consumers :1 $pending :1 $last-delivered-id $1-0 $entries-read :1 $lag :1"},
    {THREE "XGROUP SETID s g $ ENTRIESREAD 9; XINFO GROUPS s",
     "*1 %6 $name $g $consumers :0 $pending :0 $last-delivered-id $3-0 $entries-read :3 $lag :0"},
    /* Producers */
    {"XADD s IDMP p i * a 1; XADD s IDMP p j * a 1; XADD s IDMP p i * b 2", "$" T "-0"},
    {"XADD s IDMP p i * a 1; XADD s IDMP q i * a 1", "$" T "-1"},
    {"XADD s IDMP p i * a 1; XTRIM s MAXLEN 0; COPY s t; XADD t IDMP p i * a 1; XLEN t", ":0"},
    {"XADD s IDMPAUTO p * a 1 b 2; XADD s IDMPAUTO p * b 2 a 1", "$" T "-0"},
    {"XADD s IDMPAUTO p * ab c; XADD s IDMPAUTO p * a bc", "$" T "-1"},
    {"XADD s 1 a 1; XCFGSET s IDMP-MAXSIZE 1; XADD s IDMP p j * a 1; XADD s IDMP p i * a 1; XADD s IDMP p j * a 1",
     "$" T "-2"},
    {"XADD s IDMP p i * a 1; XCFGSET s IDMP-MAXSIZE 100; XADD s IDMP p i * a 1", "$" T "-0"},
    {"XADD s IDMP p i * a 1; XCFGSET s IDMP-DURATION 9; XADD s IDMP p i * a 1", "$" T "-1"},
    {"XADD s IDMP p i 5 a 1", "-ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"},
    {"XADD s IDMP p i * a 1; XADD s IDMP p i IMPORTED " T "-7 a 1; XADD s IDMP p i * a 1", "$" T "-7"},
    {"XADD s IMPORTED 5 a 1", INVALID_ID},
    {"XADD s * a 1; XIDMPRECORD s p i " T "; XADD s IDMP p i * a 1", "$" T "-0"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

static const struct probe_row older_rows[] = {
    {"XADD s KEEPREF * a 1", INVALID_ID},
    {"XADD s IDMP p i * a 1", INVALID_ID},
    {THREE "XTRIM s MAXLEN 0 ACKED", "-ERR syntax error"},
    {THREE "XREADGROUP GROUP g c CLAIM 0 STREAMS s >", "-ERR syntax error"},
    {THREE "XDEL s 3; XSETID s 2", "+OK"},
    {READ "XREADGROUP GROUP g bob STREAMS s >; XCLAIM s g bob 9 1; XGROUP CREATECONSUMER s g bob", ":1"},
    {READ "XCLAIM s g bob 0 1 RETRYCOUNT " HIGHEST "; XCLAIM s g bob 0 1; XPENDING s g - + 1",
     "*1 *4 $1-0 $bob :0 :-9223372036854775808"},
};

START_TEST(below_the_level_writes_are_as_in_redis_7_0)
{
    struct probe probe;
    probe_init(&probe);
    probe.level = LEVEL_STREAMS - 1;
    ck_assert_str_eq(probe_script(&probe, older_rows[_i].script), older_rows[_i].reply);
    probe_fini(&probe);
}
END_TEST

__attribute__((format(printf, 2, 3))) static const char *ask(struct probe *probe, const char *format, ...)
{
    char line[200];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    return probe_ask(probe, line);
}

START_TEST(frequent_polls_that_find_nothing_change_nothing)
{
    static const char *const polls[] = {"XREADGROUP GROUP g alice STREAMS s >",
                                        "XREADGROUP GROUP g alice CLAIM 9999 STREAMS s >", "XCLAIM s g alice 9999 1",
                                        "XAUTOCLAIM s g alice 9999 0"};
    struct probe probe;
    probe_init(&probe);
    (void)probe_script(&probe, READ "XLEN s");
    const uint64_t revision = store_revision(probe.store);
    for (size_t i = 0; i < sizeof polls / sizeof polls[0]; i++) {
        probe_advance(&probe, 100);
        ck_assert_int_eq(probe_ask(&probe, polls[i])[0], '*');
        ck_assert_uint_eq(store_revision(probe.store), revision);
    }
    probe_fini(&probe);
}
END_TEST

START_TEST(idle_and_inactive_are_two_times)
{
    struct probe probe;
    probe_init(&probe);
    probe.level = LEVEL_STREAMS - 1; /* a consumer from before the level was active when it was seen */
    (void)probe_script(&probe, READ "XLEN s");
    probe.level = LEVEL_STREAMS;
    probe_advance(&probe, 100);
    (void)probe_ask(&probe, "XREADGROUP GROUP g alice STREAMS s 0");
    probe_advance(&probe, 10);
    (void)probe_ask(&probe, "SET other 1");
    ck_assert_str_eq(probe_ask(&probe, "XINFO CONSUMERS s g"),
                     "*1 %4 $name $alice $pending :3 $idle :10 $inactive :110");
    (void)probe_ask(&probe, "XCLAIM s g alice 0 1");
    ck_assert_str_eq(probe_ask(&probe, "XINFO CONSUMERS s g"), "*1 %4 $name $alice $pending :3 $idle :0 $inactive :0");
    probe_fini(&probe);
}
END_TEST

/* In a small stream and in a large one. The entries are delivered in the order of a permutation, three in each
 * millisecond, and those of the first half are released in the reverse order. */
START_TEST(claim_takes_released_entries_first_and_then_the_oldest)
{
    const unsigned n = _i == 0 ? 12 : 3000;
    char want[40];
    struct probe probe;
    probe_init(&probe);
    (void)probe_script(&probe, "XGROUP CREATE s before 0 MKSTREAM; XGROUP CREATE s g 0; XGROUP CREATE s after 0");
    const uint64_t memory = store_memory(probe.store);
    for (unsigned i = 1; i <= n; i++) {
        (void)ask(&probe, "XADD s %u a 1", i);
    }
    (void)probe_script(&probe, "XREADGROUP GROUP before c COUNT 2 STREAMS s >; XREADGROUP GROUP after c COUNT 2 "
                               "STREAMS s >; XGROUP SETID s g $");
    for (unsigned i = 0; i < n; i++) {
        probe.time_ms += i % 3 == 0;
        (void)ask(&probe, "XCLAIM s g alice 0 %u FORCE", i * 7 % n + 1);
    }
    ck_assert_uint_eq(store_group_claim_ms(probe.store, 0, (struct iovec){"s", 1}, (struct iovec){"g", 1}, 5),
                      PROBE_START_MS + 6);
    for (unsigned i = n / 2; i-- > 0;) {
        ck_assert_str_eq(ask(&probe, "XNACK s g FAIL IDS 1 %u", i * 7 % n + 1), ":1");
    }
    probe.time_ms += 10;
    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(want, sizeof want, "*1 *4 $%u-0 ", (i < n / 2 ? n / 2 - 1 - i : i) * 7 % n + 1);
        const char *reply = probe_ask(&probe, "XREADGROUP GROUP g bob COUNT 1 CLAIM 10 STREAMS s >");
        ck_assert_msg(strstr(reply, want) != NULL, "claim %u: got <%s>, want <%s>", i, reply, want);
    }
    ck_assert_str_eq(probe_ask(&probe, "XREADGROUP GROUP g bob CLAIM 10 STREAMS s >"), "*_");
    (void)probe_script(&probe,
                       "XNACK s g FAIL IDS 1 1; XGROUP DESTROY s g; XGROUP CREATE s g 0; XTRIM s MAXLEN 0 DELREF; "
                       "XGROUP DELCONSUMER s before c; XGROUP DELCONSUMER s after c");
    ck_assert_uint_eq(store_memory(probe.store), memory);
    probe_fini(&probe);
}
END_TEST

START_TEST(a_record_expires)
{
    struct probe probe;
    probe_init(&probe);
    (void)probe_ask(&probe, "XADD s IDMP p i * a 1");
    probe.time_ms += 99999;
    ck_assert_str_eq(probe_ask(&probe, "XADD s IDMP p i * a 1"), "$" T "-0");
    ck_assert_ptr_nonnull(strstr(probe_ask(&probe, "XINFO STREAM s"),
                                 "$pids-tracked :1 $iids-tracked :1 $iids-added :1 $iids-duplicates :1"));
    probe.time_ms += 1;
    (void)probe_ask(&probe, "SET other 1");
    ck_assert_ptr_nonnull(strstr(probe_ask(&probe, "XINFO STREAM s"), "$pids-tracked :0 $iids-tracked :0"));
    ck_assert_str_eq(probe_ask(&probe, "XADD s IDMP p i * a 1"), "$1700000100000-0");
    probe_fini(&probe);
}
END_TEST

/* 100 producers have a record at any time, beside one that stays. */
START_TEST(producers_that_come_and_go_take_bounded_memory)
{
    struct probe probe;
    probe_init(&probe);
    for (unsigned i = 0; i < 5000; i++) {
        probe.time_ms += 1000;
        (void)ask(&probe, "XADD s IDMP p%u i MAXLEN 1 * a 1", i);
        if (i % 50 == 0) {
            (void)ask(&probe, "XADD s IDMP always %u * a 1", i);
        }
    }
    ck_assert_ptr_nonnull(strstr(probe_ask(&probe, "XINFO STREAM s"), "$pids-tracked :101 $iids-tracked :102"));
    ck_assert_uint_lt(store_memory(probe.store), 300 * 80);
    probe_fini(&probe);
}
END_TEST

/* Gives the reply of RESTORE, and the RDB type. */
static const char *restore_as_copy(struct probe *probe, unsigned *type)
{
    (void)probe_ask(probe, "DUMP s");
    const size_t len = probe->len - 1;
    char *payload = malloc(len);
    ck_assert_ptr_nonnull(payload);
    memcpy(payload, probe->text + 1, len);
    *type = (uint8_t)payload[0];
    const struct iovec argv[] = {{"RESTORE", 7}, {"copy", 4}, {"0", 1}, {payload, len}, {"REPLACE", 7}};
    const char *reply = probe_execute(probe, argv, 5);
    free(payload);
    return reply;
}

START_TEST(dump_has_the_newer_form_only_where_it_is_needed)
{
    struct probe probe;
    unsigned type;
    probe_init(&probe);
    (void)probe_script(&probe, READ "XGROUP CREATECONSUMER s g bob");
    ck_assert_str_eq(restore_as_copy(&probe, &type), "+OK");
    ck_assert_uint_eq(type, 19);
    (void)probe_script(&probe, "XNACK s g FATAL IDS 2 3 1; XCFGSET s IDMP-DURATION 7; XADD s IDMP p i * a 1");
    ck_assert_str_eq(restore_as_copy(&probe, &type), "+OK");
    ck_assert_uint_eq(type, 27);
    char *info = strdup(probe_ask(&probe, "XINFO STREAM s FULL"));
    ck_assert_str_eq(probe_ask(&probe, "XINFO STREAM copy FULL"), info);
    free(info);
    ck_assert_str_eq(probe_ask(&probe, "XADD copy IDMP p i * a 1"), "$" T "-0");
    ck_assert_ptr_nonnull(strstr(probe_ask(&probe, "XREADGROUP GROUP g c CLAIM 9 COUNT 1 STREAMS copy >"), "$3-0"));
    probe.level = LEVEL_STREAMS - 1;
    ck_assert_str_eq(restore_as_copy(&probe, &type), "-ERR Bad data format");
    probe_fini(&probe);
}
END_TEST

static const char *run_with(struct probe *probe, const char *before, unsigned number, const char *after)
{
    char line[100];
    snprintf(line, sizeof line, "%s %u%s", before, number, after);
    return probe_ask(probe, line);
}

/* Runs of many lengths in two groups. In half of the rounds, some pending ids have lost their entries. */
START_TEST(trimming_acknowledged_entries_passes_runs_of_pending_ones)
{
    enum { ENTRIES = 600 };
    struct probe probe;
    bool stays[ENTRIES + 1];
    uint64_t random = (uint64_t)_i;
    probe_init(&probe);
    probe.level = 8 + (unsigned)_i % 2;
    for (unsigned id = 1; id <= ENTRIES; id++) {
        run_with(&probe, "XADD s", id, " f v");
    }
    probe_ask(&probe, "XGROUP CREATE s a 0");
    probe_ask(&probe, "XGROUP CREATE s b 0");
    probe_ask(&probe, "XREADGROUP GROUP a c STREAMS s >");
    probe_ask(&probe, "XREADGROUP GROUP b c STREAMS s >");
    for (unsigned id = 1; id <= ENTRIES; id++) {
        random = random * UINT64_C(6364136223846793005) + 1442695040888963407u;
        const unsigned lot = (unsigned)(random >> 40) % (5 + 4 * (unsigned)_i);
        const bool is_deleted = lot == 3 && _i % 4 >= 2 && id < ENTRIES / 2;
        run_with(&probe, "XACK s a", lot == 0 || lot == 1 ? id : 0, "");
        run_with(&probe, "XACK s b", lot == 0 || lot == 2 ? id : 0, "");
        run_with(&probe, "XDEL s", is_deleted ? id : 0, "");
        stays[id] = lot != 0 && !is_deleted;
    }
    probe_ask(&probe, "XTRIM s MAXLEN 0 ACKED");
    for (unsigned id = 1; id <= ENTRIES; id++) {
        ck_assert_str_eq(run_with(&probe, "XDEL s", id, ""), stays[id] ? ":1" : ":0");
    }
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_stream_newer");
    TCase *tcase = tcase_create("cmd_stream_newer");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_loop_test(tcase, below_the_level_writes_are_as_in_redis_7_0, 0,
                        (int)(sizeof older_rows / sizeof older_rows[0]));
    tcase_add_test(tcase, frequent_polls_that_find_nothing_change_nothing);
    tcase_add_test(tcase, idle_and_inactive_are_two_times);
    tcase_add_loop_test(tcase, claim_takes_released_entries_first_and_then_the_oldest, 0, 2);
    tcase_add_loop_test(tcase, trimming_acknowledged_entries_passes_runs_of_pending_ones, 0, 16);
    tcase_add_test(tcase, a_record_expires);
    tcase_add_test(tcase, producers_that_come_and_go_take_bounded_memory);
    tcase_add_test(tcase, dump_has_the_newer_form_only_where_it_is_needed);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
