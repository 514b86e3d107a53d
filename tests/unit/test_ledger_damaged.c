/* LEDGER.IMPORT of damaged records: either nothing is imported, or the result is a ledger that works. */
#include "store/arg.h"
#include "tests/unit/admitted.h"
#include "tests/unit/store_probe.h"

#define RECORDS_MAX 64u
#define WORDS_MAX 64u

struct record {
    unsigned n;
    const char *words[WORDS_MAX];
};

struct file {
    char *text;
    unsigned n;
    struct record records[RECORDS_MAX];
};

/* Words in the probe's text begin with " $", and records with " *". */
static void export(struct probe *probe, struct file *file)
{
    file->text = strdup(probe_ask(probe, "LEDGER.EXPORT b 0 COUNT 1000"));
    file->n = 0;
    ck_assert_int_eq(strncmp(file->text, "*2 $0 *", 7), 0);
    for (char *at = strchr(file->text + 7, ' '); at != NULL; at = strchr(at + 1, ' ')) {
        if (at[1] == '*') {
            ck_assert_uint_lt(file->n, RECORDS_MAX - 1);
            file->records[file->n++].n = 0;
            *at = '\0';
        } else if (at[1] == '$' && file->n > 0) {
            struct record *record = &file->records[file->n - 1];
            record->words[record->n++] = at + 2;
            *at = '\0';
        }
    }
}

/* With every type of record, and holds that are open or ended, and trimmed or not. */
static void export_sample(struct file *file)
{
    struct probe probe;
    probe_init(&probe);
    probe_script(&probe, "LEDGER.CONFIG b KEEP 5 NOARCHIVE; LEDGER.OPEN b bank NOFLOOR; LEDGER.OPEN b ann META m; "
                         "LEDGER.OPEN b bob; LEDGER.LIMIT b ann 60 AMOUNT 500; LEDGER.TRANSFER b t1 bank ann 100; "
                         "LEDGER.TRANSFER b h1 ann bob 7 AND ann bank 2 PENDING 50 DATA d; "
                         "LEDGER.TRANSFER b h2 ann bob 3 PENDING 50; LEDGER.POST b h2 2; "
                         "LEDGER.TRANSFER b h3 ann bob 4 PENDING 50");
    probe_advance(&probe, 6000);
    probe_script(&probe, "LEDGER.CONSUMER CREATE b c; LEDGER.OPEN b usd UNIT USD; LEDGER.VOID b h3; "
                         "LEDGER.TRANSFER b t2 ann bob 5 AND bob bank 1; LEDGER.TRANSFER b t3 bob ann 99; "
                         "LEDGER.TRANSFER b h4 bob ann 1 PENDING 50; LEDGER.TRANSFER b h5 ann bob 9 PENDING 50; "
                         "LEDGER.POST b h5");
    export(&probe, file);
    probe_fini(&probe);
}

/* Admission relies on the bound of what each call adds. */
static const char *add(struct probe *probe, unsigned sequence, const struct record *record)
{
    char numbers[2][16];
    snprintf(numbers[0], sizeof numbers[0], "%u", sequence);
    snprintf(numbers[1], sizeof numbers[1], "%u", record->n / 2);
    struct iovec argv[5 + WORDS_MAX] = {arg_of("LEDGER.IMPORT"), arg_of("b"), arg_of("ADD"), arg_of(numbers[0]),
                                        arg_of(numbers[1])};
    for (unsigned i = 0; i < record->n; i++) {
        argv[5 + i] = arg_of(record->words[i]);
    }
    const struct store_request request = {
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = 5 + record->n};
    const uint64_t most = store_memory(probe->store) + admitted_bytes(probe->store, &request);
    const char *reply = probe_execute(probe, argv, request.argc);
    ck_assert_uint_le(store_memory(probe->store), most);
    return reply;
}

static bool import(struct probe *probe, const struct file *file)
{
    const char *reply = probe_script(probe, "LEDGER.DROP b FORCE; LEDGER.IMPORT b BEGIN");
    for (unsigned i = 0; i < file->n && reply[0] == '+'; i++) {
        reply = add(probe, i + 1, &file->records[i]);
    }
    reply = reply[0] == '+' ? probe_ask(probe, "LEDGER.IMPORT b COMMIT") : reply;
    if (reply[0] == '+') {
        return true;
    }
    ck_assert_msg(strstr(reply, "nothing was imported") != NULL, "%s", reply);
    ck_assert_uint_eq(store_memory(probe->store), 0);
    return false;
}

/* If the file is accepted: once all holds have timed out and all entries are trimmed, the money is the sample's, and
 * the ledger passes the checks of another import. */
static bool is_accepted(const struct file *file)
{
    struct probe probe;
    struct file again;
    probe_init(&probe);
    const bool accepted = import(&probe, file);
    if (accepted) {
        probe_script(&probe, "LEDGER.HOLDS b 0; LEDGER.HISTORY b ann; LEDGER.CONSUMER DESTROY b c");
        probe_advance(&probe, 100000);
        probe_advance(&probe, 100000);
        ck_assert_str_eq(probe_ask(&probe, "LEDGER.BALANCE b bank ann bob"), "*3 *2 :-99 :0 *2 :84 :0 *2 :15 :0");
        export(&probe, &again);
        ck_assert(import(&probe, &again));
        free(again.text);
    }
    probe_fini(&probe);
    return accepted;
}

START_TEST(any_value_may_be_wrong)
{
    static const char *const values[] = {
        "", "0", "2", "-1", "9223372036854775808", "bob", "h4", "pending", "1700000006000-1"};
    unsigned counts[2] = {0};
    struct file file;
    export_sample(&file);
    ck_assert(is_accepted(&file));
    for (struct record *record = file.records; record < file.records + file.n; record++) {
        for (unsigned i = 1; i < record->n; i += 2) {
            const char *right = record->words[i];
            for (unsigned k = 0; k < sizeof values / sizeof values[0]; k++) {
                record->words[i] = values[k];
                counts[is_accepted(&file)]++;
            }
            record->words[i] = right;
        }
    }
    ck_assert_uint_gt(counts[false], 1000);
    ck_assert_uint_gt(counts[true], 100);
    free(file.text);
}
END_TEST

START_TEST(missing_or_repeated_record_about_money_is_noticed)
{
    struct file file;
    export_sample(&file);
    for (unsigned i = 0; i < file.n; i++) {
        const char *type = file.records[i].words[1];
        struct file without = file, twice = file;
        memmove(without.records + i, file.records + i + 1, (--without.n - i) * sizeof file.records[0]);
        memmove(twice.records + i + 1, file.records + i, (twice.n++ - i) * sizeof file.records[0]);
        ck_assert_msg(is_accepted(&without) == (strstr("limit refusal tombstone consumer", type) != NULL), "%s", type);
        ck_assert_msg(is_accepted(&twice) == (strcmp(type, "tombstone") == 0), "%s", type);
    }
    free(file.text);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger_damaged");
    TCase *tcase = tcase_create("ledger_damaged");
    tcase_add_test(tcase, any_value_may_be_wrong);
    tcase_add_test(tcase, missing_or_repeated_record_about_money_is_noticed);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
