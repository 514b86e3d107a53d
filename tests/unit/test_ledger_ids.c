/* Timed ids: their spellings, their refusals, and clocks. The ledger is from before the hash chain. */
#include "base/levels.h"
#include "store/value/ledger/ledger_refusal.h"
#include "tests/unit/ledger_probe.h"

static struct probe probe;

static void setup(void)
{
    ledger_probe_init(&probe);
    probe.level = LEVEL_RETENTION;
    probe_script(&probe, "LEDGER.CONFIG b KEEP 60 NOARCHIVE TIMEDIDS; LEDGER.OPEN b bank NOFLOOR; LEDGER.OPEN b ann");
    probe.level = STORE_LEVEL_MAX;
}

static void teardown(void)
{
    probe_fini(&probe);
}

static void pass(uint64_t ms)
{
    probe_advance(&probe, ms);
    settle(&probe);
}

/* SPELLINGS: in mixed case. */
static struct word spelled(struct word id, unsigned spelling)
{
    struct word other = {""};
    struct timed_id timed;
    ck_assert(timed_id_parse(arg_of(id.text), &timed));
    (void)timed_id_format(&timed, spelling % SPELLINGS, other.text);
    if (spelling == SPELLINGS) {
        other.text[15] = 'A';
    }
    return other;
}

START_TEST(an_id_pays_once_in_all_spellings)
{
    for (unsigned first = 0; first <= SPELLINGS; first++) {
        const struct word id = timed_id(probe.time_ms, 0), hold = timed_id(probe.time_ms, 2);
        const unsigned own = (first + 1) % (SPELLINGS + 1);
        probe.level = first == 0 ? LEVEL_RETENTION : STORE_LEVEL_MAX;
        expect(&probe, "$...", "LEDGER.TRANSFER b %s bank ann 1", spelled(id, own).text);
        expect(&probe, "$...", "LEDGER.TRANSFER b %s bank ann 1 PENDING 900", spelled(hold, own).text);
        ck_assert_ptr_nonnull(strstr(say(&probe, "XRANGE b - +"), spelled(id, own % SPELLINGS).text));
        probe.level = STORE_LEVEL_MAX;
        for (unsigned round = 0; round < 2; round++) { /* from the journal, then from tombstones */
            for (unsigned i = 0; i <= SPELLINGS; i++) {
                expect(&probe, "%9 ...", "LEDGER.GET b %s", spelled(id, i).text);
                expect(&probe, "...$replayed :1", "LEDGER.TRANSFER b %s bank ann 1 WITHSTATUS", spelled(id, i).text);
                expect(&probe, "-IDREUSED ...", "LEDGER.TRANSFER b %s bank ann 2", spelled(id, i).text);
                expect(&probe, "$...", "LEDGER.POST b %s", spelled(hold, i).text);
            }
            pass(5 * MINUTE_MS);
        }
    }
    expect(&probe, "*1 *2 :14 :0", "LEDGER.BALANCE b ann");
}
END_TEST

START_TEST(a_declined_id_never_pays)
{
    const struct word id = timed_id(probe.time_ms, 0);
    expect(&probe, "-NOFUNDS ...", "LEDGER.TRANSFER b %s ann bank 5", id.text);
    expect(&probe, ":0", "LEDGER.OPEN b ann NOFLOOR");
    for (unsigned hours = 1; hours < 30; hours++) {
        pass(HOUR_MS);
        expect(&probe, hours <= 24 ? "-NOFUNDS ..." : "-IDEXPIRED ...", "LEDGER.TRANSFER b %s ann bank 5",
               spelled(id, hours % SPELLINGS).text);
    }
}
END_TEST

