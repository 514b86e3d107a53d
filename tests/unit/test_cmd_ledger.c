#include "base/levels.h"
#include "store/arg.h"
#include "store/effect.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

#define OPEN "LEDGER.OPEN b bank NOFLOOR; LEDGER.OPEN b ann; LEDGER.OPEN b bob; "
#define FUNDED OPEN "LEDGER.TRANSFER b dep bank ann 100; "
#define MONEY "-INUSE a ledger holds money: only LEDGER commands and XTRIM may change it, and nothing may remove it"
#define WRONGTYPE "-WRONGTYPE Operation against a key holding the wrong kind of value"
#define NO_FUNDS "-NOFUNDS the account can't spend that much: nothing was transferred, because of leg "
#define ID(seq) "$1700000000000-" seq

static const struct probe_row rows[] = {
    {"LEDGER.OPEN b ann", ":1"},
    {"LEDGER.OPEN b ann; LEDGER.OPEN b ann FLOOR -5", ":0"},
    {"LEDGER.OPEN b ann FLOOR 1", "-NOFUNDS the account has less than this floor"},
    {"LEDGER.OPEN b ann UNIT EUR; LEDGER.OPEN b ann UNIT USD",
     "-NOTSAMEUNIT the account has another unit, which can't be changed"},
    {"LEDGER.OPEN b ann UNIT EUR; LEDGER.OPEN b ann", ":0"},
    {"LEDGER.OPEN b ann FLOOR 1 NOFLOOR", "-ERR syntax error"},
    {"LEDGER.OPEN b ''", "-ERR an account must have 1 to 128 bytes"},
    {"SET b 1; LEDGER.OPEN b ann", WRONGTYPE},
    {"LEDGER.OPEN b ann; TYPE b", "+ledger"},
    {"LEDGER.OPEN b ann; OBJECT ENCODING b", "$ledger"},
    /* Transfers */
    {FUNDED "LEDGER.BALANCE b bank ann bob eve", "*4 *2 :-100 :0 *2 :100 :0 *2 :0 :0 _"},
    {OPEN "LEDGER.TRANSFER b dep bank ann 100", ID("0")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 100", ID("1")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 101", NO_FUNDS "1"},
    {FUNDED "LEDGER.TRANSFER b p ann eve 1",
     "-NOACCOUNT there is no such account: nothing was transferred, because of leg 1"},
    {"LEDGER.TRANSFER b p ann eve 1",
     "-NOLEDGER there is no such ledger: nothing was transferred, and the id can be used again"},
    {"LEDGER.TRANSFER b dep bank ann 1; " FUNDED "LEDGER.BALANCE b ann", "*1 *2 :100 :0"},
    {"LEDGER.TRANSFER b p ann eve 1; EXISTS b", ":0"},
    {FUNDED "LEDGER.OPEN b usd UNIT USD; LEDGER.TRANSFER b p ann bob 1 AND ann usd 1",
     "-NOTSAMEUNIT the accounts have different units: nothing was transferred, because of leg 2"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 0",
     "-ERR an amount must be an integer from 1 to 9223372036854775807, in the smallest unit"},
    {FUNDED "LEDGER.TRANSFER b p ann ann 1", "-ERR a leg needs two different accounts"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 1 AND ann bob", "-ERR syntax error"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 1 NOW 1", "-ERR syntax error"},
    {FUNDED "LEDGER.OPEN b c NOFLOOR; LEDGER.TRANSFER b p c bob 9223372036854775807; LEDGER.TRANSFER b q bank bob 1",
     "-OVERFLOW a balance would become too large: nothing was transferred, because of leg 1"},
    /* Legs run in order, all or none */
    {FUNDED "LEDGER.TRANSFER b p ann bob 100 AND bob ann 100 AND ann bob 60", ID("1")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 AND ann bob 60", NO_FUNDS "2"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 AND ann bob 60; LEDGER.BALANCE b ann bob", "*2 *2 :100 :0 *2 :0 :0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 AND ann bob 60; XLEN b", ":1"},
    /* Once for each id */
    {FUNDED "LEDGER.TRANSFER b dep bank ann 100; LEDGER.BALANCE b ann", "*1 *2 :100 :0"},
    {FUNDED "LEDGER.TRANSFER b dep bank ann 100", ID("0")},
    {FUNDED "LEDGER.TRANSFER b dep bank ann 99",
     "-IDREUSED the id was used with other arguments: nothing was transferred"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 101; LEDGER.TRANSFER b q bank ann 1; LEDGER.TRANSFER b p ann bob 101",
     NO_FUNDS "1"},
    /* Pending */
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.BALANCE b ann bob", "*2 *2 :100 :60 *2 :0 :0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.TRANSFER b q ann bob 41", NO_FUNDS "1"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p; LEDGER.BALANCE b ann bob",
     "*2 *2 :40 :0 *2 :60 :0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p 20; LEDGER.BALANCE b ann bob",
     "*2 *2 :80 :0 *2 :20 :0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p 61",
     "-NOFUNDS the transfer has reserved less: nothing was transferred"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 6 AND ann bob 6 PENDING 10; LEDGER.POST b p 6",
     "-ERR a transfer with several legs can only be posted as a whole"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p 20; LEDGER.POST b p 20", ID("2")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p 20; LEDGER.POST b p 21",
     "-IDREUSED the id was used with other arguments: nothing was transferred"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p 20; LEDGER.POST b p",
     "-IDREUSED the id was used with other arguments: nothing was transferred"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p; LEDGER.POST b p 60", ID("2")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p 60; LEDGER.POST b p", ID("2")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.POST b p 20; LEDGER.VOID b p",
     "-NOTPENDING no transfer of this id is pending"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.VOID b p; LEDGER.VOID b p", ID("2")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10; LEDGER.VOID b p; LEDGER.BALANCE b ann bob",
     "*2 *2 :100 :0 *2 :0 :0"},
    {FUNDED "LEDGER.POST b dep", "-NOTPENDING no transfer of this id is pending"},
    {"LEDGER.VOID b p", "-NOTPENDING no transfer of this id is pending"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 0", "-ERR PENDING must be from 1 to 31622400 seconds"},
    /* The journal */
    {FUNDED "XRANGE b - +",
     "*1 *2 $1700000000000-0 *18 $n $1 $kind $transfer $id $dep $from $bank $to $ann $amount $100 $from-balance $-100 "
     "$to-balance $100 $left $0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 1 AND ann bob 2 DATA thanks; XREAD STREAMS b 1700000000000-0",
     "=1 |2 $b *2 *2 $1700000000000-1 *20 $n $2 $kind $transfer $id $p $from $ann $to $bob $amount $1 $from-balance "
     "$99 $to-balance $1 $left $1 $data $thanks *2 $1700000000000-2 *18 $n $3 $kind $transfer $id $p $from $ann $to "
     "$bob $amount $2 $from-balance $97 $to-balance $3 $left $0"},
    {FUNDED "XREAD STREAMS b $", "*_"},
    {FUNDED "XLEN b", ":1"},
    {OPEN "XRANGE b - +", "*0"},
    {FUNDED "LEDGER.HISTORY b bob", "*0"},
    {FUNDED "LEDGER.HISTORY b eve", "*0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 1; LEDGER.HISTORY b bank",
     "*1 *2 $1700000000000-0 *18 $n $1 $kind $transfer $id $dep $from $bank $to $ann $amount $100 $from-balance $-100 "
     "$to-balance $100 $left $0"},
    {FUNDED "XTRIM b MAXLEN 0", "-ERR the journal of a ledger can only be trimmed with MINID"},
    {FUNDED "XTRIM b MINID 1800000000000", ":0"},
    {FUNDED "XADD b * a 1", MONEY},
    {OPEN "XADD b * a 1", WRONGTYPE},
    /* Nothing else touches a ledger that holds money */
    {FUNDED "SET b 1", MONEY},
    {FUNDED "DEL x b", MONEY},
    {FUNDED "UNLINK b", MONEY},
    {FUNDED "RENAME b c", MONEY},
    {FUNDED "SET c 1; RENAME c b", MONEY},
    {FUNDED "COPY b c", MONEY},
    {FUNDED "SET c 1; COPY c b REPLACE", MONEY},
    {FUNDED "SELECT 1; SET c 1; COPY c b DB 0 REPLACE", MONEY},
    {FUNDED "MOVE b 1", MONEY},
    {FUNDED "GETDEL b", MONEY},
    {FUNDED "SADD s 1; SUNIONSTORE b s", MONEY},
    {FUNDED "RPUSH s 1; SORT s STORE b", MONEY},
    {FUNDED "EXPIRE b 1", MONEY},
    {FUNDED "MSET a 1 b 2", MONEY},
    {FUNDED "IDMP shop x DEL b", MONEY},
    {FUNDED "CHECK XX b DEL b", MONEY},
    {FUNDED "IDMP shop x LEDGER.TRANSFER b p ann bob 100", ID("1")},
    {FUNDED "CHECK XX b LEDGER.TRANSFER b p ann bob 100", ID("1")},
    {FUNDED "CHECK XX b SET foo 2", "+OK"},
    {FUNDED "FLUSHALL", MONEY},
    {FUNDED "FLUSHDB", MONEY},
    {FUNDED "SWAPDB 0 1", MONEY},
    {FUNDED "SELECT 1; SET a 1; FLUSHDB; DBSIZE", ":0"},
    {FUNDED "SET c 1; DEL c", ":1"},
    {FUNDED "DUMP b", "-ERR Redis has no ledgers: a ledger can't be dumped"},
    {FUNDED "GET b", WRONGTYPE},
    {OPEN "EXPIRE b 1", "-ERR a ledger can't expire"},
    {FUNDED "LEDGER.TRANSFER b back ann bank 100; DEL b", ":1"},
    {FUNDED "LEDGER.TRANSFER b back ann bank 100; FLUSHALL", "+OK"},
    {OPEN "COPY b c; LEDGER.BALANCE c ann", "*1 *2 :0 :0"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

/* After some time. */
static const struct {
    const char *before;
    uint64_t seconds;
    const char *after, *reply;
} late_rows[] = {
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10", 9, "LEDGER.BALANCE b ann", "*1 *2 :100 :60"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10", 10, "LEDGER.BALANCE b ann", "*1 *2 :100 :0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10", 10, "LEDGER.POST b p",
     "-NOTPENDING no transfer of this id is pending"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10", 10, "LEDGER.TRANSFER b p ann bob 60 PENDING 10", ID("1")},
    {FUNDED "LEDGER.TRANSFER b p ann bob 60 PENDING 10", 10, "XREAD STREAMS b 1700000000001",
     "=1 |2 $b *1 *2 $1700000010000-0 *18 $n $3 $kind $timeout $id $p $from $ann $to $bob $amount $60 $from-balance "
     "$100 $to-balance $0 $left $0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 101; LEDGER.TRANSFER b more bank ann 1", 599,
     "LEDGER.TRANSFER b p ann bob 101", NO_FUNDS "1"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 101; LEDGER.TRANSFER b more bank ann 1", 600,
     "LEDGER.TRANSFER b p ann bob 101", "$1700000600000-0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 10", 86399, "XTRIM b MINID 1800000000000", ":0"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 10", 86400, "XTRIM b MINID 1800000000000", ":2"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 10", 86400, "XTRIM b MINID 1700000000000-1", ":1"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 10", 86400, "XTRIM b MINID ~ 1800000000000 LIMIT 1", ":1"},
    {OPEN "LEDGER.TRANSFER b p bank bob 1 AND bank bob 2 AND bank bob 3; LEDGER.TRANSFER b q bank bob 1", 86400,
     "XTRIM b MINID ~ 1800000000000 LIMIT 2", ":3"},
    {OPEN "LEDGER.TRANSFER b q bank bob 1; LEDGER.TRANSFER b p bank bob 1 AND bank bob 2 AND bank bob 3", 86400,
     "XTRIM b MINID ~ 1800000000000 LIMIT 3", ":1"},
    {FUNDED "LEDGER.TRANSFER b p ann bob 10 PENDING 90000; LEDGER.TRANSFER b q ann bob 1", 86400,
     "XTRIM b MINID 1800000000000", ":1"},
};

START_TEST(time_has_its_effect)
{
    struct probe probe;
    probe_init(&probe);
    probe_script(&probe, late_rows[_i].before);
    probe_advance(&probe, late_rows[_i].seconds * 1000);
    const char *reply = probe_ask(&probe, late_rows[_i].after);
    ck_assert_msg(strcmp(reply, late_rows[_i].reply) == 0, "%s: got <%s>, want <%s>", late_rows[_i].after, reply,
                  late_rows[_i].reply);
    probe_fini(&probe);
}
END_TEST

static unsigned n_asked;

static bool ask_cb(void *ctx)
{
    (void)ctx;
    n_asked++;
    return true;
}

static unsigned reserved(struct probe *probe)
{
    unsigned sum = 0;
    ck_assert_int_eq(sscanf(probe_ask(probe, "LEDGER.BALANCE b bank"), "*1 *2 :0 :%u", &sum), 1);
    return sum;
}

/* A refusal is final, so what has ended must not cause one. */
START_TEST(reservations_that_have_ended_refuse_no_transfer)
{
    struct probe probe;
    char line[64];
    probe_init(&probe);
    probe.level = (unsigned)_i;
    probe_script(&probe, "LEDGER.OPEN b bank NOFLOOR; LEDGER.OPEN b ann; LEDGER.OPEN b shop");
    probe_ask(&probe, "LEDGER.TRANSFER b dep bank ann 1000");
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(line, sizeof line, "LEDGER.TRANSFER b p%u ann shop 1 PENDING 1", i);
        ck_assert_int_eq(probe_ask(&probe, line)[0], '$');
    }
    probe.time_ms += 1000;
    /* Below level 10, what no release can help is refused without any. */
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.TRANSFER b much ann shop 1001"), NO_FUNDS "1");
    ck_assert_int_eq(strcmp(probe_ask(&probe, "LEDGER.BALANCE b ann"), "*1 *2 :1000 :0") == 0, _i >= 10);
    ck_assert_int_eq(probe_ask(&probe, "LEDGER.TRANSFER b half ann shop 500 AND ann shop 500")[0], '$');
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.BALANCE b ann shop"), "*2 *2 :0 :0 *2 :1000 :0");
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.TRANSFER b more ann shop 1"), NO_FUNDS "1");
    probe_fini(&probe);
}
END_TEST

/* A script's trial releases more of them than its log entry does, and must still get the same reply. */
START_TEST(holds_that_have_timed_out_refuse_no_other_command)
{
    static const struct probe_row commands[] = {
        {"LEDGER.STATE b bank CLOSED", "+OK"}, {"LEDGER.OPEN b bank FLOOR 0", ":0"}, {"LEDGER.DROP b", ":1"}};
    struct probe probe;
    char line[64];
    probe_init(&probe);
    probe_script(&probe, OPEN "SET a 1");
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(line, sizeof line, "LEDGER.TRANSFER b p%u bank ann 1 PENDING 1", i);
        (void)probe_ask(&probe, line);
    }
    probe.time_ms += 1000;
    ck_assert_str_eq(probe_ask(&probe, commands[_i].script), commands[_i].reply);
    probe_fini(&probe);
}
END_TEST

static void count_commands_cb(void *ctx, const struct store_change *change)
{
    struct store_effect effect;
    store_effect_of(change, 1024, 1024, &effect);
    *(unsigned *)ctx += effect.kind == STORE_EFFECT_COMMAND;
    store_effect_fini(&effect);
}

START_TEST(the_feed_does_not_report_trimming_as_the_command_that_meets_it)
{
    unsigned commands = 0;
    struct store_observer observer = {.changed = count_commands_cb, .ctx = &commands};
    struct probe probe;
    char line[64];
    probe_init(&probe);
    probe_script(&probe, OPEN "LEDGER.CONFIG b KEEP 1 NOARCHIVE");
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(line, sizeof line, "LEDGER.TRANSFER b t%u bank ann 1", i);
        (void)probe_ask(&probe, line);
    }
    probe.time_ms += 1000;
    store_observe(probe.store, &observer);
    probe_script(&probe, "LEDGER.POST b unknown; LEDGER.TRANSFER b new bank ann 1");
    ck_assert_str_ne(probe_ask(&probe, "XLEN b"), ":1");
    ck_assert_uint_eq(commands, 1);
    probe_fini(&probe);
}
END_TEST

