/* LEDGER.OPEN, LEDGER.STATE and LEDGER.LIMIT: the settings of accounts. */
#include "base/levels.h"
#include "store/commands/ledger/changes.h"
#include "store/value/ledger/ledger_limit.h"

/* A setting as the journal has it: words with blanks between them. */
struct setting {
    size_t len;
    char text[4 * AMOUNT_TEXT_BYTES];
};

static void setting_add(struct setting *setting, struct iovec word)
{
    if (setting->len > 0) {
        setting->text[setting->len++] = ' ';
    }
    memcpy(setting->text + setting->len, word.iov_base, word.iov_len);
    setting->len += word.iov_len;
}

static void setting_add_number(struct setting *setting, const char *option, int128 number)
{
    char text[AMOUNT_TEXT_BYTES];
    setting_add(setting, arg_of(option));
    setting_add(setting, amount_format(number, text));
}

static void reply_closed(struct store_call *call)
{
    reply_error(call, "CLOSED the account is closed, and can't be changed");
}

/* Releases timed-out holds, and rereads the account argv[2], so that a stale reserve causes no refusal. */
static void refresh_reserve(struct store_call *call, struct value_change *ledger, struct ledger_account *account)
{
    if (account->reserved > 0) {
        ledger_release_overdue(call, ledger);
        (void)ledger_account_read(&ledger->value, call->argv[2], account);
    }
}

/* --- LEDGER.OPEN -------------------------------------------------------------------------------------------------- */

struct opening {
    int128 floor;
    bool has_floor;
    const struct iovec *unit, *metadata; /* each is NULL if it was not given */
};

static bool parse_floor(struct store_call *call, struct iovec arg, int128 *floor)
{
    const bool ok = amount_parse(arg, floor) && *floor != LEDGER_NO_FLOOR &&
                    ((*floor > INT64_MIN && *floor <= INT64_MAX) || ledger_is_wide(call));
    if (!ok) {
        reply_not_integer(call);
    }
    return ok;
}