START_TEST(refusals_take_bounded_memory)
{
    const uint64_t first_ms = probe.time_ms - 2 * (uint64_t)LEDGER_REFUSALS_MAX, empty = store_memory(probe.store);
    const struct word oldest = timed_id(first_ms, 0);
    struct value_change ledger;
    struct ledger_head head;
    expect(&probe, "-NOFUNDS ...", "LEDGER.TRANSFER b %s ann bank 5", oldest.text);
    expect(&probe, ":0", "LEDGER.OPEN b ann NOFLOOR");
    pass(11 * MINUTE_MS);
    value_change_begin(&ledger, probe.store, arg_of("b"), keyspace_find(probe.store, arg_of("b")), KEYSPACE_LEDGER);
    ledger_head_read(&ledger.value, &head);
    for (uint64_t i = 1; i <= LEDGER_REFUSALS_MAX + 1000; i++) {
        refusal_add(&ledger, &head, &(struct timed_id){.high = (first_ms + i) << 16},
                    &(struct record){.outcome = LEDGER_NO_FUNDS});
    }
    ledger_head_write(&ledger, &head);
    value_change_end(&ledger, STORE_EVENT_LEDGER);
    ck_assert_uint_eq(number_at(field_of(say(&probe, "LEDGER.INFO b"), "watermark")), first_ms + 1000);
    ck_assert_uint_lt(store_memory(probe.store), 30 * (uint64_t)LEDGER_REFUSALS_MAX);
    expect(&probe, "-IDEXPIRED ...", "LEDGER.TRANSFER b %s ann bank 5", oldest.text);
    expect(&probe, "$...", "LEDGER.TRANSFER b %s ann bank 5", timed_id(probe.time_ms, 0).text);
    pass(DAY_MS);
    ck_assert_uint_lt(store_memory(probe.store), empty + 1000);
}
END_TEST

START_TEST(an_id_from_a_lagging_time_never_pays_twice)
{
    const struct word id = timed_id(probe.time_ms + HOUR_MS, 0);
    expect(&probe, "+OK", "LEDGER.CONFIG b DEDUP 600");
    expect(&probe, "-ERR the time in the id...", "LEDGER.TRANSFER b %s bank ann 1", id.text);
    expect(&probe, "+OK", "lockstep.settings bound " TIMED_ID_CLOCK_SETTING " number %" PRIu64,
           probe.time_ms + HOUR_MS);
    expect(&probe, "-ERR the time in the id...", "LEDGER.TRANSFER b %s bank ann 1",
           timed_id(probe.time_ms + 62 * MINUTE_MS, 0).text);
    for (unsigned minutes = 0; minutes < 90; minutes++) {
        (void)say(&probe, "LEDGER.TRANSFER b %s bank ann 1", id.text);
        expect(&probe, "*1 *2 :1 :0", "LEDGER.BALANCE b ann");
        pass(MINUTE_MS);
    }
    expect(&probe, "-IDEXPIRED ...", "LEDGER.GET b %s", id.text);
}
END_TEST

/* Gives the refusals of b to the ledger c, a page of one element at a time, while time passes. */
static unsigned copy_refusals(uint64_t since_ms, uint64_t page_ms)
{
    char cursor[2 * DUE_BYTES_MAX + 1] = "0";
    unsigned n = 0;
    do {
        const char *page = expect(&probe, "%3 ...", "LEDGER.REFUSALS b %s SINCE %" PRIu64 " COUNT 1", cursor, since_ms),
                   *refusals = field_of(page, "refusals");
        snprintf(cursor, sizeof cursor, "%s", word_at(field_of(page, "cursor")).text);
        if (number_at(refusals) > 0) {
            char words[300] = "";
            const char *at = inside(inside(refusals));
            for (unsigned i = 0; i < 5; i++, at = after(at)) {
                append_text(words, sizeof words, " %s", word_at(at).text);
            }
            n += (unsigned)number_at(expect(&probe, ":...", "LEDGER.REFUSE c 0%s", words));
        }
        pass(page_ms);
    } while (strcmp(cursor, "0") != 0);
    return n;
}

START_TEST(a_scan_misses_no_refusal_that_grows_old_meanwhile)
{
    struct word ids[20];
    probe_script(&probe, "LEDGER.CONFIG c TIMEDIDS; LEDGER.OPEN c bank; LEDGER.OPEN c ann NOFLOOR");
    const uint64_t since_ms = probe.time_ms;
    for (unsigned i = 0; i < 20; i++) {
        ids[i] = timed_id(probe.time_ms - i * HOUR_MS, i);
        expect(&probe, "-NOFUNDS ...", "LEDGER.TRANSFER b %s ann bank 5000", ids[i].text);
        expect(&probe, "$...", "LEDGER.TRANSFER b %s bank ann 1 PENDING 500", timed_id(probe.time_ms, 100 + i).text);
        pass((unsigned)_i * MINUTE_MS);
    }
    pass(1);
    ck_assert_uint_eq(copy_refusals(probe.time_ms, 0), 0);
    ck_assert_uint_eq(copy_refusals(since_ms, 2 * MINUTE_MS), 20);
    for (unsigned i = 0; i < 20; i++) {
        expect(&probe, "-NOFUNDS ...", "LEDGER.TRANSFER c %s ann bank 5000", spelled(ids[i], SPELLING_ULID).text);
        expect(&probe, "-IDREUSED ...", "LEDGER.TRANSFER c %s ann bank 1", ids[i].text);
    }
}
END_TEST

