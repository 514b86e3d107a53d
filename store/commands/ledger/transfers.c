/* LEDGER.TRANSFER, LEDGER.POST and LEDGER.VOID. */
#include "store/commands/ledger/transfers.h"

#include <stdio.h>

#include "base/levels.h"
#include "store/commands/ledger/changes.h"

#define PENDING_SECONDS_MAX (366 * 24 * 60 * 60)
#define ID "the id of a transfer"

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* IDMP stores replies, so these texts are part of the format of the log. */
const char *ledger_error_format(enum ledger_outcome outcome, unsigned leg, char text[LEDGER_ERROR_BYTES])
{
    static const char *const errors[] = {
        [LEDGER_DONE] = "",
        [LEDGER_NO_ACCOUNT] = "NOACCOUNT there is no such account",
        [LEDGER_NOT_SAME_UNIT] = "NOTSAMEUNIT the accounts have different units",
        [LEDGER_NO_FUNDS] = "NOFUNDS the account can't spend that much",
        [LEDGER_OVERFLOW] = "OVERFLOW a balance would become too large",
        [LEDGER_FROZEN] = "FROZEN an account is frozen, or may not be debited",
        [LEDGER_CLOSED] = "CLOSED an account is closed",
        [LEDGER_OVER_LIMIT] = "LIMIT a limit of the paying account would be exceeded",
        [LEDGER_ID_REUSED] = "IDREUSED the id was used with other arguments: nothing was transferred",
        [LEDGER_ID_NOT_TIMED] = "ERR the ledger has TIMEDIDS: the id must be a UUIDv7 or a ULID",
        [LEDGER_ID_AHEAD] =
            "ERR the time in the id is over 60 seconds ahead of the cluster's: check the client's clock",
        [LEDGER_ID_EXPIRED] = "IDEXPIRED the id is too old: nothing was transferred now. Look for it in the archive",
        [LEDGER_NOT_PENDING] = "NOTPENDING no transfer of this id is pending",
        [LEDGER_NOT_RESERVED] = "NOFUNDS the transfer has reserved less: nothing was transferred",
        [LEDGER_NOT_IN_PART] = "ERR a transfer with several legs can only be posted as a whole",
        [LEDGER_OTHER_LEGS] = "ERR AMOUNTS needs one amount for each leg of the hold",
        [LEDGER_NOT_PAID] = "NOTPAID the id after REVERSES has moved no money, or is older than the ledger's retention",
        [LEDGER_TRIMMED] = "TRIMMED the payment is past KEEP: find it in the archive, and refund it without REVERSES",
        [LEDGER_OVER_PAYMENT] = ("OVERPAYMENT the reversals would exceed what the payment has moved between these "
                                 "accounts: nothing was transferred"),
        [LEDGER_AWAITS_REPLAY] =
            ("NOLEDGER the ledger is suspended until its archive is replayed: nothing was changed. "
             "Try again later, with the same id"),
        [LEDGER_MISSING] = "NOLEDGER there is no such ledger: nothing was transferred, and the id can be used again",
    };
    if (outcome > LEDGER_FINAL_MAX) {
        return errors[outcome];
    }
    (void)snprintf(text, LEDGER_ERROR_BYTES, "%s: nothing was transferred, because of leg %u", errors[outcome],
                   leg + 1);
    return text;
}

struct balances {
    unsigned n;
    struct iovec accounts[2 * LEDGER_LEGS_MAX];
    int128 amounts[2 * LEDGER_LEGS_MAX];
};

static void balances_set(struct balances *balances, struct iovec account, int128 amount)
{
    unsigned i = 0;
    while (i < balances->n && !arg_equal(balances->accounts[i], account)) {
        i++;
    }
    balances->n += i == balances->n;
    balances->accounts[i] = account;
    balances->amounts[i] = amount;
}

