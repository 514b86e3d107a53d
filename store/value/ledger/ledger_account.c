#include "store/value/ledger/ledger_account.h"

#include "store/arg.h"
#include "store/value/ledger/ledger_order.h"

/* The flags of the extension. A floor of -2^63 stands for none, unless it is marked as literal. */
enum { FLAGS_STATE = 3, FLAG_LIMITS = 4, FLAG_LITERAL_FLOOR = 8, FLAGS_ALL = 15 };

bool account_valid(struct iovec element)
{
    struct reader r = read_from(element);
    const struct iovec name = take_text(&r, LEDGER_NAME_BYTES_MAX);
    (void)take_text(&r, LEDGER_UNIT_BYTES_MAX);
    const int128 reserved = take_amount(&r);
    (void)take_amount(&r); /* the floor */
    const bool is_extended = r.end - r.at == ACCOUNT_EXTENSION_BYTES + ACCOUNT_TAIL_BYTES && *r.at <= FLAGS_ALL;
    return r.ok && (r.end - r.at == ACCOUNT_TAIL_BYTES || is_extended) && name.iov_len > 0 && reserved >= 0;
}

void account_take_middle(const uint8_t *at, const uint8_t *tail, struct ledger_account *account)
{
    struct reader r = {at, tail, true};
    account->reserved = take_amount(&r);
    account->floor = take_amount(&r);
    account->is_extended = r.at < tail;
    const unsigned flags = account->is_extended ? *r.at : 0;
    if (account->floor == INT64_MIN && (flags & FLAG_LITERAL_FLOOR) == 0) {
        account->floor = LEDGER_NO_FLOOR;
    }
    if (account->is_extended) {
        account->state = flags & FLAGS_STATE;
        account->has_limits = flags & FLAG_LIMITS;
        account->balance = (int128)((uint128)stream_number_read(r.at + 1, 8) << 64 | (uint64_t)account->balance);
    }
}

struct iovec account_element(uint8_t bytes[ACCOUNT_BYTES_MAX], const struct ledger_account *account)
{
    const int flags = account->state | (account->has_limits ? FLAG_LIMITS : 0) |
                      (account->floor == INT64_MIN ? FLAG_LITERAL_FLOOR : 0);
    bytes[0] = ELEMENT_ACCOUNT;
    uint8_t *to = put_text(put_text(bytes + 1, account->name), account_unit(account));
    to = put_amount(put_amount(to, account->reserved), account->floor == LEDGER_NO_FLOOR ? INT64_MIN : account->floor);
    if (flags != 0 || !amount_is_narrow(account->balance)) {
        *to = (uint8_t)flags;
        to = stream_number_write(to + 1, (uint64_t)((uint128)account->balance >> 64), 8);
    }
    return (struct iovec){bytes, (size_t)(account_tail(to, account) - bytes)};
}

bool ledger_account_read(const struct value *ledger, struct iovec name, struct ledger_account *account)
{
    struct cursor cursor;
    if (ledger->count == 0 || !ledger_find(ledger, ELEMENT_ACCOUNT, name, &cursor)) {
        return false;
    }
    account_take(cursor.element, account);
    account->name = name;
    return true;
}

void ledger_account_write(struct value_change *ledger, const struct ledger_account *account)
{
    uint8_t bytes[ACCOUNT_BYTES_MAX];
    if (ledger->value.count == 0) {
        ledger_head_write(ledger, &(struct ledger_head){0});
    }
    ledger_put(ledger, account_element(bytes, account));
}

/* --- Metadata ----------------------------------------------------------------------------------------------------- */

static struct iovec metadata_of(struct iovec element)
{
    struct reader r = read_from(element);
    return take_text(&r, LEDGER_NAME_BYTES_MAX).iov_len > 0 ? take_rest(&r) : (struct iovec){0};
}

bool metadata_valid(struct iovec element)
{
    const size_t len = metadata_of(element).iov_len;
    return len > 0 && len <= LEDGER_DATA_BYTES_MAX;
}

struct iovec ledger_metadata_read(const struct value *ledger, struct iovec name)
{
    struct cursor cursor;
    return ledger_find(ledger, ELEMENT_METADATA, name, &cursor) ? metadata_of(cursor.element) : (struct iovec){0};
}

void ledger_metadata_write(struct value_change *ledger, struct iovec name, struct iovec text)
{
    if (text.iov_len == 0) {
        (void)ledger_remove(ledger, ELEMENT_METADATA, name);
    } else if (!arg_equal(ledger_metadata_read(&ledger->value, name), text)) {
        ledger_put_named(ledger, ELEMENT_METADATA, name, text);
    }
}
