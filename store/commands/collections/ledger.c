/* Ledgers: accounts, and transfers between them. */
#include <string.h>

#include "store/commands/collections/collection.h"
#include "store/commands/collections/ledger_text.h"
#include "store/commands/streams/text.h"

/* A reservation ends after a year at the latest: until then the journal can't be trimmed behind it. */
#define PENDING_SECONDS_MAX (366 * 24 * 60 * 60)
/* Entries that LEDGER.HISTORY passes on its way to BEFORE: some milliseconds. */
#define HISTORY_STEPS_MAX 10000u

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

/* Of an account or a transfer. False: the error has been replied. */
static bool name_ok(struct store_call *call, struct iovec name, const char *what)
{
    const bool ok = name.iov_len > 0 && name.iov_len <= LEDGER_NAME_BYTES_MAX;
    if (!ok) {
        reply_error(call, "ERR %s must have 1 to %u bytes", what, LEDGER_NAME_BYTES_MAX);
    }
    return ok;
}

static bool amount_parse(struct store_call *call, struct iovec arg, int64_t *amount)
{
    const bool ok = arg_integer(arg, amount) && *amount > 0;
    if (!ok) {
        reply_error(call, "ERR an amount must be an integer from 1 to 9223372036854775807, in the smallest unit");
    }
    return ok;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

void ledger_reply_result(struct store_call *call, const struct ledger_result *result)
{
    static const char *const errors[] = {
        [LEDGER_NO_ACCOUNT] = "NOACCOUNT there is no such account",
        [LEDGER_NOT_SAME_UNIT] = "NOTSAMEUNIT the accounts have different units",
        [LEDGER_NO_FUNDS] = "NOFUNDS the account can't spend that much",
        [LEDGER_OVERFLOW] = "OVERFLOW a balance would become too large",
        [LEDGER_ID_REUSED] = "IDREUSED the id was used with other arguments: nothing was transferred",
        [LEDGER_NOT_PENDING] = "NOTPENDING no transfer of this id is pending",
        [LEDGER_NOT_RESERVED] = "NOFUNDS the transfer has reserved less: nothing was transferred",
        [LEDGER_NOT_IN_PART] = "ERR a transfer with several legs can only be posted as a whole",
        [LEDGER_MISSING] = "NOLEDGER there is no such ledger: nothing was transferred, and the id can be used again",
    };
    if (result->outcome == LEDGER_DONE) {
        stream_reply_id(call, result->id);
    } else if (result->outcome <= LEDGER_OVERFLOW) {
        reply_error(call, "%s: nothing was transferred, because of leg %u", errors[result->outcome], result->leg + 1);
    } else {
        reply_error(call, "%s", errors[result->outcome]);
    }
}

/* --- LEDGER.OPEN -------------------------------------------------------------------------------------------------- */

struct opening {
    struct iovec unit;
    int64_t floor;
    bool has_unit, has_floor;
};

static bool parse_opening(struct store_call *call, struct opening *opening)
{
    *opening = (struct opening){0};
    for (unsigned i = 3; i < call->argc; i++) {
        const bool has_more = i + 1 < call->argc;
        if (arg_is(call->argv[i], "UNIT") && has_more && !opening->has_unit) {
            opening->unit = call->argv[++i];
            opening->has_unit = true;
        } else if (arg_is(call->argv[i], "FLOOR") && has_more && !opening->has_floor) {
            opening->has_floor = true;
            if (!arg_integer(call->argv[++i], &opening->floor) || opening->floor == LEDGER_NO_FLOOR) {
                reply_not_integer(call);
                return false;
            }
        } else if (arg_is(call->argv[i], "NOFLOOR") && !opening->has_floor) {
            opening->has_floor = true;
            opening->floor = LEDGER_NO_FLOOR;
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    if (opening->unit.iov_len > LEDGER_UNIT_BYTES_MAX) {
        reply_error(call, "ERR a unit has at most %u bytes", LEDGER_UNIT_BYTES_MAX);
        return false;
    }
    return name_ok(call, call->argv[2], "an account");
}

/* False: it does not fit the account, which has been replied. */
static bool opening_fits(struct store_call *call, const struct opening *opening, const struct ledger_account *account,
                         bool exists)
{
    const bool same_unit =
        account->unit_len == opening->unit.iov_len &&
        (account->unit_len == 0 || memcmp(account->unit, opening->unit.iov_base, account->unit_len) == 0);
    if (exists && opening->has_unit && !same_unit) {
        reply_error(call, "NOTSAMEUNIT the account has another unit, which can't be changed");
    } else if (opening->has_floor && account->balance - account->reserved < opening->floor) {
        reply_error(call, "NOFUNDS the account has less than this floor");
    } else {
        return true;
    }
    return false;
}

void cmd_ledger_open(struct store_call *call)
{
    struct opening opening;
    struct value_change ledger;
    struct ledger_account account = {.name = call->argv[2]};
    if (!parse_opening(call, &opening) || !collection_change(call, call->argv[1], KEYSPACE_LEDGER, &ledger)) {
        return;
    }
    const bool exists = ledger_account_read(&ledger.value, call->argv[2], &account);
    if (!opening_fits(call, &opening, &account, exists)) {
        return;
    }
    if (!exists && opening.unit.iov_len > 0) {
        memcpy(account.unit, opening.unit.iov_base, opening.unit.iov_len);
        account.unit_len = opening.unit.iov_len;
    }
    if (!exists || (opening.has_floor && account.floor != opening.floor)) {
        account.floor = opening.has_floor ? opening.floor : account.floor;
        ledger_account_write(&ledger, &account);
    }
    value_change_end(&ledger, STORE_EVENT_LEDGER);
    reply_integer(call, !exists);
}

/* --- Transfers ---------------------------------------------------------------------------------------------------- */

/* "from to amount" at argv[`at`]. False: the error has been replied. */
static bool parse_leg(struct store_call *call, unsigned at, struct ledger_leg *leg)
{
    if (at + 3 > call->argc) {
        reply_syntax_error(call);
        return false;
    }
    leg->from = call->argv[at];
    leg->to = call->argv[at + 1];
    if (!name_ok(call, leg->from, "an account") || !name_ok(call, leg->to, "an account") ||
        !amount_parse(call, call->argv[at + 2], &leg->amount)) {
        return false;
    }
    if (arg_equal(leg->from, leg->to)) {
        reply_error(call, "ERR a leg needs two different accounts");
        return false;
    }
    return true;
}

/* PENDING and DATA, from argv[`at`] on. False: the error has been replied. */
static bool parse_transfer_options(struct store_call *call, unsigned at, struct ledger_transfer *transfer)
{
    for (; at < call->argc; at += 2) {
        int64_t seconds;
        if (at + 1 < call->argc && arg_is(call->argv[at], "PENDING") && transfer->pending_ms == 0) {
            if (!arg_integer(call->argv[at + 1], &seconds) || seconds < 1 || seconds > PENDING_SECONDS_MAX) {
                reply_error(call, "ERR PENDING must be from 1 to %d seconds", PENDING_SECONDS_MAX);
                return false;
            }
            transfer->pending_ms = (uint64_t)seconds * 1000;
        } else if (at + 1 < call->argc && arg_is(call->argv[at], "DATA") && transfer->data.iov_base == NULL) {
            transfer->data = call->argv[at + 1];
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    if (transfer->data.iov_len > LEDGER_DATA_BYTES_MAX) {
        reply_error(call, "ERR DATA has at most %u bytes", LEDGER_DATA_BYTES_MAX);
        return false;
    }
    return true;
}

bool ledger_transfer_parse(struct store_call *call, struct ledger_leg legs[LEDGER_LEGS_MAX],
                           struct ledger_transfer *transfer)
{
    unsigned at = 3;
    *transfer =
        (struct ledger_transfer){.id = call->argv[2], .legs = legs, .recorded = call->level < STORE_LEVEL_JOURNAL};
    if (!name_ok(call, transfer->id, "the id of a transfer")) {
        return false;
    }
    do {
        if (transfer->n == LEDGER_LEGS_MAX) {
            reply_error(call, "ERR a transfer has at most %u legs", LEDGER_LEGS_MAX);
            return false;
        }
        at += transfer->n > 0; /* AND */
        if (!parse_leg(call, at, &legs[transfer->n++])) {
            return false;
        }
        at += 3;
    } while (at < call->argc && arg_is(call->argv[at], "AND"));
    return parse_transfer_options(call, at, transfer);
}

/* Opens the ledger to be changed. False: there is none, or the key holds something else. Replied. */
static bool change_ledger(struct store_call *call, enum ledger_outcome without, struct value_change *ledger)
{
    if (!collection_change(call, call->argv[1], KEYSPACE_LEDGER, ledger)) {
        return false;
    }
    if (ledger->value.count == 0) {
        ledger_reply_result(call, &(struct ledger_result){.outcome = without});
        return false;
    }
    return true;
}

void cmd_ledger_transfer(struct store_call *call)
{
    struct ledger_leg legs[LEDGER_LEGS_MAX];
    struct ledger_transfer transfer;
    struct ledger_result result;
    struct value_change ledger;
    if (ledger_transfer_parse(call, legs, &transfer) && change_ledger(call, LEDGER_MISSING, &ledger)) {
        ledger_transfer(&ledger, &transfer, &result);
        value_change_end(&ledger, STORE_EVENT_LEDGER);
        ledger_reply_result(call, &result);
    }
}

void cmd_ledger_post(struct store_call *call)
{
    struct ledger_result result;
    struct value_change ledger;
    int64_t amount = 0;
    if (call->argc > 4) {
        reply_syntax_error(call);
    } else if (name_ok(call, call->argv[2], "the id of a transfer") &&
               (call->argc < 4 || amount_parse(call, call->argv[3], &amount)) &&
               change_ledger(call, LEDGER_NOT_PENDING, &ledger)) {
        ledger_post(&ledger, call->argv[2], amount, &result);
        value_change_end(&ledger, STORE_EVENT_LEDGER);
        ledger_reply_result(call, &result);
    }
}

void cmd_ledger_void(struct store_call *call)
{
    struct ledger_result result;
    struct value_change ledger;
    if (name_ok(call, call->argv[2], "the id of a transfer") && change_ledger(call, LEDGER_NOT_PENDING, &ledger)) {
        ledger_void(&ledger, call->argv[2], &result);
        value_change_end(&ledger, STORE_EVENT_LEDGER);
        ledger_reply_result(call, &result);
    }
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

void cmd_ledger_balance(struct store_call *call)
{
    struct value ledger;
    struct ledger_account account;
    if (!collection_read(call, call->argv[1], KEYSPACE_LEDGER, &ledger)) {
        return;
    }
    reply_array(call, call->argc - 2);
    for (unsigned i = 2; i < call->argc; i++) {
        if (ledger_account_read(&ledger, call->argv[i], &account)) {
            reply_array(call, 2);
            reply_integer(call, account.balance);
            reply_integer(call, account.reserved);
        } else {
            reply_null(call);
        }
        if (!keyspace_goes_on(call->store, KEYSPACE_WORK_KEY)) {
            return;
        }
    }
}

struct history {
    struct stream_id before;
    uint64_t count;
};

static bool parse_history(struct store_call *call, struct history *history)
{
    *history = (struct history){.before = STREAM_ID_MAX, .count = UINT64_MAX};
    for (unsigned i = 3; i < call->argc; i += 2) {
        int64_t count;
        if (i + 1 < call->argc && arg_is(call->argv[i], "COUNT")) {
            if (!arg_integer(call->argv[i + 1], &count)) {
                reply_not_integer(call);
                return false;
            }
            history->count = count > 0 ? (uint64_t)count : 0;
        } else if (i + 1 < call->argc && arg_is(call->argv[i], "BEFORE")) {
            if (!stream_id_parse(call->argv[i + 1], 0, &history->before, NULL)) {
                stream_reply_invalid_id(call);
                return false;
            }
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* The number of the entry about this account before the one that was read. */
static uint64_t number_before(const struct ledger_entry *entry, struct iovec account)
{
    return arg_equal(entry->from, account) ? entry->from_before : entry->to_before;
}

static bool is_about(const struct ledger_entry *entry, struct iovec account)
{
    return arg_equal(entry->from, account) || arg_equal(entry->to, account);
}

/* Gives the number of the newest entry about the account before `id`, 0 if there is none. Whoever reads page by page
 * names an entry of this account, and the search ends there. For any other id there are two ways, and nobody knows
 * which one is shorter: from the newest entry of the account back to `id`, and from `id` back to the next entry of the
 * account. False: both are too long. */
static bool find_before(struct store_call *call, const struct value *ledger, const struct ledger_account *account,
                        struct stream_id id, uint64_t *n)
{
    struct ledger_entry entry;
    struct place place;
    const bool exists = stream_seek(ledger, id, &place);
    *n = account->last;
    if (place.element.iov_base == NULL) {
        return true; /* all entries are before `id` */
    }
    ledger_entry_read(&entry, place.element);
    if (exists && is_about(&entry, account->name)) {
        *n = number_before(&entry, account->name);
        return true;
    }
    uint64_t near = entry.n;
    for (unsigned i = 0; i < HISTORY_STEPS_MAX && keyspace_goes_on(call->store, 2 * KEYSPACE_WORK_KEY); i++) {
        if (!ledger_entry_at(ledger, *n, &place)) {
            return true;
        }
        ledger_entry_read(&entry, place.element);
        if (stream_id_compare(entry.at, id) < 0) {
            return true;
        }
        *n = number_before(&entry, account->name);
        if (!ledger_entry_at(ledger, --near, &place)) {
            *n = 0;
            return true;
        }
        ledger_entry_read(&entry, place.element);
        if (is_about(&entry, account->name)) {
            *n = near;
            return true;
        }
    }
    return false;
}

void cmd_ledger_history(struct store_call *call)
{
    struct history history;
    struct ledger_account account;
    struct value ledger;
    struct place place;
    size_t n_replied = 0;
    uint64_t n;
    if (!parse_history(call, &history) || !collection_read(call, call->argv[1], KEYSPACE_LEDGER, &ledger)) {
        return;
    }
    if (!ledger_account_read(&ledger, call->argv[2], &account)) {
        reply_array(call, 0);
        return;
    }
    if (!find_before(call, &ledger, &account, history.before, &n)) {
        reply_error(call,
                    "ERR no entry of this account is near that id: give BEFORE the id of an entry of the account");
        return;
    }
    reply_array_open(call);
    while (n_replied < history.count && ledger_entry_at(&ledger, n, &place)) {
        struct ledger_entry entry;
        ledger_reply_entry(call, place.element);
        ledger_entry_read(&entry, place.element);
        n = number_before(&entry, account.name);
        n_replied++;
        if (!keyspace_goes_on(call->store, KEYSPACE_WORK_KEY)) {
            return;
        }
    }
    reply_array_close(call, n_replied);
}