/* Replies the balances of the accounts after the change that begins with the entry `first`. */
static void reply_balances(struct store_call *call, const struct key *key, struct stream_id first)
{
    struct balances balances = {0};
    struct ledger_entry entry;
    struct value ledger;
    struct cursor cursor;
    unsigned n = 0;
    value_open(&ledger, key, KEYSPACE_LEDGER);
    if (!ledger_reply_field(call, "balances", stream_seek(&ledger, first, &cursor))) {
        return;
    }
    do {
        ledger_entry_read(&entry, cursor.element);
        balances_set(&balances, entry.leg.from, entry.from_balance);
        balances_set(&balances, entry.leg.to, entry.to_balance);
    } while (entry.left > 0 && ++n < LEDGER_LEGS_MAX && cursor_next(&cursor));
    reply_map(call, balances.n);
    for (unsigned i = 0; i < balances.n; i++) {
        reply_bulk(call, balances.accounts[i]);
        ledger_reply_amount(call, ledger_flags(&ledger), balances.amounts[i]);
    }
}

void ledger_reply_result(struct store_call *call, const struct key *key, const struct ledger_result *result,
                         enum ledger_detail detail)
{
    char text[LEDGER_ERROR_BYTES];
    if (result->outcome != LEDGER_DONE) {
        reply_error(call, "%s", ledger_error_format(result->outcome, result->leg, text));
    } else if (detail == LEDGER_PLAIN) {
        stream_reply_id(call, result->id);
    } else if (call->reply != NULL) {
        reply_map(call, (detail == LEDGER_WITH_BALANCES ? 3u : 2u) + result->overrules);
        ledger_reply_id_field(call, "entry", result->id);
        reply_integer_field(call, "replayed", result->replayed);
        if (result->overrules) {
            reply_integer_field(call, "overrules", 1);
        }
        if (detail == LEDGER_WITH_BALANCES) {
            reply_balances(call, key, result->id);
        }
    }
}

bool ledger_open_business(struct store_call *call, const struct ledger_replay *replay, struct value_change *ledger)
{
    if (!ledger_open_change(call, call->argv[1], ledger)) {
        return false;
    }
    const bool is_open = replay != NULL || (ledger_flags(&ledger->value) & LEDGER_SUSPENDED) == 0;
    if (!is_open) {
        ledger_reply_result(call, NULL, &(struct ledger_result){.outcome = LEDGER_AWAITS_REPLAY}, LEDGER_PLAIN);
    }
    return is_open;
}

static inline void end_with(struct store_call *call, struct value_change *ledger, const struct ledger_result *result,
                            enum ledger_detail detail)
{
    value_change_end(ledger, STORE_EVENT_LEDGER);
    if (call->reply != NULL || result->outcome != LEDGER_DONE) {
        ledger_reply_result(call, detail == LEDGER_WITH_BALANCES ? keyspace_find(call->store, call->argv[1]) : NULL,
                            result, detail);
    }
}

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

/* Parses WITHSTATUS or WITHBALANCES at argv[`at`]. Returns false if the argument is neither. */
static bool take_detail(const struct store_call *call, unsigned at, enum ledger_detail *detail)
{
    const bool balances = arg_is(call->argv[at], "WITHBALANCES");
    if (call->level < LEVEL_RETENTION || (!balances && !arg_is(call->argv[at], "WITHSTATUS"))) {
        return false;
    }
    *detail = balances || *detail == LEDGER_WITH_BALANCES ? LEDGER_WITH_BALANCES : LEDGER_WITH_STATUS;
    return true;
}

/* Parses the trailing options of POST and VOID. Returns the number of arguments before them. */
static unsigned take_last_details(const struct store_call *call, enum ledger_detail *detail)
{
    unsigned argc = call->argc;
    *detail = LEDGER_PLAIN;
    while (argc > 3 && take_detail(call, argc - 1, detail)) {
        argc--;
    }
    return argc;
}

