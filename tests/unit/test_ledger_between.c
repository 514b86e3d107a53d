/* What involves more than one ledger or history: LEDGER.SEND, LEDGER.REPLAY, hashes in LEDGER.ACK, and two imports. */
#include "tests/unit/ledger_probe.h"

#define T "1700000000000"

static struct probe probe;

static void setup(void)
{
    ledger_probe_init(&probe);
    for (const char *key = "enw"; *key != '\0'; key++) {
        expect(&probe, "+OK", "LEDGER.CONFIG %c KEEP 0 DEDUP 600", *key);
        expect(&probe, ":1", "LEDGER.OPEN %c ann UNIT EUR FLOOR -100", *key);
        expect(&probe, ":1", "LEDGER.OPEN %c bob UNIT EUR", *key);
    }
}

static void teardown(void)
{
    probe_fini(&probe);
}

START_TEST(a_send_pays_once_and_keeps_the_sum)
{
    expect(&probe, "...$replayed :0", "LEDGER.SEND e w 1 ann bob 20 UNIT EUR DATA x WITHSTATUS");
    expect(&probe, "...$replayed :1", "LEDGER.SEND e w 1 ann bob 20 UNIT EUR DATA x WITHSTATUS");
    expect(&probe, "-IDREUSED ...", "LEDGER.SEND e w 1 ann ann 20 UNIT EUR DATA x");
    expect(&probe, "-IDREUSED ...", "LEDGER.SEND n w 1 ann bob 20 UNIT EUR DATA x");
    expect(&probe, "-IDREUSED ...", "LEDGER.SEND e n 1 ann bob 20 UNIT EUR DATA x");
    expect(&probe, "-NOTSAMEUNIT ...", "LEDGER.SEND e w 2 ann bob 20");
    expect(&probe, "-NOLEDGER ...", "LEDGER.SEND e none 3 ann bob 20 UNIT EUR");
    expect(&probe, "-ERR ...", "LEDGER.SEND e e 3 ann bob 20 UNIT EUR");
    expect(&probe, "-ERR ...", "LEDGER.SEND e n 3 clearing:w:EUR bob 20 UNIT EUR");
    expect(&probe, "*2 *2 :-20 :0 *2 :20 :0", "LEDGER.BALANCE e ann clearing:w:EUR");
    expect(&probe, "*2 *2 :20 :0 *2 :-20 :0", "LEDGER.BALANCE w bob clearing:e:EUR");
    expect(&probe, "*1 _", "LEDGER.BALANCE e clearing:w");
    expect(&probe, "+OK", "LEDGER.CONFIG n TIMEDIDS");
    expect(&probe, "-ERR only one ...", "LEDGER.SEND n w %s ann bob 20 UNIT EUR", timed_id(probe.time_ms, 0).text);
    expect(&probe, ":2", "XLEN n");
}
END_TEST

START_TEST(a_refusal_by_either_ledger_is_final)
{
    for (unsigned i = 0; i < 2; i++) {
        expect(&probe, "-NOFUNDS ...", "LEDGER.SEND e w 1 ann bob 101 UNIT EUR");
        expect(&probe, "-NOACCOUNT ...", "LEDGER.SEND e w 2 ann eve 1 UNIT EUR");
        probe_script(&probe, "LEDGER.OPEN e ann NOFLOOR; LEDGER.OPEN w eve UNIT EUR");
    }
    expect(&probe, "*1 *2 :0 :0", "LEDGER.BALANCE e ann");
}
END_TEST

START_TEST(a_send_that_one_ledger_has_forgotten_does_not_pay)
{
    expect(&probe, "$...", "LEDGER.SEND e w 1 ann bob 20 UNIT EUR");
    expect(&probe, "$...", "LEDGER.SEND w e 2 ann bob 20 UNIT EUR");
    expect(&probe, "+OK", "LEDGER.CONFIG w NOARCHIVE");
    for (unsigned i = 0; i < 20; i++) {
        probe_advance(&probe, MINUTE_MS);
    }
    expect(&probe, "-IDEXPIRED only the source ...", "LEDGER.SEND e w 1 ann bob 20 UNIT EUR");
    expect(&probe, "-IDEXPIRED only the destination ...", "LEDGER.SEND w e 2 ann bob 20 UNIT EUR");
    probe_script(&probe, "LEDGER.DROP w FORCE; LEDGER.OPEN w bob UNIT EUR");
    expect(&probe, "-IDEXPIRED only the source ...", "LEDGER.SEND e w 1 ann bob 20 UNIT EUR");
    expect(&probe, "*1 _", "LEDGER.BALANCE w clearing:e:EUR");
}
END_TEST

