/* LEDGER.BALANCE, LEDGER.ACCOUNT and LEDGER.SCAN: accounts as they are now. */
#include "store/commands/keys/scan.h"
#include "store/commands/ledger/text.h"
#include "store/value/ledger/ledger_limit.h"
#include "store/value/ledger/ledger_order.h"

static void reply_balance(struct store_call *call, unsigned flags, const struct ledger_account *account)
{
    reply_array(call, 2);
    ledger_reply_amount(call, flags, account->balance);
    ledger_reply_amount(call, flags, account->reserved);
}

void cmd_ledger_balance(struct store_call *call)
{
    struct value ledger;
    struct ledger_account account;
    if (!ledger_open_read(call, &ledger)) {
        return;
    }
    reply_array(call, call->argc - 2);
    for (unsigned i = 2; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        if (ledger_account_read(&ledger, call->argv[i], &account)) {
            reply_balance(call, ledger_flags(&ledger), &account);
        } else {
            reply_null(call);
        }
    }
}

/* --- LEDGER.ACCOUNT ----------------------------------------------------------------------------------------------- */

static void reply_amount_field(struct store_call *call, const char *name, unsigned flags, int128 amount, bool applies)
{
    if (ledger_reply_field(call, name, applies)) {
        ledger_reply_amount(call, flags, amount);
    }
}

static void reply_limits(struct store_call *call, const struct value *ledger, struct iovec account)
{
    const unsigned flags = ledger_flags(ledger);
    struct ledger_limits limits;
    ledger_limits_read(ledger, account, keyspace_read_time_ms(call->store), &limits);
    reply_array(call, limits.n);
    for (const struct ledger_limit *limit = limits.at; limit < limits.at + limits.n; limit++) {
        const struct limit_usage used = ledger_limit_used(limit);
        reply_map(call, 5);
        reply_integer_field(call, "seconds", limit->seconds);
        reply_amount_field(call, "amount", flags, limit->most.amount, limit->most.amount != LIMIT_NONE);
        reply_amount_field(call, "count", 0, limit->most.count, limit->most.count != LIMIT_NONE);
        reply_amount_field(call, "used-amount", flags, used.amount, true);
        reply_amount_field(call, "used-count", 0, used.count, true);
    }
}

void cmd_ledger_account(struct store_call *call)
{
    struct ledger_account account;
    struct value ledger;
    if (!ledger_open_read(call, &ledger)) {
        return;
    }
    if (!ledger_account_read(&ledger, call->argv[2], &account)) {
        reply_null(call);
        return;
    }
    const unsigned flags = ledger_flags(&ledger);
    const struct iovec metadata = ledger_metadata_read(&ledger, account.name);
    reply_map(call, 7);
    reply_amount_field(call, "balance", flags, account.balance, true);
    reply_amount_field(call, "reserved", flags, account.reserved, true);
    if (ledger_reply_field(call, "unit", account.unit_len > 0)) {
        reply_bulk(call, account_unit(&account));
    }
    reply_amount_field(call, "floor", flags, account.floor, account.floor != LEDGER_NO_FLOOR);
    reply_text(call, "state");
    reply_text(call, ledger_account_states[account.state]);
    reply_text(call, "limits");
    reply_limits(call, &ledger, account.name);
    if (ledger_reply_field(call, "metadata", metadata.iov_len > 0)) {
        reply_bulk(call, metadata);
    }
}

/* --- LEDGER.SCAN -------------------------------------------------------------------------------------------------- */

/* A cursor is the upper bits of the hash by which accounts are ordered, few enough for a `double`. */
#define CURSOR_SHIFT 12
#define CURSOR_END (UINT64_C(1) << (LEDGER_MARK_BITS - CURSOR_SHIFT))

static uint64_t rank_of_cursor(const struct value *ledger, uint64_t scan_cursor)
{
    return ledger_rank_of_mark(
        ledger, (ELEMENT_ACCOUNT * CURSOR_END + (scan_cursor < CURSOR_END ? scan_cursor : CURSOR_END)) << CURSOR_SHIFT);
}

/* The cursor after `count` accounts from `rank` on; CURSOR_END if no more follow. */
static uint64_t cursor_after(const struct value *ledger, uint64_t rank, uint64_t count)
{
    struct cursor last;
    if (rank + count >= rank_of_cursor(ledger, CURSOR_END) || !value_at(ledger, rank + count - 1, &last)) {
        return CURSOR_END;
    }
    return (ledger_mark(last.element) >> CURSOR_SHIFT) % CURSOR_END + 1;
}

void cmd_ledger_scan(struct store_call *call)
{
    struct scan_filter filter;
    struct value ledger;
    struct cursor cursor;
    uint64_t scan_cursor;
    int64_t count;
    size_t n = 0;
    if (!scan_cursor_parse(call, 2, &scan_cursor) || !scan_options_parse(call, 3, SCAN_LEDGER, &filter, &count) ||
        !ledger_open_read(call, &ledger)) {
        return;
    }
    uint64_t rank = rank_of_cursor(&ledger, scan_cursor);
    const uint64_t next = cursor_after(&ledger, rank, (uint64_t)count), end = rank_of_cursor(&ledger, next);
    reply_array(call, 2);
    ledger_reply_digits(call, next % CURSOR_END);
    reply_array_open(call);
    for (bool more = rank < end && value_at(&ledger, rank, &cursor);
         more && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
         more = ++rank < end && cursor_next(&cursor)) {
        struct ledger_account account;
        account_take(cursor.element, &account);
        if (!scan_wants(call->store, &filter, account.name)) {
            continue;
        }
        reply_bulk(call, account.name);
        if (!filter.names_only) {
            reply_balance(call, ledger_flags(&ledger), &account);
        }
        n += filter.names_only ? 1 : 2;
    }
    reply_array_close(call, n);
}
