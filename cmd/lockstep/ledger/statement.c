/* `lockstep ledger statement`: an account's entries in a period. The ledger answers from its index if it still has the
 * period; otherwise the history is scanned: the period, and on to the next entry of the account or the next checkpoint.
 */
#include <stdlib.h>
#include <string.h>

#include "cmd/files/point.h"
#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/archive/checkpoint.h"
#include "cmd/lockstep/ledger/ledger_reader.h"
#include "cmd/lockstep/ledger/memos.h"

static const struct listing_column columns[] = {{"time", LISTING_TEXT},          {"n", LISTING_COUNT},
                                                {"kind", LISTING_TEXT},          {"id", LISTING_TEXT},
                                                {"counterparty", LISTING_TEXT},  {"debit", LISTING_AMOUNT},
                                                {"credit", LISTING_AMOUNT},      {"hold", LISTING_AMOUNT},
                                                {"balance", LISTING_AMOUNT},     {"data", LISTING_TEXT},
                                                {"reverses", LISTING_RARE_TEXT}, {0}};

struct statement {
    struct ledger_client *client;
    const struct ledger_options *options;
    struct listing listing;
    struct money_total totals[JOURNAL_SIDES];
    money_t opening, change;
    bool has_opening;
    struct memos memos;
};

/* Returns the account's side in the entry, or JOURNAL_SIDES if the entry is about other accounts. */
static enum journal_side side_of(const struct statement *s, const struct record *entry)
{
    return record_has(entry, "from", s->options->operand) ? JOURNAL_FROM
           : record_has(entry, "to", s->options->operand) ? JOURNAL_TO
                                                          : JOURNAL_SIDES;
}

/* Adds a row for the entry. If `memo` is null, the memo is unknown and is looked up later. */
static void add_row(struct statement *s, const struct record *entry, const struct journal_leg *leg, struct iovec memo)
{
    static const char *const copied[] = {"n", "kind", "id", "reverses"};
    const bool pays = side_of(s, entry) == JOURNAL_FROM;
    struct record row = {0};
    char time[40];
    point_format_time(time, journal_id_ms(record_get(entry, "entry")));
    record_append(&row, "time", request_arg(time));
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++) {
        if (record_get(entry, copied[i]).iov_base != NULL) {
            record_append(&row, copied[i], record_get(entry, copied[i]));
        }
    }
    if (memo.iov_len > 0) {
        record_append(&row, "data", memo);
    } else if (memo.iov_base == NULL) {
        memos_want(&s->memos, record_get(entry, "id"));
    }
    record_append(&row, "counterparty", record_get(entry, pays ? "to" : "from"));
    record_append(&row, !leg->moves ? "hold" : pays ? "debit" : "credit", record_get(entry, "amount"));
    record_append(&row, "balance", record_get(entry, pays ? "from-balance" : "to-balance"));
    record_to_json(&s->listing.rows, &row);
    if (leg->moves) {
        money_total_add(&s->totals[pays ? JOURNAL_FROM : JOURNAL_TO], leg->amount);
        s->change += pays ? -leg->amount : leg->amount;
    }
}

static bool read_ledger(struct statement *s)
{
    char start[RECORD_DIGITS_MAX], end[JOURNAL_ID_MAX];
    (void)record_digits(start, s->options->period.first_ms);
    (void)record_digits(end, s->options->period.last_ms);
    s->listing.is_reversed = true;
    while (end[0] != '\0') {
        struct record page = {0}, entry;
        struct journal_leg leg;
        struct iovec reply;
        if (!ledger_client_call(
                s->client,
                LEDGER_ARGS("LEDGER.STATEMENT", ledger_key_arg, s->options->operand, start, end, "COUNT", "1000"),
                &reply)) {
            return false;
        }
        if (!record_append_reply(&page, reply) || !money_parse(record_get(&page, "opening"), &s->opening)) {
            return ledger_client_malformed(s->client);
        }
        for (struct reply_cursor entries = record_inside(record_get(&page, "entries")); entries.at < entries.end;) {
            if (!journal_take(&entries, &entry) || !journal_leg_of(s->client, &entry, &leg)) {
                return ledger_client_malformed(s->client);
            }
            add_row(s, &entry, &leg, record_get(&entry, "data"));
        }
        snprintf(end, sizeof end, "%.*s", RECORD_SHOWN(record_get(&page, "next")));
    }
    return memos_ask(&s->memos, s->client);
}

/* Takes the opening balance from a checkpoint. An account that the checkpoint lacks was opened later and starts at 0,
 * but without the ledger it is unknown whether the account exists at all. */
static bool take_checkpoint(struct statement *s, struct ledger_reader *h)
{
    const struct iovec name = request_arg(s->options->operand);
    struct balances near = {0};
    const bool ok = checkpoint_read_near(&h->segments, h->checkpoint, name, &near);
    const struct balance *balance = named_find(&near.accounts, (struct named){name, 0});
    s->opening = balance != NULL ? balance->amount : 0;
    s->has_opening = balance != NULL || s->client->target != NULL;
    balances_fini(&near);
    return ok;
}

/* Each entry has the account's balance, so the nearest one on either side gives the opening balance. */
static bool take_entry(struct statement *s, const struct ledger_reader *h, struct balances *open)
{
    const enum journal_side side = side_of(s, &h->entry);
    const struct period *period = &s->options->period;
    struct journal_leg leg;
    if (!journal_leg_of(s->client, &h->entry, &leg)) {
        return false;
    }
    balances_follow_holds(open, &h->entry, &leg);
    if (side == JOURNAL_SIDES) {
        return true;
    }
    if (h->ms < period->first_ms || !s->has_opening) {
        s->opening = h->ms < period->first_ms ? leg.after[side] : leg.before[side];
        s->has_opening = true;
    }
    if (h->ms >= period->first_ms && h->ms <= period->last_ms && (leg.moves || leg.reserves || leg.releases)) {
        add_row(s, &h->entry, &leg,
                open->lacks_memo ? (struct iovec){0} : (struct iovec){open->memo.data, open->memo.len});
    }
    return true;
}