/* Parses "from to amount" at argv[`at`]. Returns false after replying an error. */
static bool parse_leg(struct store_call *call, unsigned at, struct ledger_leg *leg)
{
    if (at + 3 > call->argc) {
        reply_syntax_error(call);
        return false;
    }
    leg->from = call->argv[at];
    leg->to = call->argv[at + 1];
    if (!ledger_name_ok(call, leg->from, "an account") || !ledger_name_ok(call, leg->to, "an account") ||
        !ledger_amount_parse(call, call->argv[at + 2], 1, &leg->amount)) {
        return false;
    }
    if (arg_equal(leg->from, leg->to)) {
        reply_error(call, "ERR a leg needs two different accounts");
        return false;
    }
    return true;
}

static bool options_fit(struct store_call *call, const struct ledger_transfer *transfer)
{
    const struct ledger_legs *legs = &transfer->legs;
    if (legs->data.iov_len > LEDGER_DATA_BYTES_MAX) {
        reply_error(call, "ERR DATA has at most %u bytes", LEDGER_DATA_BYTES_MAX);
    } else if (legs->reverses.iov_len > 0 && transfer->pending_ms > 0) {
        reply_error(call, "ERR a reversal can't be PENDING");
    } else if (transfer->deadline_ms > 0 && transfer->pending_ms == 0) {
        reply_syntax_error(call);
    } else {
        return true;
    }
    return false;
}

/* Parses a transfer's options from argv[`at`] on. Returns false after replying an error. */
static bool parse_transfer_options(struct store_call *call, unsigned at, struct ledger_transfer *transfer,
                                   enum ledger_detail *detail)
{
    struct iovec *data = &transfer->legs.data;
    *data = (struct iovec){0};
    *detail = LEDGER_PLAIN;
    transfer->legs.reverses = (struct iovec){0};
    transfer->pending_ms = transfer->deadline_ms = 0;
    for (; at < call->argc; at++) {
        int64_t seconds;
        if (ledger_option_is(call, at, "PENDING") && transfer->pending_ms == 0) {
            if (!arg_integer(call->argv[++at], &seconds) || seconds < 1 || seconds > PENDING_SECONDS_MAX) {
                reply_error(call, "ERR PENDING must be from 1 to %d seconds", PENDING_SECONDS_MAX);
                return false;
            }
            transfer->pending_ms = (uint64_t)seconds * 1000;
        } else if (ledger_option_is(call, at, "DATA") && data->iov_base == NULL) {
            *data = call->argv[++at];
        } else if (ledger_option_is(call, at, "REVERSES") && transfer->has_terms &&
                   transfer->legs.reverses.iov_len == 0) {
            transfer->legs.reverses = call->argv[++at];
            if (!ledger_name_ok(call, transfer->legs.reverses, ID)) {
                return false;
            }
        } else if (ledger_option_is(call, at, "DEADLINE") && transfer->has_terms && transfer->replay != NULL) {
            if (!ledger_number_parse(call, call->argv[++at], (struct ledger_range){"DEADLINE", 1, LEDGER_NEVER_MS / 2},
                                     &transfer->deadline_ms)) {
                return false;
            }
        } else if (!take_detail(call, at, detail)) {
            reply_syntax_error(call);
            return false;
        }
    }
    return options_fit(call, transfer);
}

bool ledger_transfer_parse(struct store_call *call, const struct ledger_replay *replay,
                           struct ledger_transfer *transfer, enum ledger_detail *detail)
{
    struct ledger_legs *legs = &transfer->legs;
    unsigned at = 3;
    transfer->replay = replay;
    transfer->has_terms = call->level >= LEVEL_TERMS;
    transfer->id = call->argv[2];
    transfer->recorded = call->level < LEVEL_JOURNAL;
    legs->n = 0;
    if (!ledger_name_ok(call, transfer->id, ID)) {
        return false;
    }
    do {
        if (legs->n == LEDGER_LEGS_MAX) {
            reply_error(call, "ERR a transfer has at most %u legs", LEDGER_LEGS_MAX);
            return false;
        }
        at += legs->n > 0; /* skip the keyword AND before a further leg */
        if (!parse_leg(call, at, &legs->at[legs->n++])) {
            return false;
        }
        at += 3;
    } while (at < call->argc && arg_is(call->argv[at], "AND"));
    return parse_transfer_options(call, at, transfer, detail);
}

