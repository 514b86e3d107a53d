/* Ledgers behave as in release 0.3.0: at its feature level in every byte, and at later levels in their replies, as long
 * as nobody configures them. With --print, the program writes the transcript that tests/golden/ holds. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "tests/unit/golden.h"
#include "tests/unit/migration_probe.h"

#define RELEASED_LEVEL 8u
#define DAY_MS 86400000u

struct history {
    unsigned accounts, ids, steps;
};

/* From a ledger that is packed into its key to one with several levels of nodes. */
static const struct history histories[] = {{3, 4, 300}, {8, 60, 4000}, {1500, 8000, 12000}};

static const char *const edge_cases[] = {
    "LEDGER.TRANSFER b t x y 1",
    "LEDGER.POST b t",
    "LEDGER.VOID b t",
    "LEDGER.BALANCE b x",
    "LEDGER.HISTORY b x",
    "LEDGER.OPEN b x FLOOR 1",
    "EXISTS b",
    "LEDGER.OPEN b x NOFLOOR",
    "LEDGER.OPEN b y",
    "LEDGER.OPEN b z FLOOR -9223372036854775807",
    "LEDGER.OPEN b z FLOOR -9223372036854775808",
    "LEDGER.OPEN b z FLOOR -9223372036854775809",
    "LEDGER.OPEN b z FLOOR -0",
    "LEDGER.OPEN b z FLOOR 0 NOFLOOR",
    "LEDGER.OPEN b z UNIT EUR",
    "LEDGER.OPEN b z UNIT #17",
    "LEDGER.OPEN b #129",
    "LEDGER.TRANSFER b t x y 0",
    "LEDGER.TRANSFER b t x y -1",
    "LEDGER.TRANSFER b t x y 01",
    "LEDGER.TRANSFER b t x y +1",
    "LEDGER.TRANSFER b t x y 9223372036854775808",
    "LEDGER.TRANSFER none t x y 9223372036854775808",
    "LEDGER.TRANSFER b t x x 9223372036854775808",
    "LEDGER.TRANSFER b t x x 1",
    "LEDGER.TRANSFER b #129 x y 1",
    "LEDGER.TRANSFER b t x y 1 AND x y",
    "LEDGER.TRANSFER b t x y 1 PENDING 0",
    "LEDGER.TRANSFER b t x y 1 PENDING 31622401",
    "LEDGER.TRANSFER b t x y 1 PENDING 1 PENDING 1",
    "LEDGER.TRANSFER b t x y 1 DATA",
    "LEDGER.TRANSFER b t x y 1 DATA #4097",
    "LEDGER.TRANSFER b WITHSTATUS x y 2 AND x z 1 PENDING 9 DATA WITHSTATUS",
    "LEDGER.POST b WITHSTATUS 1",
    "LEDGER.POST b t 0",
    "LEDGER.POST b t 9223372036854775808",
    "LEDGER.POST b t 1 1",
    "LEDGER.POST b t x 1",
    "LEDGER.VOID b t 1",
    "LEDGER.VOID b WITHSTATUS",
    "LEDGER.TRANSFER b most x y 9223372036854775807",
    "LEDGER.TRANSFER b above z y 1",
    "LEDGER.TRANSFER b held z y 1 PENDING 9",
    "LEDGER.POST b held",
    "LEDGER.TRANSFER b least x z 1",
    "LEDGER.TRANSFER b below x z 1",
    "LEDGER.TRANSFER b reserve z y 9223372036854775807 PENDING 9",
    "LEDGER.BALANCE b x y z",
    "LEDGER.HISTORY b x COUNT x",
    "LEDGER.HISTORY b x COUNT -1",
    "LEDGER.HISTORY b x BEFORE x",
    "XTRIM b MAXLEN 0",
    "XADD b * a 1",
    "DEL b",
    "EXPIRE b 1",
    "SET text 1",
    "LEDGER.TRANSFER text t x y 1",
    "LEDGER.TRANSFER text t x y 0",
    "LEDGER.OPEN empty x",
    "DEL empty",
};

/* IDMP stores replies, so even the errors must be those that a node of the release gives. */
static const char *const later_options[] = {
    "LEDGER.OPEN b x META text",     "LEDGER.TRANSFER b t x y 1 WITHSTATUS", "LEDGER.TRANSFER b t x y 1 WITHBALANCES",
    "LEDGER.POST b held WITHSTATUS", "LEDGER.POST b held AMOUNTS 1 1",       "LEDGER.VOID b held WITHSTATUS",
};

static struct probe probe;
static FILE *golden; /* NULL: the transcript is printed */
static bool prints;
static uint64_t random_state;

__attribute__((format(printf, 2, 3))) static void transcribe(bool is_pinned, const char *format, ...)
{
    char line[400], wanted[400];
    va_list args;
    va_start(args, format);
    ck_assert_int_lt(vsnprintf(line, sizeof line, format, args), sizeof line);
    va_end(args);
    if (golden == NULL) {
        puts(line);
        return;
    }
    ck_assert_ptr_nonnull(fgets(wanted, sizeof wanted, golden));
    wanted[strcspn(wanted, "\n")] = '\0';
    if (is_pinned) {
        ck_assert_str_eq(line, wanted);
    }
}

static unsigned draw(unsigned n)
{
    return below(&random_state, n);
}

