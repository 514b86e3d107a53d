/* `lockstep ledger replay`: makes the archived changes again that a restore has lost.
 *
 * An *exact* replay gives each entry its old number and id, so the hash chain and the archive go on as if nothing had
 * happened. If the ledger has been used since the restore, the changes are appended instead. Either can be repeated. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/ledger/balances.h"
#include "cmd/lockstep/ledger/replay/change.h"
#include "cmd/lockstep/ledger/replay/conflicts.h"
#include "cmd/lockstep/ledger/replay/fork.h"
#include "cmd/lockstep/progress.h"

#define HOLD_S_DEFAULT (7u * 24 * 60 * 60)
#define PAID_BEFORE "the id had paid before"
#define NOTE "lockstep ledger replay: note: "

static const struct listing_column columns[] = {
    {"n", LISTING_COUNT},   {"kind", LISTING_TEXT},  {"id", LISTING_TEXT},
    {"from", LISTING_TEXT}, {"to", LISTING_TEXT},    {"amount", LISTING_AMOUNT},
    {"data", LISTING_TEXT}, {"error", LISTING_TEXT}, {0}};

struct replay {
    struct books *books;
    const struct ledger_options *options;
    struct fork fork;
    struct change change;
    struct conflicts conflicts;
    struct lines sent, room; /* the entries of the current file; a command's tag is where its own begin */
    size_t change_at;
    struct balances open; /* the replayed holds */
    struct listing refused;
    uint64_t n_replayed, n_present, n_refused;
    bool has_failed;
};

static void note_refused(struct replay *r, size_t at, struct iovec error)
{
    struct record entry;
    r->n_refused++;
    for (bool more = true; more && record_from_lines(&entry, &r->sent, &at, &r->room);
         more = !record_has(&entry, "left", "0")) {
        entry.n -= entry.n == RECORD_FIELDS_MAX;
        record_append(&entry, "error", error);
        record_to_json(&r->refused.rows, &entry);
    }
}

/* Other errors are not about the change, and would hit the next ones too. */
static bool is_refusal(const struct reply_item *reply)
{
    static const char *const codes[] = {"NOACCOUNT", "NOTSAMEUNIT", "NOFUNDS",    "OVERFLOW", "FROZEN", "CLOSED",
                                        "IDREUSED",  "IDEXPIRED",   "NOTPENDING", "INUSE",    "ERR"};
    bool found = false;
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        found = found || reply_has_code(reply, codes[i]);
    }
    return found;
}

static void answered_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct replay *r = ctx;
    struct record status = {0};
    if (reply_is_error(reply) && !r->change.is_exact && is_refusal(reply)) {
        note_refused(r, tag, (struct iovec){(void *)(uintptr_t)reply->text, reply->len});
    } else if (reply_is_error(reply)) {
        r->has_failed = r->has_failed || !books_refused(r->books, reply);
    } else if (!reply_is_aggregate(reply) || !record_append_reply(&status, books_inside(r->books)) ||
               !record_has(&status, "replayed", "1")) {
        r->n_replayed++;
    } else if (journal_id_ms(record_get(&status, "entry")) < journal_id_ms(request_word(r->fork.common.id))) {
        note_refused(r, tag, request_word(PAID_BEFORE));
    } else {
        r->n_present++;
    }
}

static bool leaves_out(struct replay *r, const struct record *entry, size_t at)
{
    const enum conflict conflict = conflicts_judge(&r->conflicts, entry);
    if (conflict == CONFLICT_PRESENT) {
        r->n_present++;
    } else if (conflict != CONFLICT_NONE) {
        note_refused(
            r, at,
            request_word(conflict == CONFLICT_REUSED_ID ? PAID_BEFORE : "the setting has changed since the restore"));
    }
    return conflict != CONFLICT_NONE;
}

static bool send_entry(struct replay *r, const struct record *entry)
{
    struct target *target = r->books->target;
    struct journal_leg leg;
    if (!journal_leg_of(r->books, entry, &leg) || !change_add(&r->change, entry)) {
        return books_fail(r->books, "entry %" PRIu64 " of the archive is invalid", record_number(entry, "n"));
    }
    balances_follow_holds(&r->open, entry, &leg);
    record_to_json(&r->sent, entry);
    if (!r->change.is_whole) {
        return true;
    }
    const struct target_request request = {
        .database = r->books->database, .argv = r->change.argv, .argc = r->change.argc, .tag = r->change_at};
    r->change_at = r->sent.len;
    if (!r->change.is_exact && leaves_out(r, entry, request.tag)) {
        return true;
    }
    target->answered = answered_cb;
    target->ctx = r;
    return target_add(target, &request) || books_unreachable(r->books);
}

/* The acknowledgement compares the hashes, and lets the ledger trim during a long replay. */
static bool end_file(struct replay *r, const struct history *h)
{
    const bool ok = (target_finish(r->books->target) || books_unreachable(r->books)) && !r->has_failed;
    r->sent.len = r->change_at = 0;
    return ok && (!r->change.is_exact || !r->fork.is_same_chain || !r->fork.has_consumer || h->chain.n != h->n ||
                  journal_acknowledge(r->books, h->segments.consumer, &h->segment.last, &h->chain, NULL));
}