/* Parses the first `argc` arguments of POST. Returns false after replying an error. */
static bool parse_capture(struct store_call *call, unsigned argc, struct ledger_ending *capture)
{
    const bool per_leg = argc > 4;
    const unsigned first = per_leg ? 5 : 3;
    int64_t n;
    capture->n = argc - first;
    if (per_leg && (call->level < LEVEL_RETENTION || !arg_is(call->argv[3], "AMOUNTS"))) {
        reply_syntax_error(call);
        return false;
    }
    if (per_leg && (!arg_integer(call->argv[4], &n) || n < 1 || n > LEDGER_LEGS_MAX || n != capture->n)) {
        reply_error(call, "ERR AMOUNTS takes the number of legs, from 1 to %u, and that many amounts", LEDGER_LEGS_MAX);
        return false;
    }
    bool ok = ledger_name_ok(call, call->argv[2], ID);
    for (unsigned i = 0; i < capture->n && ok; i++) {
        ok = ledger_amount_parse(call, call->argv[first + i], per_leg ? 0 : 1, &capture->amounts[i]);
    }
    return ok;
}

/* --- The commands ------------------------------------------------------------------------------------------------- */

void ledger_run_transfer(struct store_call *call, const struct ledger_replay *replay)
{
    struct ledger_result result = {.outcome = LEDGER_MISSING};
    struct ledger_transfer transfer;
    struct value_change ledger;
    enum ledger_detail detail;
    if (!ledger_transfer_parse(call, replay, &transfer, &detail) || !ledger_open_change(call, call->argv[1], &ledger)) {
        return;
    }
    const unsigned flags = ledger_flags(&ledger.value);
    if ((flags & LEDGER_SUSPENDED) != 0 && replay == NULL) {
        result.outcome = LEDGER_AWAITS_REPLAY;
    } else if (ledger.value.count > 0) {
        ledger_transfer(&ledger, flags, &transfer, &result);
    }
    end_with(call, &ledger, &result, detail);
}

void cmd_ledger_transfer(struct store_call *call)
{
    ledger_run_transfer(call, NULL);
}

void ledger_run_post(struct store_call *call, const struct ledger_replay *replay)
{
    struct ledger_ending capture = {.replay = replay, .kind = LEDGER_POST};
    struct ledger_result result;
    struct value_change ledger;
    enum ledger_detail detail;
    const unsigned argc = take_last_details(call, &detail);
    if (parse_capture(call, argc, &capture) && ledger_open_business(call, replay, &ledger)) {
        ledger_end_hold(&ledger, call->argv[2], &capture, &result);
        result.outcome = result.outcome == LEDGER_OTHER_LEGS && argc == 4 ? LEDGER_NOT_IN_PART : result.outcome;
        end_with(call, &ledger, &result, detail);
    }
}

void cmd_ledger_post(struct store_call *call)
{
    ledger_run_post(call, NULL);
}

static void release(struct store_call *call, const struct ledger_ending *ending)
{
    struct ledger_result result;
    struct value_change ledger;
    enum ledger_detail detail;
    if (take_last_details(call, &detail) > 3) {
        reply_error(call, "ERR wrong number of arguments for 'ledger.void' command");
    } else if (ledger_name_ok(call, call->argv[2], ID) && ledger_open_business(call, ending->replay, &ledger)) {
        ledger_end_hold(&ledger, call->argv[2], ending, &result);
        end_with(call, &ledger, &result, detail);
    }
}

void ledger_run_void(struct store_call *call, const struct ledger_replay *replay)
{
    release(call, &(struct ledger_ending){.replay = replay, .kind = LEDGER_VOID});
}

void cmd_ledger_void(struct store_call *call)
{
    ledger_run_void(call, NULL);
}

void ledger_run_timeout(struct store_call *call, const struct ledger_replay *replay)
{
    release(call, &(struct ledger_ending){.replay = replay, .kind = LEDGER_TIMEOUT});
}