/* The arguments mostly follow from the id, so that most repeats are retries. */
static const char *transfer(const struct history *history, unsigned id)
{
    uint64_t state = id + (draw(20) == 0);
    char legs[800] = "";
    for (unsigned i = 0, n = id % 4 == 3 ? 1 + below(&state, 17) : 1; i < n; i++) {
        const unsigned from = below(&state, history->accounts);
        const unsigned to = (from + 1 + below(&state, history->accounts - 1)) % history->accounts;
        append_text(legs, sizeof legs, "%s a%u a%u %u", i > 0 ? " AND" : "", from,
                    id % 23 == 9 ? history->accounts : to, 1 + below(&state, 300));
    }
    if (id % 3 == 0) {
        append_text(legs, sizeof legs, " PENDING %u", 1 + below(&state, id % 2 == 0 ? 60 : 100000));
    }
    if (id % 5 == 4) {
        append_text(legs, sizeof legs, " DATA #%u", 1 + below(&state, id % 50 == 4 ? 4096 : 30));
    }
    return say(&probe, "LEDGER.TRANSFER b t%u%s", id, legs);
}

static const char *step(const struct history *history)
{
    const unsigned id = draw(history->ids), account = draw(history->accounts), number = 1 + draw(300);
    const uint64_t past_ms = probe.time_ms - draw(2 * DAY_MS);
    switch (draw(24)) {
    case 0:
        probe_advance(&probe, draw(draw(history->steps / 300) == 0 ? DAY_MS : 20000));
        return say(&probe, "XLEN b");
    case 1:
        return say(&probe, "LEDGER.POST b t%u", id);
    case 2:
        return say(&probe, "LEDGER.POST b t%u %u", id, number);
    case 3:
        return say(&probe, "LEDGER.VOID b t%u", id);
    case 4:
        return say(&probe, "LEDGER.OPEN b a%u FLOOR -%u", account, number * 10);
    case 5:
        return say(&probe, "LEDGER.BALANCE b a%u nobody", account);
    case 6:
        return say(&probe, "LEDGER.HISTORY b a%u COUNT 3", account);
    case 7:
        return say(&probe, "LEDGER.HISTORY b a%u BEFORE %" PRIu64 " COUNT 2", account, past_ms);
    case 8:
        return say(&probe, "XRANGE b %" PRIu64 " + COUNT 3", past_ms);
    case 9:
        return say(&probe, "XREVRANGE b + - COUNT 5");
    case 10:
        return say(&probe, "XINFO STREAM b");
    case 11:
        return say(&probe, "XTRIM b MINID %" PRIu64, past_ms);
    case 12:
        return say(&probe, "XTRIM b MINID ~ %" PRIu64 " LIMIT %u", past_ms, number % 8);
    default:
        return transfer(history, id);
    }
}

static void run_history(const struct history *history, unsigned level)
{
    uint64_t replies = 0, digests = 0;
    probe_init(&probe);
    probe.level = LEVEL_JOURNAL - 1; /* its transfers have records of another kind */
    random_state = history->steps;
    for (unsigned i = 0; i < history->accounts; i++) {
        say(&probe, "LEDGER.OPEN b a%u UNIT %s %s", i, i % 50 == 7 ? "USD" : "EUR", i % 9 == 1 ? "" : "NOFLOOR");
    }
    for (unsigned i = 1; i <= history->steps; i++) {
        const char *reply = step(history);
        replies = XXH3_64bits_withSeed(reply, strlen(reply), replies);
        digests = digests * 31 + store_digest(probe.store);
        if (i % (history->steps / 5) == 0) {
            struct bytes snapshot = snapshot_all(probe.store);
            transcribe(true, "%u accounts, step %u: replies %016" PRIx64 ", entries %s", history->accounts, i, replies,
                       say(&probe, "XLEN b") + 1);
            transcribe(level == RELEASED_LEVEL, "  digests %016" PRIx64 ", memory %" PRIu64 ", snapshot %016" PRIx64,
                       digests, store_memory(probe.store), (uint64_t)XXH3_64bits(snapshot.data, snapshot.len));
            bytes_fini(&snapshot);
            probe.level = level;
        }
    }
    probe_fini(&probe);
}

static void run_edge_cases(unsigned level)
{
    probe_init(&probe);
    probe.level = level;
    for (size_t i = 0; i < sizeof edge_cases / sizeof edge_cases[0]; i++) {
        transcribe(true, "%s: %s", edge_cases[i], say(&probe, "%s", edge_cases[i]));
    }
    for (size_t i = 0; i < sizeof later_options / sizeof later_options[0]; i++) {
        transcribe(level == RELEASED_LEVEL, "%s: %s", later_options[i], say(&probe, "%s", later_options[i]));
    }
    probe_fini(&probe);
}

START_TEST(ledgers_behave_as_released)
{
    golden = prints ? NULL : golden_open("ledger-level8.txt");
    for (size_t i = 0; i < sizeof histories / sizeof histories[0]; i++) {
        run_history(&histories[i], (unsigned)_i);
    }
    run_edge_cases((unsigned)_i);
    if (golden != NULL) {
        ck_assert_int_eq(fgetc(golden), EOF);
        fclose(golden);
    }
}
END_TEST

int main(int argc, char **argv)
{
    Suite *suite = suite_create("ledger_released");
    TCase *tcase = tcase_create("ledger_released");
    prints = argc == 2 && strcmp(argv[1], "--print") == 0;
    tcase_add_loop_test(tcase, ledgers_behave_as_released, RELEASED_LEVEL,
                        prints ? RELEASED_LEVEL + 1 : STORE_LEVEL_MAX + 1);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