START_TEST(an_acknowledgement_needs_the_ledgers_own_hash)
{
    const struct word own = word_at(field_of(say(&probe, "LEDGER.INFO e AT 1"), "hash"));
    const struct word other = word_at(field_of(say(&probe, "LEDGER.INFO w AT 1"), "hash"));
    expect(&probe, ":1", "LEDGER.CONSUMER CREATE e c");
    for (unsigned i = 0; i < 2; i++) {
        expect(&probe, "-NOENTRY ...", "LEDGER.ACK e c 1 " T "-0 HASH %s SEAL wrong", other.text);
        expect(&probe, i == 0 ? ":1" : ":0", "LEDGER.ACK e c 1 " T "-0 HASH %s SEAL right", own.text);
    }
    expect(&probe, ":1", "LEDGER.ACK e c 2 " T "-1");
    ck_assert_ptr_nonnull(strstr(say(&probe, "LEDGER.INFO e"), "$seal $right"));
}
END_TEST

START_TEST(a_replay_takes_back_only_timeouts_that_nobody_has_stored)
{
    for (const char *key = "enw"; *key != '\0'; key++) {
        expect(&probe, "$" T "-2", "LEDGER.TRANSFER %c h ann bob 5 AND ann bob 1 PENDING 1", *key);
        expect(&probe, ":1", "LEDGER.CONSUMER CREATE %c c", *key);
        expect(&probe, ":1", "LEDGER.ACK %c c 4 " T "-3", *key);
    }
    probe_advance(&probe, 2000);
    settle(&probe);
    expect(&probe, ":1", "LEDGER.ACK n c 5 1700000002000-0");
    expect(&probe, "$...", "LEDGER.TRANSFER w new ann bob 1");
    expect(&probe, "-NOENTRY ...", "LEDGER.REPLAY " T " 5 " T "-3 POST n h");
    expect(&probe, "-NOENTRY ...", "LEDGER.REPLAY " T " 5 " T "-3 POST w h");
    expect(&probe, "-NOENTRY ...", "LEDGER.REPLAY 1700000002001 6 1700000002000-0 POST e h");
    expect(&probe, "$" T "-4", "LEDGER.REPLAY " T " 5 " T "-3 POST e h");
    expect(&probe, "_", "LEDGER.REPLAY " T " 5 " T "-3 POST e h");
    expect(&probe, "*2 *2 :-6 :0 *2 :6 :0", "LEDGER.BALANCE e ann bob");
    expect(&probe, "*2 ...", "LEDGER.HISTORY e ann");
}
END_TEST

START_TEST(a_replay_takes_back_timeouts_from_before_the_chain)
{
    probe.level = STORE_LEVEL_RETENTION;
    probe_script(
        &probe,
        "LEDGER.CONFIG o KEEP 0; LEDGER.OPEN o a NOFLOOR; LEDGER.OPEN o b; LEDGER.TRANSFER o h a b 5 PENDING 1");
    probe_advance(&probe, 2000);
    probe.level = STORE_LEVEL_MAX;
    expect(&probe, "$" T "-3", "LEDGER.REPLAY " T " 4 " T "-2 POST o h");
    ck_assert_uint_eq(number_at(field_of(say(&probe, "LEDGER.INFO o"), "chain-start")), 3);
}
END_TEST

START_TEST(an_import_takes_no_steps_of_another)
{
    expect(&probe, "+OK", "LEDGER.IMPORT i TOKEN 1 BEGIN");
    expect(&probe, "-BUSYKEY ...", "LEDGER.IMPORT i TOKEN 2 BEGIN");
    expect(&probe, "+OK", "LEDGER.IMPORT i ABORT");
    expect(&probe, "+OK", "LEDGER.IMPORT i TOKEN 2 BEGIN");
    expect(&probe, "-NOLEDGER another ...", "LEDGER.IMPORT i TOKEN 1 ADD 1 1 type ledger");
    expect(&probe, "-NOLEDGER another ...", "LEDGER.IMPORT i ADD 1 1 type ledger");
    expect(&probe, "-NOLEDGER another ...", "LEDGER.IMPORT i TOKEN 1 ABORT");
    expect(&probe, "+OK", "LEDGER.IMPORT i TOKEN 2 ADD 1 1 type ledger");
    expect(&probe, "+OK", "LEDGER.IMPORT i TOKEN 2 COMMIT");
    expect(&probe, "-NOLEDGER another ...", "LEDGER.IMPORT i TOKEN 1 COMMIT");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger_between");
    TCase *tcase = tcase_create("ledger_between");
    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_send_pays_once_and_keeps_the_sum);
    tcase_add_test(tcase, a_refusal_by_either_ledger_is_final);
    tcase_add_test(tcase, a_send_that_one_ledger_has_forgotten_does_not_pay);
    tcase_add_test(tcase, an_acknowledgement_needs_the_ledgers_own_hash);
    tcase_add_test(tcase, a_replay_takes_back_only_timeouts_that_nobody_has_stored);
    tcase_add_test(tcase, a_replay_takes_back_timeouts_from_before_the_chain);
    tcase_add_test(tcase, an_import_takes_no_steps_of_another);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