/* The source had forgotten the ids of over 24 hours. The first tombstone is 23 hours old. */
START_TEST(an_imported_ledger_forgets_ids_on_time)
{
    struct probe probe;
    probe_init(&probe);
    probe_script(&probe,
                 "LEDGER.IMPORT b BEGIN; LEDGER.IMPORT b ADD 1 "
                 "5 type ledger keep 0 added 2 watermark 1699913660000 last-trimmed 1700000000000-0 "
                 "5 type tombstone fingerprint 000000000000000000000001 state done hash 1 entry 1699917200000-0 "
                 "5 type tombstone fingerprint 000000000000000000000002 state done hash 1 entry 1700000000000-0");
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.IMPORT b COMMIT"), "+OK");
    for (unsigned minute = 1; minute <= 60; minute++) {
        probe_advance(&probe, 60000);
        ck_assert_int_eq(strstr(probe_ask(&probe, "LEDGER.EXPORT b 0"), "$1699917200000-0") != NULL, minute < 60);
    }
    probe_fini(&probe);
}
END_TEST

/* Otherwise the writes of the whole group would wait for them. */
START_TEST(reservations_that_are_due_together_end_in_pieces)
{
    struct probe probe;
    char line[64];
    probe_init(&probe);
    probe.level = (unsigned)_i;
    probe_script(&probe, OPEN "SET a 1");
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(line, sizeof line, "LEDGER.TRANSFER b p%u bank ann 1 PENDING 1", i);
        (void)probe_ask(&probe, line);
    }
    probe.time_ms += 1000;
    store_set_pause(probe.store, &(struct store_pause){.ask = ask_cb});
    probe_ask(&probe, "SET a 2");
    const unsigned left = reserved(&probe);
    ck_assert_uint_gt(left, 400);
    ck_assert_uint_lt(left, 1000);
    ck_assert_uint_ge(n_asked, 250 / 32);
    probe_ask(&probe, "LEDGER.OPEN b new");
    ck_assert(_i < 10 ? reserved(&probe) > 100 : reserved(&probe) == 0); /* from 10 on, the leader bounds this */
    for (unsigned i = 0; i < 5; i++) {
        probe_ask(&probe, "SET a 3");
    }
    ck_assert_uint_eq(reserved(&probe), 0);
    probe_fini(&probe);
}
END_TEST

