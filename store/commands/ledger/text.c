#include "store/commands/ledger/text.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/levels.h"
#include "base/text.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_retention.h"

static const char hex_digits[] = "0123456789abcdef";

const char *const ledger_kind_names[LEDGER_ENTRY_KINDS] = {"transfer", "pending", "post",  "void",  "timeout",
                                                           "",         "open",    "floor", "state", "limit"};
const char *const ledger_account_states[ACCOUNT_CLOSED + 1] = {"active", "nodebit", "frozen", "closed"};
const char *const ledger_record_states[RECORD_STATES] = {"done",   "refused", "pending", "posted",
                                                         "voided", "posted",  "timeout"};

/* --- Opening the key ---------------------------------------------------------------------------------------------- */

bool ledger_is_usable(struct store_call *call, unsigned flags)
{
    if ((flags & LEDGER_IMPORTING) != 0) {
        reply_error(
            call, "NOLEDGER the ledger is being imported: wait for the import, or end it with LEDGER.IMPORT key ABORT");
    }
    return (flags & LEDGER_IMPORTING) == 0;
}

bool ledger_open_read(struct store_call *call, struct value *ledger)
{
    return collection_read(call, call->argv[1], KEYSPACE_LEDGER, ledger) &&
           ledger_is_usable(call, ledger_flags(ledger));
}

bool ledger_open_change(struct store_call *call, struct iovec name, struct value_change *ledger)
{
    struct ledger_head head;
    if (!collection_change(call, name, KEYSPACE_LEDGER, ledger)) {
        return false;
    }
    const unsigned flags = ledger_flags(&ledger->value);
    if (flags == 0 || (flags & (LEDGER_EXTENDED | LEDGER_IMPORTING)) != 0 || call->level < LEVEL_CHAIN) {
        return ledger_is_usable(call, flags);
    }
    ledger_head_read(&ledger->value, &head);
    head.flags |= LEDGER_EXTENDED;
    ledger_configure(ledger, &head);
    value_change_end(ledger, STORE_EVENT_LEDGER);
    return collection_change(call, name, KEYSPACE_LEDGER, ledger);
}

void ledger_release_overdue(struct store_call *call, struct value_change *ledger)
{
    struct cursor cursor;
    if (call->level < LEVEL_RETENTION || (ledger_flags(&ledger->value) & (LEDGER_IMPORTING | LEDGER_SUSPENDED)) != 0) {
        return;
    }
    while (ledger_first(&ledger->value, ELEMENT_DUE, &cursor) &&
           due_ms_of(cursor.element) <= store_time_ms(call->store)) {
        (void)collection_change(call, call->argv[1], KEYSPACE_LEDGER, ledger);
    }
}

bool ledger_exists(struct store_call *call, const struct value *ledger)
{
    if (ledger->count == 0) {
        reply_error(call, "NOLEDGER there is no such ledger");
    }
    return ledger->count > 0;
}

bool ledger_has_account(struct store_call *call, const struct value *ledger, struct ledger_account *account)
{
    const bool found = ledger_account_read(ledger, call->argv[2], account);
    if (!found && ledger_exists(call, ledger)) {
        reply_error(call, "NOACCOUNT there is no such account");
    }
    return found;
}

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

bool ledger_is_wide(const struct store_call *call)
{
    struct value ledger;
    if (call->store == NULL) {
        return true;
    }
    const struct key *key = keyspace_find(call->store, call->argv[1]);
    value_open(&ledger, key != NULL && key_type(key) == KEYSPACE_LEDGER ? key : NULL, KEYSPACE_LEDGER);
    return (ledger_flags(&ledger) & LEDGER_WIDE) != 0;
}

bool ledger_wide_amount_parse(struct store_call *call, struct iovec arg, int least, int128 *amount)
{
    char text[AMOUNT_TEXT_BYTES];
    const int128 most = ledger_is_wide(call) ? AMOUNT_MAX : INT64_MAX;
    if (amount_parse(arg, amount) && *amount >= least && *amount <= most) {
        return true;
    }
    const struct iovec digits = amount_format(most, text);
    reply_error(call, "ERR an amount must be an integer from %d to %.*s, in the smallest unit", least,
                (int)digits.iov_len, (const char *)digits.iov_base);
    return false;
}

bool ledger_number_parse(struct store_call *call, struct iovec arg, struct ledger_range range, uint64_t *number)
{
    int64_t value;
    if (!arg_integer(arg, &value) || value < range.least || value > range.most) {
        reply_error(call, "ERR %s must be an integer from %" PRId64 " to %" PRId64, range.what, range.least,
                    range.most);
        return false;
    }
    *number = (uint64_t)value;
    return true;
}

bool ledger_count_parse(struct store_call *call, unsigned at, uint64_t *count)
{
    *count = LEDGER_COUNT_DEFAULT;
    if (at + 2 == call->argc && arg_is(call->argv[at], "COUNT")) {
        return ledger_number_parse(call, call->argv[at + 1], LEDGER_COUNT_RANGE, count);
    }
    if (at != call->argc) {
        reply_syntax_error(call);
    }
    return at == call->argc;
}

bool ledger_hex_parse(struct iovec arg, struct iovec bytes)
{
    const char *text = arg.iov_base;
    if (arg.iov_len != 2 * bytes.iov_len) {
        return false;
    }
    for (size_t i = 0; i < bytes.iov_len; i++) {
        const char *high = memchr(hex_digits, text[2 * i], 16), *low = memchr(hex_digits, text[2 * i + 1], 16);
        if (high == NULL || low == NULL) {
            return false;
        }
        ((uint8_t *)bytes.iov_base)[i] = (uint8_t)((high - hex_digits) << 4 | (low - hex_digits));
    }
    return true;
}

const char *ledger_field_name(char name[LEDGER_FIELD_BYTES], const char *stem, unsigned i)
{
    (void)snprintf(name, LEDGER_FIELD_BYTES, "%s%u", stem, i);
    return name;
}

unsigned ledger_keyword_find(struct iovec arg, const char *const *words, unsigned n)
{
    unsigned i = 0;
    while (i < n && (arg.iov_len == 0 || !arg_is(arg, words[i]))) {
        i++;
    }
    return i;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

void ledger_reply_digits(struct store_call *call, int128 number)
{
    char text[AMOUNT_TEXT_BYTES];
    reply_bulk(call, amount_format(number, text));
}

void ledger_reply_amount(struct store_call *call, unsigned flags, int128 amount)
{
    if ((flags & LEDGER_WIDE) != 0) {
        ledger_reply_digits(call, amount);
    } else {
        reply_integer(call, amount < INT64_MAX ? (int64_t)amount : INT64_MAX); /* only a limit's usage can be larger */
    }
}

void ledger_reply_hex(struct store_call *call, struct iovec bytes)
{
    char text[2 * DUE_BYTES_MAX + 1];
    assert(bytes.iov_len <= DUE_BYTES_MAX);
    hex_format(text, bytes.iov_base, bytes.iov_len);
    reply_bulk(call, (struct iovec){text, 2 * bytes.iov_len});
}

void ledger_reply_hex_field(struct store_call *call, const char *name, struct iovec bytes, bool applies)
{
    if (ledger_reply_field(call, name, applies)) {
        ledger_reply_hex(call, bytes);
    }
}

void ledger_reply_id_field(struct store_call *call, const char *name, struct stream_id id)
{
    if (ledger_reply_field(call, name, id.ms > 0 || id.seq > 0)) {
        stream_reply_id(call, id);
    }
}