static bool parse_opening(struct store_call *call, struct opening *opening)
{
    *opening = (struct opening){0};
    for (unsigned i = 3; i < call->argc; i++) {
        if (ledger_option_is(call, i, "UNIT") && opening->unit == NULL) {
            opening->unit = &call->argv[++i];
        } else if (ledger_option_is(call, i, "META") && opening->metadata == NULL && call->level >= LEVEL_RETENTION) {
            opening->metadata = &call->argv[++i];
        } else if (ledger_option_is(call, i, "FLOOR") && !opening->has_floor) {
            opening->has_floor = true;
            if (!parse_floor(call, call->argv[++i], &opening->floor)) {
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
    if (opening->unit != NULL && opening->unit->iov_len > LEDGER_UNIT_BYTES_MAX) {
        reply_error(call, "ERR a unit has at most %u bytes", LEDGER_UNIT_BYTES_MAX);
        return false;
    }
    if (opening->metadata != NULL && opening->metadata->iov_len > LEDGER_DATA_BYTES_MAX) {
        reply_error(call, "ERR META has at most %u bytes", LEDGER_DATA_BYTES_MAX);
        return false;
    }
    return ledger_name_ok(call, call->argv[2], "an account");
}

/* Checks the options of LEDGER.OPEN against the account. Returns false after replying an error. */
static bool opening_fits(struct store_call *call, const struct opening *opening, const struct ledger_account *account)
{
    if (opening->unit != NULL && !arg_equal(*opening->unit, account_unit(account))) {
        reply_error(call, "NOTSAMEUNIT the account has another unit, which can't be changed");
    } else if (account->state == ACCOUNT_CLOSED && opening->floor != account->floor) {
        reply_closed(call);
    } else if (account->balance - account->reserved < opening->floor) {
        reply_error(call, "NOFUNDS the account has less than this floor");
    } else {
        return true;
    }
    return false;
}

static void journal_opening(struct value_change *ledger, const struct ledger_account *account,
                            struct ledger_setting change)
{
    struct setting setting = {0};
    if (account->floor == LEDGER_NO_FLOOR) {
        setting_add(&setting, arg_of("NOFLOOR"));
    } else {
        setting_add_number(&setting, "FLOOR", account->floor);
    }
    if (change.kind == LEDGER_OPENED && account->unit_len > 0) { /* UNIT comes last: it may contain spaces */
        setting_add(&setting, arg_of("UNIT"));
        setting_add(&setting, account_unit(account));
    }
    change.text = (struct iovec){setting.text, setting.len};
    ledger_journal_setting(ledger, account, &change);
}

/* Returns the metadata for the journal entry. Its iov_base is NULL if the metadata stays as it is. */
static struct iovec new_metadata(const struct store_call *call, const struct value *ledger,
                                 const struct opening *opening)
{
    if (call->level < LEVEL_TERMS || opening->metadata == NULL ||
        arg_equal(*opening->metadata, ledger->count > 0 ? ledger_metadata_read(ledger, call->argv[2]) : arg_of(""))) {
        return (struct iovec){0};
    }
    return opening->metadata->iov_len > 0 ? *opening->metadata : arg_of("");
}

void ledger_run_open(struct store_call *call, const struct ledger_replay *replay)
{
    struct opening opening;
    struct value_change ledger;
    struct ledger_account account = {.name = call->argv[2]};
    if (!parse_opening(call, &opening) || !ledger_open_business(call, replay, &ledger)) {
        return;
    }
    const bool exists = ledger_account_read(&ledger.value, call->argv[2], &account);
    if (!exists && opening.unit != NULL) {
        account_set_unit(&account, *opening.unit);
    }
    opening.floor = opening.has_floor ? opening.floor : account.floor;
    if (account.balance - account.reserved < opening.floor) {
        refresh_reserve(call, &ledger, &account);
    }
    if (!opening_fits(call, &opening, &account)) {
        return;
    }
    const struct ledger_setting change = {.replay = replay,
                                          .kind = exists ? LEDGER_FLOOR_SET : LEDGER_OPENED,
                                          .metadata = new_metadata(call, &ledger.value, &opening)};
    /* An exact replay always makes its entry: an archive without terms does not show that only the metadata changed. */
    const bool is_known_entry = replay != NULL && replay->is_exact && call->level >= LEVEL_TERMS;
    if (!exists || account.floor != opening.floor || change.metadata.iov_base != NULL || is_known_entry) {
        account.floor = opening.floor;
        ledger_account_write(&ledger, &account);
        journal_opening(&ledger, &account, change);
    }
    if (opening.metadata != NULL) {
        ledger_metadata_write(&ledger, account.name, *opening.metadata);
    }
    value_change_end(&ledger, STORE_EVENT_LEDGER);
    reply_integer(call, !exists);
}

void cmd_ledger_open(struct store_call *call)
{
    ledger_run_open(call, NULL);
}

/* --- LEDGER.STATE ------------------------------------------------------------------------------------------------- */

void ledger_run_state(struct store_call *call, const struct ledger_replay *replay)
{
    static const char *const words[] = {"ACTIVE", "NODEBIT", "FROZEN", "CLOSED"};
    const unsigned state = ledger_keyword_find(call->argv[3], words, ACCOUNT_CLOSED + 1);
    struct ledger_account account;
    struct value_change ledger;
    if (state > ACCOUNT_CLOSED) {
        reply_error(call, "ERR the state must be ACTIVE, NODEBIT, FROZEN or CLOSED");
        return;
    }
    if (!ledger_open_business(call, replay, &ledger) || !ledger_has_account(call, &ledger.value, &account)) {
        return;
    }
    if (state == ACCOUNT_CLOSED && account.balance == 0) {
        refresh_reserve(call, &ledger, &account);
    }
    if (state == account.state) {
        reply_ok(call);
    } else if (account.state == ACCOUNT_CLOSED) {
        reply_closed(call);
    } else if (state == ACCOUNT_CLOSED && (account.balance != 0 || account.reserved != 0)) {
        reply_error(call, "INUSE the account has money: settle its balance and end its holds before you close it");
    } else {
        account.state = (uint8_t)state;
        ledger_account_write(&ledger, &account);
        ledger_journal_setting(
            &ledger, &account,
            &(struct ledger_setting){.replay = replay, .kind = LEDGER_STATE_SET, .text = arg_of(words[state])});
        value_change_end(&ledger, STORE_EVENT_LEDGER);
        reply_ok(call);
    }
}

void cmd_ledger_state(struct store_call *call)
{
    ledger_run_state(call, NULL);
}

/* --- LEDGER.LIMIT ------------------------------------------------------------------------------------------------- */

static bool parse_limit(struct store_call *call, struct ledger_limit *limit)
{
    *limit = (struct ledger_limit){.most = {LIMIT_NONE, LIMIT_NONE}};
    bool ok = ledger_number_parse(
        call, call->argv[3], (struct ledger_range){"the window in seconds", 1, LIMIT_SECONDS_MAX}, &limit->seconds);
    for (unsigned i = 4; i < call->argc && ok; i += 2) {
        uint64_t count = 0;
        if (ledger_option_is(call, i, "AMOUNT") && limit->most.amount == LIMIT_NONE) {
            ok = ledger_amount_parse(call, call->argv[i + 1], 0, &limit->most.amount);
        } else if (ledger_option_is(call, i, "COUNT") && limit->most.count == LIMIT_NONE) {
            ok = ledger_number_parse(call, call->argv[i + 1], (struct ledger_range){"COUNT", 0, INT64_MAX}, &count);
            limit->most.count = count;
        } else {
            reply_syntax_error(call);
            ok = false;
        }
    }
    return ok;
}

static void journal_limit(struct value_change *ledger, const struct ledger_account *account,
                          const struct ledger_limit *limit, const struct ledger_replay *replay)
{
    struct setting setting = {0};
    setting_add_number(&setting, "", limit->seconds);
    if (limit->most.amount != LIMIT_NONE) {
        setting_add_number(&setting, "AMOUNT", limit->most.amount);
    }
    if (limit->most.count != LIMIT_NONE) {
        setting_add_number(&setting, "COUNT", limit->most.count);
    }
    ledger_journal_setting(
        ledger, account,
        &(struct ledger_setting){.replay = replay, .kind = LEDGER_LIMIT_SET, .text = {setting.text, setting.len}});
}

void ledger_run_limit(struct store_call *call, const struct ledger_replay *replay)
{
    struct ledger_account account;
    struct ledger_limit limit;
    struct value_change ledger;
    if (!parse_limit(call, &limit) || !ledger_open_business(call, replay, &ledger) ||
        !ledger_has_account(call, &ledger.value, &account)) {
        return;
    }
    if (account.state == ACCOUNT_CLOSED) {
        reply_closed(call);
        return;
    }
    const enum limit_change change = ledger_limit_set(&ledger, &account, &limit);
    if (change == LIMIT_TOO_MANY) {
        reply_error(call, "ERR an account has at most %u limits: remove one with LEDGER.LIMIT key account seconds",
                    LEDGER_LIMITS_MAX);
        return;
    }
    if (change == LIMIT_CHANGED) {
        journal_limit(&ledger, &account, &limit, replay);
    }
    value_change_end(&ledger, STORE_EVENT_LEDGER);
    reply_ok(call);
}

void cmd_ledger_limit(struct store_call *call)
{
    ledger_run_limit(call, NULL);
}