START_TEST(a_restored_watermark_expires_only_unknown_ids)
{
    const struct word paid = timed_id(probe.time_ms - 5, 0), unknown = timed_id(probe.time_ms - 5, 2);
    const uint64_t watermark_ms = probe.time_ms - 1;
    expect(&probe, "$...", "LEDGER.TRANSFER b %s bank ann 1", paid.text);
    expect(&probe, "-ERR a reason...", "LEDGER.REFUSE b %" PRIu64 " %s 1 0 99 0", watermark_ms, unknown.text);
    expect(&probe, "-ERR the watermark...", "LEDGER.REFUSE b %" PRIu64, probe.time_ms + 2 * DAY_MS);
    expect(&probe, "_", "LEDGER.GET b %s", unknown.text);
    expect(&probe, ":0", "LEDGER.REFUSE b %" PRIu64 " %s 1 0 3 0", watermark_ms, paid.text);
    expect(&probe, ":0", "LEDGER.REFUSE b 7");
    ck_assert_uint_eq(number_at(field_of(say(&probe, "LEDGER.INFO b"), "watermark")), watermark_ms);
    expect(&probe, "-IDEXPIRED ...", "LEDGER.TRANSFER b %s bank ann 1", unknown.text);
    expect(&probe, "...$replayed :1", "LEDGER.TRANSFER b %s bank ann 1 WITHSTATUS", paid.text);
    expect(&probe, "$...", "LEDGER.TRANSFER b %s bank ann 1", timed_id(probe.time_ms, 4).text);
}
END_TEST

START_TEST(a_tried_replay_moves_no_money)
{
    const struct word id = timed_id(probe.time_ms, 0);
    expect(&probe, "-NOFUNDS ...", "LEDGER.REPLAY 1 0 0 TRY b %s ann bank 1", id.text);
    expect(&probe, "$0-0", "LEDGER.REPLAY 1 0 0 TRY b %s bank ann 1", id.text);
    expect(&probe, "_", "LEDGER.GET b %s", id.text);
    expect(&probe, "*1 *2 :0 :0", "LEDGER.BALANCE b ann");
    probe.level = LEVEL_CHAIN;
    expect(&probe, "-ERR syntax error", "LEDGER.REPLAY 1 0 0 TRY b %s bank ann 1", id.text);
}
END_TEST

START_TEST(an_appended_id_is_not_forgotten_above_the_watermark)
{
    expect(&probe, "+OK", "LEDGER.CONFIG b DEDUP 600");
    pass(2 * HOUR_MS);
    const struct word id = timed_id(probe.time_ms, 0);
    expect(&probe, "$...", "LEDGER.REPLAY 1 0 0 TRANSFER b %s bank ann 1", id.text);
    for (unsigned minutes = 0; minutes < 30; minutes++) {
        pass(MINUTE_MS);
        (void)say(&probe, "LEDGER.TRANSFER b %s bank ann 1", id.text);
        expect(&probe, "*1 *2 :1 :0", "LEDGER.BALANCE b ann");
    }
    expect(&probe, "-IDEXPIRED ...", "LEDGER.GET b %s", id.text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger_ids");
    TCase *tcase = tcase_create("ledger_ids");
    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, an_id_pays_once_in_all_spellings);
    tcase_add_test(tcase, a_declined_id_never_pays);
    tcase_add_test(tcase, refusals_take_bounded_memory);
    tcase_add_test(tcase, an_id_from_a_lagging_time_never_pays_twice);
    tcase_add_loop_test(tcase, a_scan_misses_no_refusal_that_grows_old_meanwhile, 0, 2);
    tcase_add_test(tcase, a_restored_watermark_expires_only_unknown_ids);
    tcase_add_test(tcase, a_tried_replay_moves_no_money);
    tcase_add_test(tcase, an_appended_id_is_not_forgotten_above_the_watermark);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
