/* What `lockstep ledger replay` prints: the result on standard output, and advice on standard error. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/ledger/replay/replay.h"

/* The first column is printed only if several ledgers are replayed. */
static const struct listing_column columns[] = {{"ledger", LISTING_TEXT},   {"n", LISTING_COUNT},
                                                {"kind", LISTING_TEXT},     {"id", LISTING_TEXT},
                                                {"from", LISTING_TEXT},     {"to", LISTING_TEXT},
                                                {"amount", LISTING_AMOUNT}, {"data", LISTING_TEXT},
                                                {"error", LISTING_TEXT},    {0}};

void replay_note(const struct replay *r, const struct replay_ledger *l, const char *format, ...)
{
    va_list args;
    fputs("lockstep ledger replay: ", stderr);
    if (l != NULL && r->n > 1) {
        fprintf(stderr, "%.*s: ", RECORD_SHOWN(l->client.key));
    }
    va_start(args, format);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
}

static uint64_t end_ms_of(const struct replay_ledger *l)
{
    return journal_id_ms(request_arg(l->fork.end.id));
}

static void count_cb(void *count, void *hold)
{
    *(uint64_t *)count += ((const struct hold *)hold)->key.leg == 0;
}

static void advise_on_archive(const struct replay *r, const struct replay_ledger *l)
{
    char name[SEGMENT_NAME_MAX];
    if (!l->is_exact) {
        replay_note(r, l,
                    "note: %s, so the replayed entries have new numbers and times. The archiver says how to continue "
                    "the archive",
                    l->fork.is_used || l->n_left_out == 0 ? "the ledger has changed since the restore"
                                                          : "a change was left out");
    } else if (l->fork.has_other_chain) {
        replay_note(r, l, "note: the ledger has another id than the archive, so it needs a new one");
    } else if (l->cut_n != UINT64_MAX) {
        replay_note(r, l,
                    "note: the ledger ends before entry %" PRIu64
                    ". With --append, the command brings back the later changes that still fit. To go on from here, "
                    "move %s and the later numbers out of the archive, keep them as evidence, and run lockstep ledger "
                    "archive with --once --adopt",
                    l->cut_n, segment_name(l->cut_segment, name));
    } else if (l->n_replayed > 0 && !r->is_incomplete) {
        replay_note(r, l,
                    "note: if this ledger replaces the original, run lockstep ledger archive with --once --adopt");
    }
}

static void print_notes(const struct replay *r, const struct replay_ledger *l)
{
    char until[40];
    uint64_t n_holds = 0;
    point_format_time(until, end_ms_of(l));
    replay_note(r, l, "note: not in the archive, and so not restored: changes after %s, %s%s", until,
                l->fork.lacks_refusals ? "refusals" : "refusals after the archiver's last run",
                l->settings.len == 0 || !l->client.has_terms ? ", META and LEDGER.CONFIG" : "");
    named_each(l->open.holds, count_cb, &n_holds);
    if (n_holds > 0) {
        replay_note(r, l, "note: %" PRIu64 " open holds have lost their deadlines, and time out in %" PRIu32 " seconds",
                    n_holds, replay_hold_s(r));
    }
    advise_on_archive(r, l);
}

static int print_listing(const struct replay *r, bool is_exact)
{
    char digits[5][RECORD_DIGITS_MAX], until[40];
    struct listing listing = {.name = "entries", .columns = columns + (r->n == 1)};
    uint64_t n_replayed = 0, n_present = 0, n_left_out = 0, until_ms = UINT64_MAX;
    struct record summary = {0};
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        n_replayed += l->n_replayed;
        n_present += l->n_present;
        n_left_out += l->n_left_out;
        until_ms = end_ms_of(l) < until_ms ? end_ms_of(l) : until_ms;
        lines_add(&listing.rows, l->left_out.data, l->left_out.len);
    }
    point_format_time(until, until_ms);
    record_append(&summary, "replayed", record_digits(digits[0], n_replayed));
    record_append(&summary, "present", record_digits(digits[1], n_present));
    record_append(&summary, "refused", record_digits(digits[2], n_left_out));
    record_append(&summary, "mode", request_arg(is_exact ? "exact" : "appended"));
    record_append(&summary, "until", request_arg(until));
    record_append(&summary, "torn", record_digits(digits[3], r->n_halves));
    if (r->n_overruled > 0) {
        record_append(&summary, "changed", record_digits(digits[4], r->n_overruled));
    }
    const int code = listing_print(&listing, r->options->format, &summary);
    free(listing.rows.data);
    return code;
}

int replay_report(const struct replay *r)
{
    bool is_exact = true, leaves_out = false;
    int code = EXIT_OK;
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        is_exact = is_exact && l->is_exact;
        leaves_out = leaves_out || l->n_left_out > 0;
    }
    if (!is_exact || leaves_out || r->options->format != LISTING_TABLE) {
        code = print_listing(r, is_exact);
    } else {
        for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
            printf("%s%s%" PRIu64 " changes replayed: the ledger has all entries up to %" PRIu64 "\n",
                   r->n > 1 ? r->options->keys[l - r->ledgers] : "", r->n > 1 ? ": " : "", l->n_replayed,
                   l->fork.end.n);
        }
        (void)fflush(stdout);
    }
    for (const struct replay_ledger *l = r->ledgers; l < r->ledgers + r->n; l++) {
        print_notes(r, l);
    }
    replay_note(r, NULL,
                "note: other keys are not replayed. What a script or transaction wrote beside a transfer is as in the "
                "backup, and a retry of that transfer gets replayed 1");
    return code != EXIT_OK                  ? code
           : leaves_out || r->is_incomplete ? EXIT_PARTLY
           : r->is_unchecked                ? EXIT_NOT_LOOKED
                                            : EXIT_OK;
}