static bool fail_too_early(struct statement *s, uint64_t known_ms)
{
    char time[40];
    point_format_time(time, known_ms);
    return known_ms == UINT64_MAX
               ? ledger_client_fail(s->client, "no entries of this period are available: check --archive")
               : ledger_client_fail(s->client,
                                    "the history is complete only from %s on: give that or a later time as --from%s",
                                    time, s->options->archive == NULL ? ", or give --archive" : "");
}

/* Scans the history from the period's start, or with `goes_back` from the checkpoint before it or the first entry. */
static bool scan(struct statement *s, bool goes_back)
{
    const struct period *period = &s->options->period;
    enum ledger_reader_status status = LEDGER_READER_ENTRY;
    struct balances open = {0};
    struct ledger_reader h;
    bool has_checkpoint = false;
    bool ok = ledger_reader_init(&h, s->client, s->options->archive, false) &&
              (!goes_back || ledger_reader_seek_checkpoint(&h, period->first_ms, &has_checkpoint)) &&
              (has_checkpoint || ledger_reader_seek(&h, goes_back ? 0 : period->first_ms));
    while (ok && status == LEDGER_READER_ENTRY && !(s->has_opening && h.ms > period->last_ms)) {
        status = ledger_reader_next_past(&h);
        const bool uses_checkpoint = h.checkpoint != NULL && !s->has_opening && (goes_back || h.ms > period->last_ms);
        ok = (status == LEDGER_READER_END ||
              (status == LEDGER_READER_ENTRY && (!uses_checkpoint || take_checkpoint(s, &h)) &&
               take_entry(s, &h, &open))) &&
             (h.known_ms <= period->first_ms || fail_too_early(s, h.known_ms));
    }
    balances_fini(&open);
    ok = ok && ledger_reader_prove(&h);
    if (ok && status == LEDGER_READER_END && s->client->target == NULL && !goes_back && h.ms <= period->last_ms) {
        char time[40];
        point_format_time(time, h.ms);
        fprintf(stderr, "lockstep ledger statement: note: the archive ends at %s\n", time);
    }
    ledger_reader_fini(&h);
    return ok;
}

static bool read_offline(struct statement *s)
{
    const uint64_t from_ms = s->options->period.first_ms;
    return scan(s, false) && (s->has_opening || from_ms == 0 || scan(s, true)) &&
           (s->has_opening ||
            ledger_client_fail(s->client, "the archive has no entry of the account \"%s\"", s->options->operand));
}

static bool read_online(struct statement *s, char *unit, size_t size)
{
    struct statement fresh = *s;
    struct record account = {0};
    struct iovec reply;
    if (!ledger_client_info(s->client, &(struct record){0}) ||
        !ledger_client_call(s->client, LEDGER_ARGS("LEDGER.ACCOUNT", ledger_key_arg, s->options->operand), &reply)) {
        return false;
    }
    /* If the scan meets no entry of the account, its balance has not changed since the period began. */
    if (!record_append_reply(&account, reply) || !money_parse(record_get(&account, "balance"), &fresh.opening)) {
        return ledger_client_fail(s->client, "there is no account \"%s\" (lockstep ledger accounts lists them)",
                                  s->options->operand);
    }
    snprintf(unit, size, "%.*s", RECORD_SHOWN(record_get(&account, "unit")));
    if (read_ledger(s)) {
        return true;
    }
    free(s->listing.rows.data);
    memos_fini(&s->memos);
    *s = fresh;
    return ledger_client_error_is(s->client, "TRIMMED") && scan(s, false);
}

int action_statement(struct ledger_client *client, const struct ledger_options *options)
{
    struct statement s = {.client = client, .options = options, .listing = {.name = "entries", .columns = columns}};
    char unit[32] = "", amounts[4][MONEY_TEXT_MAX], from[40], to[40];
    struct record summary = {0};
    const bool ok = client->target != NULL ? read_online(&s, unit, sizeof unit) : read_offline(&s);
    if (ok) {
        memos_fill(&s.memos, client, options->archive, options->period.first_ms, &s.listing.rows);
    }
    memos_fini(&s.memos);
    point_format_time(from, options->period.first_ms);
    point_format_time(to, options->period.last_ms);
    record_append(&summary, "account", request_arg(options->operand));
    record_append(&summary, "unit", unit[0] != '\0' ? request_arg(unit) : (struct iovec){0});
    record_append(&summary, "from", options->from != NULL ? request_arg(from) : (struct iovec){0});
    record_append(&summary, "to", options->to != NULL ? request_arg(to) : (struct iovec){0});
    record_append(&summary, "opening", request_arg(money_format(amounts[0], s.opening)));
    record_append(&summary, "debits", request_arg(money_total_format(amounts[1], &s.totals[JOURNAL_FROM])));
    record_append(&summary, "credits", request_arg(money_total_format(amounts[2], &s.totals[JOURNAL_TO])));
    record_append(&summary, "closing", request_arg(money_format(amounts[3], s.opening + s.change)));
    const int code = ok ? listing_print(&s.listing, options->format, &summary) : EXIT_FAILED;
    free(s.listing.rows.data);
    return code;
}