static bool send_all(struct replay *r, bool is_exact)
{
    struct books offline = {.key = r->books->key, .database = r->books->database};
    struct progress progress = {.begun_ms = now_ms(), .things = "entries", .of = r->fork.end.n - r->fork.common.n};
    struct history h;
    change_fini(&r->change);
    r->change = (struct change){.key = r->books->key,
                                .is_exact = is_exact,
                                .previous = r->fork.common,
                                .hold_s = r->options->hold_s > 0 ? r->options->hold_s : HOLD_S_DEFAULT};
    r->has_failed = false;
    bool is_read = history_init(&h, &offline, r->options->operand, false) &&
                   history_seek(&h, journal_id_ms(request_word(r->fork.common.id))),
         ok = true;
    while (ok && is_read && h.n < r->fork.end.n && (is_read = history_next(&h) == HISTORY_ENTRY)) {
        if (h.n <= r->fork.common.n) {
            continue;
        }
        ok = send_entry(r, &h.entry) && ((h.n < h.segment.last.n && !r->has_failed) || end_file(r, &h));
        progress.done = ++progress.n;
        if (h.n == h.segment.last.n && !r->options->quiet) {
            progress_bar(&progress);
        }
    }
    progress_clear();
    history_fini(&h);
    return is_read ? ok : books_fail(r->books, "the archive can no longer be read: %s", offline.error);
}

static bool run(struct replay *r)
{
    struct ledger_options again = *r->options;
    again.head = (struct chain){0};
    if (!fork_find(r->books, r->options, &r->fork)) {
        return false;
    }
    if (send_all(r, true)) {
        return fork_find(r->books, &again, &r->fork) &&
               (r->n_replayed == 0 || r->fork.common.n >= r->change.previous.n ||
                books_fail(r->books, "after the replay, the journal differs from the archive after entry %" PRIu64,
                           r->fork.common.n));
    }
    const bool has_moved_on = r->has_failed && (books_got(r->books, "NOENTRY") || books_got(r->books, "IDREUSED"));
    return (has_moved_on && fork_find(r->books, &again, &r->fork) &&
            conflicts_init(&r->conflicts, r->books, r->fork.common, journal_id_ms(request_word(r->fork.end.id))) &&
            send_all(r, false)) ||
           books_fail(r->books, "%s. When that is resolved, run the same command again", r->books->error);
}

static void count_cb(void *count, void *hold)
{
    *(uint64_t *)count += ((const struct hold *)hold)->key.leg == 0;
}

static void print_notes(const struct replay *r, const char *until)
{
    uint64_t n_holds = 0;
    named_each(r->open.holds, count_cb, &n_holds);
    fprintf(stderr,
            NOTE "not in the archive, and so not restored: changes after %s, refusals, META and LEDGER.CONFIG\n",
            until);
    if (n_holds > 0) {
        fprintf(stderr, NOTE "%" PRIu64 " open holds have lost their deadlines, and time out in %" PRIu32 " seconds\n",
                n_holds, r->change.hold_s);
    }
    if (!r->change.is_exact) {
        fputs(NOTE "the ledger has changed since the restore, so the replayed entries have new numbers and times. The "
                   "archiver says how to continue the archive\n",
              stderr);
    } else if (r->fork.has_other_chain) {
        fputs(NOTE "the ledger has another id than the archive, so it needs a new one\n", stderr);
    } else if (r->n_replayed > 0) {
        fputs(NOTE "if this ledger replaces the original, run lockstep ledger archive with --once --adopt\n", stderr);
    }
}

static int report(const struct replay *r)
{
    char digits[3][RECORD_DIGITS_MAX], until[40];
    struct record summary = {0};
    int code = EXIT_OK;
    point_format_time(until, journal_id_ms(request_word(r->fork.end.id)));
    record_append(&summary, "replayed", record_digits(digits[0], r->n_replayed));
    record_append(&summary, "present", record_digits(digits[1], r->n_present));
    record_append(&summary, "refused", record_digits(digits[2], r->n_refused));
    record_append(&summary, "mode", request_word(r->change.is_exact ? "exact" : "appended"));
    record_append(&summary, "until", request_word(until));
    if (r->change.is_exact && r->options->format == LISTING_TABLE) {
        printf("%s changes replayed: the ledger has all entries up to %" PRIu64 "\n", digits[0], r->fork.common.n);
        (void)fflush(stdout);
    } else {
        code = listing_print(&r->refused, r->options->format, &summary);
    }
    print_notes(r, until);
    return code == EXIT_OK && r->n_refused > 0 ? EXIT_PARTLY : code;
}

int action_replay(struct books *books, const struct ledger_options *options)
{
    struct replay r = {.books = books, .options = options, .refused = {.name = "entries", .columns = columns}};
    const int code = run(&r) ? report(&r) : EXIT_FAILED;
    books->target->ctx = NULL;
    conflicts_fini(&r.conflicts);
    change_fini(&r.change);
    balances_fini(&r.open);
    free(r.sent.data);
    free(r.room.data);
    free(r.refused.rows.data);
    return code;
}
