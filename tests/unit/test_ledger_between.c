/* What involves more than one ledger or history: LEDGER.SEND, LEDGER.REPLAY, hashes in LEDGER.ACK, and two imports. */
#include "base/levels.h"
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
    probe.level = LEVEL_RETENTION;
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

START_TEST(a_send_is_reversed_in_both_ledgers_or_in_neither)
{
    expect(&probe, "$...", "LEDGER.SEND e w 1 ann bob 20 UNIT EUR");
    expect(&probe, "$...", "LEDGER.SEND w e 2 bob ann 15 UNIT EUR REVERSES 1");
    expect(&probe, "-IDREUSED ...", "LEDGER.SEND w e 2 bob ann 15 UNIT EUR");
    expect(&probe, "-OVERPAYMENT ...", "LEDGER.SEND w e 3 bob ann 6 UNIT EUR REVERSES 1");
    expect(&probe, "-OVERPAYMENT ...", "LEDGER.SEND w e 3 bob bob 5 UNIT EUR REVERSES 1");
    expect(&probe, "*1 *2 :5 :0", "LEDGER.BALANCE w bob");
    expect(&probe, "...$reversed *1 :15", "LEDGER.GET e 1");
    expect(&probe, "...$reverses $1", "LEDGER.GET w 2");
    expect(&probe, "-ERR a reversal ...", "LEDGER.TRANSFER e 4 ann bob 1 PENDING 5 REVERSES 1");
}
END_TEST

START_TEST(a_suspended_ledger_changes_only_by_a_replay)
{
    static const char *const refused[] = {"TRANSFER e 2 ann bob 1",
                                          "POST e 1",
                                          "VOID e 1",
                                          "OPEN e eve",
                                          "STATE e ann FROZEN",
                                          "LIMIT e ann 5 COUNT 1",
                                          "SEND w e 3 ann bob 1 UNIT EUR"};
    expect(&probe, "$...", "LEDGER.TRANSFER e 1 ann bob 20 PENDING 5");
    expect(&probe, "+OK", "LEDGER.CONFIG e SUSPEND NOARCHIVE");
    probe_advance(&probe, MINUTE_MS);
    settle(&probe);
    for (unsigned i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        expect(&probe, "-NOLEDGER the ledger is suspended ...", "LEDGER.%s", refused[i]);
    }
    expect(&probe, "...$suspended :1", "LEDGER.INFO e");
    ck_assert_uint_eq(number_at(field_of(probe.text, "added")), 3);
    ck_assert_uint_eq(number_at(field_of(probe.text, "entries")), 0);
    expect(&probe, "$...", "LEDGER.REPLAY " T " 0 0 TRANSFER e 2 ann bob 1");
    expect(&probe, "+OK", "LEDGER.CONFIG e RESUME");
    expect(&probe, "-NOTPENDING ...", "LEDGER.POST e 1");
    expect(&probe, "*1 *2 :-1 :0", "LEDGER.BALANCE e ann");
}
END_TEST

START_TEST(a_replayed_hold_gets_its_deadline_when_the_ledger_resumes)
{
    probe_advance(&probe, MINUTE_MS);
    expect(&probe, "$...", "LEDGER.REPLAY " T " 0 0 TRANSFER e 1 ann bob 1 PENDING 3 DEADLINE 1700000003000");
    expect(&probe, "$...", "LEDGER.REPLAY " T " 0 0 TRANSFER e 2 ann bob 1 PENDING 3 DEADLINE 1700000003000");
    expect(&probe, "$...", "LEDGER.REPLAY " T " 0 0 TRANSFER e 3 ann bob 1 PENDING 9000000 DEADLINE 1709000000000");
    expect(&probe, "$...", "LEDGER.REPLAY " T " 0 0 POST e 1");
    expect(&probe, "...$left $0 $seconds $3 $deadline $1700000003000 $unit $EUR",
           "XRANGE e " T "-2 + WITHTERMS COUNT 1 WITHUNITS");
    expect(&probe, "...$left $0", "XRANGE e " T "-2 + COUNT 1");
    expect(&probe, "+OK", "LEDGER.CONFIG e RESUME");
    expect(&probe, "-NOTPENDING ...", "LEDGER.POST e 2");
    ck_assert_uint_eq(number_at(field_of(say(&probe, "LEDGER.GET e 3"), "deadline")), 1709000000000);
    expect(&probe, "-IDREUSED ...", "LEDGER.TRANSFER e 3 ann bob 1 PENDING 5");
    expect(&probe, "-ERR syntax error", "LEDGER.TRANSFER e 4 ann bob 1 PENDING 5 DEADLINE 1709000000000");
}
END_TEST

START_TEST(a_replay_says_when_it_overrules_a_refusal)
{
    expect(&probe, "-NOFUNDS ...", "LEDGER.TRANSFER e 1 bob ann 5");
    expect(&probe, "-NOFUNDS ...", "LEDGER.REPLAY " T " 0 0 TRANSFER e 1 bob ann 5");
    expect(&probe, "$...", "LEDGER.TRANSFER e 2 ann bob 5");
    expect(&probe, "$0-0", "LEDGER.REPLAY " T " 0 0 TRY e 1 bob ann 5");
    expect(&probe, "-NOFUNDS ...", "LEDGER.TRANSFER e 1 bob ann 5");
    expect(&probe, "...$replayed :0 $overrules :1", "LEDGER.REPLAY " T " 0 0 TRANSFER e 1 bob ann 5 WITHSTATUS");
    expect(&probe, "...$replayed :1", "LEDGER.TRANSFER e 1 bob ann 5 WITHSTATUS");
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
    tcase_add_test(tcase, a_send_is_reversed_in_both_ledgers_or_in_neither);
    tcase_add_test(tcase, a_suspended_ledger_changes_only_by_a_replay);
    tcase_add_test(tcase, a_replayed_hold_gets_its_deadline_when_the_ledger_resumes);
    tcase_add_test(tcase, a_replay_says_when_it_overrules_a_refusal);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