/* BEFORE may name an entry that is not about the account. */
START_TEST(history_begins_anywhere)
{
    struct probe probe;
    char line[64];
    probe_init(&probe);
    probe_script(&probe, FUNDED "LEDGER.OPEN b eve");
    for (unsigned i = 1; i <= 24000; i++) {
        snprintf(line, sizeof line, "LEDGER.TRANSFER b p%u bank %s 1", i, i <= 12000 ? "bob" : "ann");
        (void)probe_ask(&probe, line);
    }
    const char *reply = probe_ask(&probe, "LEDGER.HISTORY b bob BEFORE 1700000000000-23000 COUNT 1");
    ck_assert_ptr_nonnull(strstr(reply, "$p12000 "));
    reply = probe_ask(&probe, "LEDGER.HISTORY b ann BEFORE 1700000000000-2000 COUNT 1");
    ck_assert_ptr_nonnull(strstr(reply, "$dep "));
    ck_assert_str_eq(probe_ask(&probe, "LEDGER.HISTORY b eve BEFORE 1700000000000-12000"), "*0");
    reply = probe_ask(&probe, "LEDGER.HISTORY b ann BEFORE 1700000000000-12000");
    ck_assert_ptr_nonnull(strstr(reply, "$dep "));
    /* A reply that IDMP stores must be the one that nodes of the older version store. */
    probe.level = LEVEL_RETENTION - 1;
    ck_assert_ptr_nonnull(
        strstr(probe_ask(&probe, "IDMP a 1 LEDGER.HISTORY b ann BEFORE 1700000000000-10000"), "$dep "));
    ck_assert_ptr_nonnull(
        strstr(probe_ask(&probe, "IDMP a 2 LEDGER.HISTORY b ann BEFORE 1700000000000-12001"), "$dep "));
    reply = probe_ask(&probe, "IDMP a 3 LEDGER.HISTORY b ann BEFORE 1700000000000-10001");
    ck_assert_msg(strncmp(reply, "-ERR no entry of this account is near", 37) == 0, "%s", reply);
    probe_fini(&probe);
}
END_TEST

START_TEST(long_name_is_an_unknown_account)
{
    static char name[100000];
    const struct iovec argv[] = {arg_of("LEDGER.BALANCE"), arg_of("b"), {name, sizeof name}};
    struct probe probe;
    probe_init(&probe);
    probe_script(&probe, "LEDGER.OPEN b ann");
    ck_assert_str_eq(probe_execute(&probe, argv, 3), "*1 _");
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cmd_ledger");
    TCase *tcase = tcase_create("cmd_ledger");
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_loop_test(tcase, time_has_its_effect, 0, (int)(sizeof late_rows / sizeof late_rows[0]));
    tcase_add_loop_test(tcase, reservations_that_have_ended_refuse_no_transfer, 9, 11);
    tcase_add_loop_test(tcase, reservations_that_are_due_together_end_in_pieces, 9, 11);
    tcase_add_loop_test(tcase, holds_that_have_timed_out_refuse_no_other_command, 0, 3);
    tcase_add_test(tcase, the_feed_does_not_report_trimming_as_the_command_that_meets_it);
    tcase_add_test(tcase, an_imported_ledger_forgets_ids_on_time);
    tcase_add_test(tcase, history_begins_anywhere);
    tcase_add_test(tcase, long_name_is_an_unknown_account);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
